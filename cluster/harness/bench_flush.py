"""The case `flush-all` of `cluster/bench`: a test suite that empties the cache after each test."""

from __future__ import annotations

import socket
import statistics

from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import run_seconds
from .bench_trial import trial
from .nodes import ClusterError

KEYS = 100
FLUSHES = 50


def flush_all(bench: Bench) -> list[Figure]:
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
