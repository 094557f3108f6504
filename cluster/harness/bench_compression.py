"""The cases `compressed-hit` and `compressed-zipf` of `cluster/bench`: the CPU time that compression costs."""

from __future__ import annotations

import dataclasses
import itertools
import json
import random
import socket
import statistics
from collections.abc import Callable, Sequence
from typing import Any

from . import value_corpus
from .bench_cases import SPECIAL, Skipped
from .bench_context import CONNECTIONS, Bench
from .bench_figures import Figure
from .bench_servers import Henge, run_seconds, takes
from .nodes import ClusterError, http_get, size_bytes
from .replay import replay
from .traces import BATCH_READS, Batch, Trace
from .value_corpus import Corpus

MEMORY, VALUE_BYTES = "64M", 1_000
# The first keys are read. The others fill the store, because only a full one compresses.
READ_KEYS, ALL_KEYS = 10_000, 100_000
TURN_SECONDS = 0.25
# By the number of requests in flight.
AIMS = {1: 1.08, 16: None}
ZIPF_MEMORY = "32M"
# The bytes of a value, the bytes of all values as a multiple of what fits without compression, and the aim.
ZIPF_LOADS = ((1_000, 0.25, 1.00), (1_000, 4, 1.10), (100_000, 4, 1.15))
# The reads of one turn for each request in flight, and those before the first turn for each key.
ZIPF_TURN_READS, ZIPF_WARM_UP = 100, 4


@dataclasses.dataclass(frozen=True)
class _MarkedCorpus(Corpus):
    """The load generator checks that a value begins with the last eight digits of its key."""

    def value(self, number: int, size: int) -> bytes:
        return b"%08d" % number + super().value(number, size - 8)


def compressed_hit(bench: Bench) -> dict[str, Any]:
    if not takes(bench.henge, "--compression"):
        raise Skipped(f"{bench.henge} has no compression")
    bench.say(f"\ncompressed-hit: {SPECIAL['compressed-hit']}")
    with (
        Henge(bench.henge, bench.numbers, memory=MEMORY, arguments=("--compression", "lz4")) as ours,
        Henge(str((bench.before or bench.programs) / "henge"), bench.numbers, memory=MEMORY) as theirs,
    ):
        _fill(ours, theirs)
        total = json.loads(http_get(ours.nodes[0].admin, "/v1/memory", timeout=20)[1])["total"]
        stored = (total["bytes"] - total["unreadBytes"]) / (total["items"] - total["unreadItems"])
        figures = [Figure("bytes of an item that is read", stored, at_most=VALUE_BYTES)]
        turns = range(max(1, round(bench.rounds * bench.seconds / TURN_SECONDS)))
        for depth, aim in AIMS.items():
            ratio = statistics.median(_cost(bench, ours, depth) / _cost(bench, theirs, depth) for _ in turns)
            figures.append(Figure(f"CPU ratio with {depth} in flight", ratio, 3, at_most=aim))
    for figure in figures:
        bench.say(figure.line())
    return {"figures": [figure.json() for figure in figures]}


def _fill(*servers: Henge) -> None:
    def batch(start: int) -> Batch:
        read = range(start % READ_KEYS, start % READ_KEYS + BATCH_READS)
        return Batch(read, range(start, start + BATCH_READS), read)

    trace = Trace([batch(start) for start in range(0, ALL_KEYS, BATCH_READS)], [VALUE_BYTES] * ALL_KEYS)
    plain = value_corpus.serialized()
    for server in servers:
        replay(trace, _MarkedCorpus(plain.data, plain.starts), server.addresses)


def _cost(bench: Bench, server: Henge, depth: int) -> float:
    """Nanoseconds per hit."""
    load = ("--connections", CONNECTIONS, "--depth", depth, "--get-share", 1, "--keys", READ_KEYS)
    length = ("--warm-up", TURN_SECONDS / 10, "--seconds", TURN_SECONDS)
    result = bench.generate(server, "closed", *load, *length, "--value-size", VALUE_BYTES)
    if result["hits"] <= 0.99 * result["gets"]:
        raise ClusterError(f"compressed-hit: only {result['hits']} of {result['gets']} gets hit")
    return float(sum(result["server_ns"]) / result["gets"])


class _Reader:
    """Reads values at the first node, and stores those that miss."""

    def __init__(self, server: Henge, corpus: Corpus, value_bytes: int):
        self._server, self._corpus, self._value_bytes = server, corpus, value_bytes
        self.reads = self.misses = 0

    def warm_up(self, keys: Sequence[int]) -> None:
        """Moves no values in reads."""
        step = min(BATCH_READS, (1 << 20) // self._value_bytes)
        batches = [Batch([*{*keys[at : at + step]}], (), ()) for at in range(0, len(keys), step)]
        replay(Trace(batches, [self._value_bytes] * (max(keys) + 1)), self._corpus, self._server.addresses[:1])

    def cost(self, keys: Sequence[int], depth: int) -> float:
        """The CPU seconds of all nodes."""
        with socket.create_connection(self._server.nodes[0].client, 60) as client, client.makefile("rb") as replies:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            before = sum(map(run_seconds, self._server.pids))
            for at in range(0, len(keys), depth):
                batch, missed = keys[at : at + depth], []
                client.sendall(b"".join(b"mg k%019d v\r\n" % key for key in batch))
                for key in batch:
                    if replies.readline() == b"EN\r\n":
                        missed.append(key)
                    elif replies.read(self._value_bytes + 2)[:-2] != self._corpus.value(key, self._value_bytes):
                        raise ClusterError(f"compressed-zipf: key {key} has a wrong value")
                client.sendall(b"".join(map(self._set, missed)))
                if any(replies.readline() != b"HD\r\n" for _ in missed):
                    raise ClusterError("compressed-zipf: a set has failed")
                self.reads, self.misses = self.reads + len(batch), self.misses + len(missed)
            return sum(map(run_seconds, self._server.pids)) - before

    def _set(self, key: int) -> bytes:
        return b"ms k%019d %d\r\n%s\r\n" % (key, self._value_bytes, self._corpus.value(key, self._value_bytes))


def compressed_zipf(bench: Bench) -> dict[str, Any]:
    if not takes(bench.henge, "--compression"):
        raise Skipped(f"{bench.henge} has no compression")
    bench.say(f"\ncompressed-zipf: {SPECIAL['compressed-zipf']}")
    figures = []
    for value_bytes, factor, aim in ZIPF_LOADS:
        for figure in _zipf_figures(bench, value_bytes, factor, aim):
            bench.say(figure.line())
            figures.append(figure.json())
    return {"figures": figures}


def _zipf_figures(bench: Bench, value_bytes: int, factor: float, aim: float) -> list[Figure]:
    count = bench.scaled(int(factor * 1.5 * size_bytes(ZIPF_MEMORY) / value_bytes), least=100)
    chance, weights = random.Random(1), list(itertools.accumulate(1 / rank for rank in range(1, count + 1)))
    corpus, title = value_corpus.serialized(), f"{value_bytes // 1000} KB, {'full' if factor > 1 else 'with room'}"

    def cluster(program: str, *arguments: str) -> Henge:
        arguments += ("--fence-delay", "5s")
        return Henge(program, bench.numbers, count=3, replicas=1, memory=ZIPF_MEMORY, arguments=arguments, pin=False)

    def draw(reads: int) -> list[int]:
        return chance.choices(range(count), cum_weights=weights, k=reads)

    plain = (str(bench.before / "henge"),) if bench.before else (bench.henge, "--compression", "off")
    with cluster(bench.henge) as default, cluster(*plain) as other:
        ours, theirs = (_Reader(server, corpus, value_bytes) for server in (default, other))
        keys, figures = draw(ZIPF_WARM_UP * count), []
        for reader in (ours, theirs):
            reader.warm_up(keys)
        for depth, turns in ((16, bench.rounds), (1, 8 * bench.rounds)):
            turn_keys = [draw(ZIPF_TURN_READS * depth) for _ in range(turns)]
            costs = [(ours.cost(keys, depth), theirs.cost(keys, depth)) for keys in turn_keys]
            ratio = sum(own for own, _ in costs) / sum(plain for _, plain in costs)
            figures.append(Figure(f"{title}: CPU ratio with {depth} in flight", ratio, 3, at_most=aim))
    return [*figures, Figure(f"{title}: ratio of the misses", ours.misses / max(1, theirs.misses), 2)]


RUN: dict[str, Callable[[Bench], dict[str, Any]]] = {
    "compressed-hit": compressed_hit,
    "compressed-zipf": compressed_zipf,
}
