"""The case `flush-prefix` of `cluster/bench`."""

from __future__ import annotations

import socket
import statistics
import time

from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge, run_seconds
from .generator import Generator
from .nodes import ClusterError, poll

ITEMS = 2_000_000
READS_PER_SECOND = 5000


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
