"""The cases `flush-prefix` and `client-flush` of `cluster/bench`."""

from __future__ import annotations

import socket
import statistics
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge, run_seconds
from .generator import Generator
from .nodes import ClusterError, poll

ITEMS = 2_000_000
READS_PER_SECOND = 5000
CLIENT_ITEMS = 1_000_000
FLUSHES_PER_SECOND = 10
# After this time without a flush, a tenant's next one is not paced.
REST_SECONDS = 3
PASSWORD = "secret"


def _store(address: tuple[str, int], prefix: str, count: int) -> None:
    with socket.create_connection(address, 60) as connection:
        for start in range(0, count, 1000):
            numbers = range(start, min(count, start + 1000))
            sets = "".join(f"ms {prefix}{number:016} 100 q\r\n{number:100}\r\n" for number in numbers)
            connection.sendall(f"{sets}mn\r\n".encode())
            if (found := connection.recv(256)) != b"MN\r\n":
                raise ClusterError(f"a batch of writes was answered with {found!r}")


def _await_sweep(cluster: Henge) -> None:
    poll(
        "the sweep",
        time.monotonic() + 120,
        lambda: not any(cluster.metrics(name)["henge_flush_rules"] for name in cluster.clients()),
    )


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
                _await_sweep(cluster)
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


def _ask(connection: socket.socket, request: str, expected: bytes) -> float:
    """Returns the milliseconds until the reply."""
    began = time.monotonic()
    connection.sendall(f"{request}\r\n".encode())
    if (found := connection.recv(256)) != expected + b"\r\n":
        raise ClusterError(f"{request.split()[0]} was answered with {found!r}")
    return (time.monotonic() - began) * 1000


def _flush_steadily(connections: list[socket.socket], seconds: int) -> list[float]:
    """Each connection flushes another prefix once a second. Returns the milliseconds from when each was due."""
    began = time.monotonic()

    def flush(index: int) -> list[float]:
        times = []
        for second in range(seconds):
            due = began + second + index / len(connections)
            time.sleep(max(0.0, due - time.monotonic()))
            _ask(connections[index], f"flush_prefix user:{second}:{index}:", b"OK")
            times.append((time.monotonic() - due) * 1000)
        return times

    with ThreadPoolExecutor(len(connections)) as pool:
        return [taken for times in pool.map(flush, range(len(connections))) for taken in times]


def client_flush(bench: Bench) -> list[Figure]:
    """The tenant `shop` flushes once, and then steadily while `blog` reads. Each has half of the items."""
    count, generator, seconds = bench.scaled(CLIENT_ITEMS), Generator(bench.programs), 1 if bench.smoke else 5
    alone: list[float] = []
    steady: list[float] = []
    tails: list[float] = []
    ratios: list[float] = []
    with tempfile.TemporaryDirectory(prefix="henge-bench-") as place:
        users = ("--users-file", f"{place}/users")
        for name in ("shop", "blog"):
            command = [bench.henge, "user", "add", name, "--tenant", name, *users]
            subprocess.run(command, input=f"{PASSWORD}\n", capture_output=True, text=True, check=True)
        login = f"shop {PASSWORD}"
        shop, blog = (("--login", name, "--keys", count // 2) for name in (login, f"blog {PASSWORD}"))
        reads = (*blog, "--connections", 6, "--rate", READS_PER_SECOND, "--seconds", seconds)
        cluster = Henge(bench.henge, bench.numbers, count=3, replicas=1, memory="512M", arguments=users, pin=False)
        with cluster, ExitStack() as stack:
            connections = []
            for _ in range(FLUSHES_PER_SECOND):
                connections.append(stack.enter_context(socket.create_connection(cluster.node("n1").client, 60)))
                # A node closes a connection that does not log in soon.
                _ask(connections[-1], f"set login 0 0 {len(login)}\r\n{login}", b"STORED")
            for keys in (shop, blog):
                generator.start("fill", cluster.addresses, *keys).result()
            for _ in range(1 if bench.smoke else bench.rounds):
                time.sleep(0 if bench.smoke else REST_SECONDS)
                alone.append(_ask(connections[0], "flush_prefix page:", b"OK"))
                _await_sweep(cluster)
                before = generator.start("open", cluster.addresses, *reads).result()
                # The first few flushes are not paced.
                _flush_steadily(connections, 1)
                reading = generator.start("open", cluster.addresses, *reads)
                try:
                    steady += _flush_steadily(connections, seconds)
                    tails.append(reading.result()["latency_us"]["p99"])
                    ratios.append(tails[-1] / before["latency_us"]["p99"])
                finally:
                    reading.stop()
                _await_sweep(cluster)
    return [
        Figure(f"flush_prefix until OK, with {count:,} items, ms", statistics.median(alone), 1, at_most=50),
        Figure(f"  at {FLUSHES_PER_SECOND} a second, median, ms", statistics.median(steady), 1),
        Figure("  the slowest of those, ms", max(steady), 1),
        Figure("p99 of a neighbour's reads meanwhile, µs", statistics.median(tails), 0),
        Figure("  as a ratio to before", statistics.median(ratios), 2, at_most=1.2),
    ]
