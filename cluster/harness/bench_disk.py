"""The cases `disk-*` of `cluster/bench`: the disk tier beside memcached's extstore, and the resync after a crash."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import pathlib
import socket
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

from . import disk, nodes
from .bench_cases import DISK, Skipped
from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge, HengeWithDisk, Memcached
from .cluster_watch import TRANSFERRED
from .memory_watch import MIB
from .nodes import HOST, ClusterError

MEMORY_MIB, QUICK_MEMORY_MIB, SMOKE_MEMORY_MIB = 256, 128, 64
DISK_PER_MEMORY = 10
FILLED_SHARE, SMOKE_FILLED_SHARE = 0.7, 0.15
# Reads go to this share of the keys, the oldest. The newest items are still in memory.
READ_SHARE, SMOKE_READ_SHARE = 0.8, 0.25
KEY_BYTES = 40
READERS = 32
# What extstore keeps in memory in place of a value.
HEADER_VALUE_BYTES = 12
# extstore reads through the page cache, which is emptied before each turn. Longer turns would warm it.
TURN_SECONDS = 0.5
# The rate at which latency is measured, as a share of what the slower server can answer.
LATENCY_LOAD = 0.75
# memcached's advice for Grafana Loki, with four I/O threads instead of ten.
EXTSTORE_TUNING = "ext_wbuf_size=32,ext_threads=4,ext_max_sleep=10000,slab_automove_freeratio=0.10,ext_recache_rate=0"
CRASH_KEYS, CRASH_VALUE_BYTES = 1_600_000, 1_000
PATIENCE_SECONDS = 600.0


@dataclasses.dataclass(frozen=True)
class Values:
    size: int
    # Bytes a second. extstore drops most items of a faster fill.
    fill_rate: int
    # The aims that hold only for some sizes.
    memory_at_most: float | None = None
    hits_at_least: float | None = None
    p99_at_most: float | None = None


VALUES = {
    "disk-1k": Values(1_000, 60 * MIB, memory_at_most=0.3, hits_at_least=1.7, p99_at_most=0.25),
    "disk-16k": Values(16_000, 120 * MIB, hits_at_least=1.7),
    "disk-1m": Values(1_000_000, 150 * MIB),
}


@dataclasses.dataclass
class Subject:
    """One of the two servers."""

    server: Henge | Memcached
    file: pathlib.Path

    @property
    def address(self) -> tuple[str, int]:
        return HOST, int(self.server.addresses[0].rpartition(":")[2])

    def statistics(self, group: str = "") -> dict[str, int]:
        return disk.statistics(self.address, group)

    def written_bytes(self) -> int:
        """By the kernel's count, which includes what is still in the page cache."""
        lines = pathlib.Path(f"/proc/{self.server.pids[0]}/io").read_text().splitlines()
        return int(dict(line.split(": ") for line in lines)["write_bytes"])

    def written_per_value_byte(self, value_bytes: int) -> float:
        """Items in the server's write buffer count as on disk, so their bytes must count as written."""
        numbers = self.statistics()
        written = max(self.written_bytes(), numbers["extstore_bytes_written"])
        return written / numbers["extstore_objects_used"] / value_bytes

    def memory_per_item_on_disk(self, value_bytes: int) -> float:
        """What stays in memory of an item, and its share of the index."""
        numbers = self.statistics()
        if isinstance(self.server, Henge):
            kept = disk.cluster_total(self.server, "henge_disk_stub_bytes")
        else:
            slabs = self.statistics("slabs")
            sizes = {name.partition(":")[0]: size for name, size in slabs.items() if name.endswith(":chunk_size")}
            kept = sum(size * slabs[f"{slab}:used_chunks"] for slab, size in sizes.items() if size < value_bytes)
        return kept / numbers["extstore_objects_used"] + numbers["hash_bytes"] / numbers["curr_items"]

    def empty_page_cache(self) -> None:
        with open(self.file, "rb") as file:
            os.fdatasync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _memory_mib(bench: Bench) -> int:
    return SMOKE_MEMORY_MIB if bench.smoke else QUICK_MEMORY_MIB if bench.quick else MEMORY_MIB


@contextlib.contextmanager
def _subjects(bench: Bench) -> Iterator[tuple[Subject, Subject]]:
    memory, size = _memory_mib(bench), f"{DISK_PER_MEMORY * _memory_mib(bench)}M"
    with tempfile.TemporaryDirectory(prefix="henge-bench-") as place:
        # memcached runs as another user.
        os.chmod(place, 0o777)
        file = pathlib.Path(place, "extstore")
        options = ("-I", "2m", "-o", f"ext_path={file}:{size},{EXTSTORE_TUNING}")
        with (
            Memcached(bench.numbers, megabytes=memory, arguments=options) as peer,
            HengeWithDisk(bench.henge, bench.numbers, size, memory=f"{memory}M") as henge,
        ):
            yield Subject(henge, disk.file(henge.nodes[0])), Subject(peer, file)


@contextlib.contextmanager
def _room_for_headers(bench: Bench, subject: Subject, count: int) -> Iterator[None]:
    """Gives memory to the slab class in which extstore keeps the headers of items on disk.

    memcached 1.6.18 moves memory there too slowly for a fill, and evicts most headers. Small items of the same class
    hold the memory until the headers replace them.
    """
    if isinstance(subject.server, Henge):
        yield
        return
    load = ["--keys", count, "--key-size", KEY_BYTES - 1, "--value-size", HEADER_VALUE_BYTES]
    bench.generate(subject.server, "fill", *load, "--connections", 4, "--depth", 100, watch=False)
    yield
    with socket.create_connection(subject.address, PATIENCE_SECONDS) as connection:
        deletes = b"".join(b"delete k%0*d noreply\r\n" % (KEY_BYTES - 2, number) for number in range(count))
        connection.sendall(deletes + b"mn\r\n")
        connection.recv(16)


def _fill(bench: Bench, subject: Subject, values: Values, count: int) -> None:
    """Returns when the server has stopped writing."""
    load = ["--keys", count, "--key-size", KEY_BYTES, "--value-size", values.size, "--connections", 4]
    pace = ["--rate", values.fill_rate // values.size, "--tolerate-refusals"]
    written = [-1]

    def is_idle() -> bool:
        written.append(subject.written_bytes())
        return written[-1] == written[-2]

    with _room_for_headers(bench, subject, count):
        bench.generate(subject.server, "fill", *load, *pace, watch=False)
        nodes.poll("the end of the writes", time.monotonic() + PATIENCE_SECONDS, is_idle, 0.1 if bench.smoke else 0.5)
    if not subject.statistics()["extstore_objects_used"]:
        raise ClusterError(f"{subject.server.name} has no item on its disk after the fill")


def _read(bench: Bench, subject: Subject, mode: str, *load: object) -> dict[str, Any]:
    """One turn from a cold page cache."""
    subject.empty_page_cache()
    before = subject.statistics()["get_extstore"]
    result = bench.generate(subject.server, mode, *load, "--seconds", min(TURN_SECONDS, bench.seconds))
    result["disk_hits"] = subject.statistics()["get_extstore"] - before
    return result


def _in_turn(
    bench: Bench, subjects: tuple[Subject, Subject], mode: str, *load: object, first_seed: int
) -> list[list[dict[str, Any]]]:
    """The turns of each server. Both get the same keys in a turn, and other keys in the next."""
    count = bench.rounds * max(1, round(bench.seconds / 2 / TURN_SECONDS))
    seeds = range(first_seed, first_seed + count)
    pairs = [[_read(bench, subject, mode, *load, "--seed", seed) for subject in subjects] for seed in seeds]
    return [list(turns) for turns in zip(*pairs, strict=True)]


def _sum(turns: list[dict[str, Any]], name: str) -> float:
    return float(sum(turn[name] for turn in turns))


def _cost_and_rate(bench: Bench, subject: Subject, turns: list[dict[str, Any]]) -> tuple[float, float]:
    """CPU microseconds per disk hit, and disk hits a second.

    Items that the server dropped in the fill cause misses. Their CPU time is taken out of both.
    """
    absent = ("--key-size", KEY_BYTES + 1, "--connections", READERS, "--seconds", min(TURN_SECONDS, bench.seconds))
    miss_seconds = _sum(turns, "misses") * bench.generate(subject.server, "closed", *absent)["server_us"] / 1e6
    cpu_seconds, hits = sum(sum(turn["server_ns"]) for turn in turns) / 1e9, _sum(turns, "disk_hits")
    return 1e6 * (cpu_seconds - miss_seconds) / hits, hits / (_sum(turns, "seconds") - miss_seconds)


def _compared(
    name: str, both: list[float], decimals: int, at_most: float | None = None, at_least: float | None = None
) -> list[Figure]:
    ours, theirs = both
    return [
        Figure(f"{name}: Henge", ours, decimals),
        Figure(f"{name}: extstore", theirs, decimals),
        Figure(f"{name}: ratio", round(ours / theirs, 2) if theirs else None, 2, at_most, at_least),
    ]


def beside_extstore(bench: Bench, values: Values) -> list[Figure]:
    filled, read = (SMOKE_FILLED_SHARE, SMOKE_READ_SHARE) if bench.smoke else (FILLED_SHARE, READ_SHARE)
    count = int(filled * DISK_PER_MEMORY * _memory_mib(bench) * MIB / (values.size + KEY_BYTES))
    load = ["--keys", int(read * count), "--key-size", KEY_BYTES, "--value-size", values.size, "--connections", READERS]
    with _subjects(bench) as subjects:
        for subject in subjects:
            _fill(bench, subject, values, count)
        kept = [100.0 * each.statistics()["curr_items"] / count for each in subjects]
        figures = _compared("items kept in the fill, %", kept, 1)[:2]
        written = [each.written_per_value_byte(values.size) for each in subjects]
        figures += _compared("bytes written per byte of value on disk", written, 2, at_most=1.0)
        # With few items, the fixed size of the tables would decide it.
        if values.memory_at_most:
            memory = [each.memory_per_item_on_disk(values.size) for each in subjects]
            figures += _compared("RAM per item on disk, bytes", memory, 1, at_most=values.memory_at_most)

        sides = _in_turn(bench, subjects, "closed", *load, first_seed=1)
        if not all(_sum(turns, "disk_hits") for turns in sides):
            raise ClusterError("a server answered no read from its disk")
        shares = [100 * _sum(turns, "disk_hits") / _sum(turns, "gets") for turns in sides]
        figures += _compared("gets that hit on disk, %", shares, 1)[:2]
        measured = [_cost_and_rate(bench, *pair) for pair in zip(subjects, sides, strict=True)]
        costs, rates = [cost for cost, _ in measured], [rate for _, rate in measured]
        figures += _compared("CPU per disk hit, us", costs, 1, at_most=0.5)
        figures += _compared("disk hits a second", rates, 0, at_least=values.hits_at_least)

        if values.p99_at_most:
            rate = LATENCY_LOAD * min(rates)
            sides = _in_turn(bench, subjects, "open", *load, "--rate", rate, first_seed=1_000_000)
            p99 = [statistics.median(turn["latency_us"]["p99"] for turn in turns) / 1000 for turns in sides]
            figures += _compared(f"p99 at {rate:,.0f} gets a second, ms", p99, 2, at_most=values.p99_at_most)
    return figures


def resync_after_crash(bench: Bench) -> list[Figure]:
    count = CRASH_KEYS // (16 if bench.smoke else 2 if bench.quick else 1)
    memory = _memory_mib(bench) // 2
    size = f"{16 * memory}M"
    with HengeWithDisk(bench.henge, bench.numbers, size, count=3, replicas=1, memory=f"{memory}M", pin=False) as ours:
        load = ["--keys", count, "--key-size", KEY_BYTES, "--value-size", CRASH_VALUE_BYTES]
        bench.generate(ours, "fill", *load, "--connections", 6, "--depth", 32, watch=False)
        ours.wait_settled(timeout=PATIENCE_SECONDS)
        node = ours.node("n3")
        before = disk.statistics(node.client)
        sent = disk.cluster_total(ours, TRANSFERRED, "n1", "n2")
        ours.kill("n3")
        deadline = time.monotonic() + PATIENCE_SECONDS
        nodes.poll("the failover", deadline, lambda: ours.metrics("n1")['henge_slices{state="short"}'])
        began = time.monotonic()
        ours.start("n3")
        ours.wait_ready(timeout=PATIENCE_SECONDS)
        ours.wait_settled(timeout=PATIENCE_SECONDS)
        seconds = time.monotonic() - began
        sent = disk.cluster_total(ours, TRANSFERRED, "n1", "n2") - sent
        lost = before["curr_items"] - disk.statistics(node.client)["curr_items"]
    on_disk = before["extstore_objects_used"]
    return [
        Figure("items on the node's disk", on_disk),
        Figure("time from its start until all slices are settled, s", seconds, 2),
        Figure("the same per million items on disk, s", seconds * 1e6 / on_disk if on_disk else None, 2, at_most=1),
        Figure("bytes fetched, % of the node's values", 100 * sent / before["curr_items"] / CRASH_VALUE_BYTES, 1),
        Figure("items lost", lost, at_most=0),
    ]


def _run(name: str, bench: Bench) -> dict[str, Any]:
    if bench.before:
        raise Skipped("it has aims instead of a baseline; pass the earlier build as --programs")
    bench.say(f"\n{name}: {DISK[name]}")
    figures = beside_extstore(bench, VALUES[name]) if name in VALUES else resync_after_crash(bench)
    for figure in figures:
        bench.say(figure.line())
    return {"figures": [figure.json() for figure in figures]}


RUN: dict[str, Callable[[Bench], dict[str, Any]]] = {name: functools.partial(_run, name) for name in DISK}
