"""The case `compressed-hit` of `cluster/bench`: the CPU time of a hit on a compressed value of 1 KB."""

from __future__ import annotations

import dataclasses
import json
import statistics
from collections.abc import Callable
from typing import Any

from . import value_corpus
from .bench_cases import SPECIAL, Skipped
from .bench_context import CONNECTIONS, Bench
from .bench_figures import Figure
from .bench_servers import Henge, takes
from .nodes import ClusterError, http_get
from .replay import replay
from .traces import BATCH_READS, Batch, Trace
from .value_corpus import Corpus

MEMORY, VALUE_BYTES = "64M", 1_000
# The first keys are read. The others fill the store, because only a full one compresses.
READ_KEYS, ALL_KEYS = 10_000, 100_000
TURN_SECONDS = 0.25
# By the number of requests in flight.
AIMS = {1: 1.08, 16: None}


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


RUN: dict[str, Callable[[Bench], dict[str, Any]]] = {"compressed-hit": compressed_hit}
