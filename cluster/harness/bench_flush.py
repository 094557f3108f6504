"""The cases `flush-all` and `flush-prefix` of `cluster/bench`."""

from __future__ import annotations

import socket
import statistics
import time

from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge, run_seconds
from .bench_trial import trial
from .generator import Generator
from .nodes import ClusterError, poll

KEYS = 100
FLUSHES = 50
ITEMS = 2_000_000
READS_PER_SECOND = 5000


def flush_all(bench: Bench) -> list[Figure]:
    """A test suite empties the cache after each test."""
    costs = []
    with trial(bench) as ours, socket.create_connection(ours.cluster.node("n1").client, 10) as connection:
        processes = ours.cluster.process_ids().values()

        def ask(request: str, reply: bytes) -> None:
            connection.sendall(f"{request}\r\n".encode())
            if (found := connection.recv(256)) != reply:
                raise ClusterError(f"{request!r} was answered with {found!r}")

        for number in range(FLUSHES + 1):
            keys = [f"test:{number}:{index}" for index in range(KEYS)]
            for key in keys:
                ask(f"set {key} 0 0 1\r\nx", b"STORED\r\n")
            before = sum(map(run_seconds, processes))
            ask("flush_all", b"OK\r\n")
            ask(f"get {' '.join(keys)}", b"END\r\n")
            costs.append((sum(map(run_seconds, processes)) - before) * 1000)
    return [
        Figure(f"CPU time of a flush after {KEYS} writes, ms", statistics.median(costs[1:]), 1, at_most=10),
        Figure("  greatest", max(costs[1:]), 1),
        Figure("the first flush, which reaches every slice, ms", costs[0], 1),
    ]


def _store(address: tuple[str, int], prefix: str, count: int) -> None:
    with socket.create_connection(address, 60) as connection:
        for start in range(0, count, 1000):
            numbers = range(start, min(count, start + 1000))
            sets = "".join(f"ms {prefix}{number:016} 100 q\r\n{number:100}\r\n" for number in numbers)
            connection.sendall(f"{sets}mn\r\n".encode())
            if (found := connection.recv(256)) != b"MN\r\n":
                raise ClusterError(f"a batch of writes was answered with {found!r}")


def flush_prefix(bench: Bench) -> list[Figure]:
    """Each round stores a tenth of the items again, and flushes those while a client reads the others."""
    count, generator = bench.scaled(ITEMS), Generator(bench.programs)
    kept = ("--keys", count - count // 10)
    returned, swept, cpu, ratios = [], [], [], []
    with Henge(bench.henge, bench.numbers, count=3, replicas=1, memory="512M", pin=False) as cluster:
        generator.start("fill", cluster.addresses, *kept).result()
        reads = (*kept, "--connections", 6, "--rate", READS_PER_SECOND, "--seconds", 2)
        for _ in range(1 if bench.smoke else bench.rounds):
            _store(cluster.node("n1").client, "old:", count // 10)
            before = generator.start("open", cluster.addresses, *reads).result()
            used = sum(map(run_seconds, cluster.pids))
            reading, began = generator.start("open", cluster.addresses, *reads), time.monotonic()
            try:
                if (done := cluster.run("flush", "--yes", "--prefix", "old:", via="n1")).returncode != 0:
                    raise ClusterError(done.stderr)
                returned.append(time.monotonic() - began)
                poll(
                    "the sweep",
                    began + 120,
                    lambda: not any(cluster.metrics(name)["henge_flush_rules"] for name in cluster.clients()),
                )
                swept.append(time.monotonic() - began)
                ratios.append(reading.result()["latency_us"]["p99"] / before["latency_us"]["p99"])
            finally:
                reading.stop()
            cpu.append(sum(map(run_seconds, cluster.pids)) - used)
    return [
        Figure(f"a flush of a tenth of {count:,} items returns after, s", statistics.median(returned), 2, at_most=2),
        Figure("  is swept after, s", statistics.median(swept), 2),
        Figure("  CPU time of all nodes until then, with the reads, s", statistics.median(cpu), 2),
        Figure("p99 of other keys' reads in these 2 s, as a ratio to before", statistics.median(ratios), 2, at_most=2),
    ]
