"""The case `bridge` of `cluster/bench`: a bridge's CPU time beside twemproxy's, and what clients see of a switch."""

from __future__ import annotations

import contextlib
import dataclasses
import pathlib
import statistics
import tempfile
import time
from typing import Any

from . import bridges, memcached, ports
from .bench_cases import Skipped
from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Process, has_nutcracker, nutcracker_command, run_seconds
from .bench_trial import trial
from .bridges import Address, Bridge
from .gateways import Gateway
from .generator import Generator
from .nodes import HOST
from .ports import text_of

KEYS = 20_000
# By name, the generator's options.
LOADS = {
    "4 connections": ("--connections", 4),
    "50 connections": ("--connections", 50),
    "pipelines of 16": ("--connections", 4, "--depth", 16),
}
SWITCH_REQUESTS_PER_SECOND = 2000


class _Comparison:
    """A bridge and a twemproxy, each in front of a memcached of its own with the same items."""

    def __init__(self, bench: Bench, stack: contextlib.ExitStack, target: Address):
        self._bench, self._generator = bench, Generator(bench.programs)
        self._keys = bench.scaled(KEYS)
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="henge-bench-")))
        old, other = (stack.enter_context(memcached.Server()).address for _ in range(2))
        port, statistics_port = ports.free(2)
        command = nutcracker_command(directory, f"{HOST}:{port}", statistics_port, [text_of(other)], {})
        self._proxy = Process(command, port, None)
        stack.callback(self._proxy.end)
        self._proxy.wait()
        self.bridge = stack.enter_context(Bridge(bench.henge, directory / "bridge", old, target))
        for address in (old, other):
            self._generator.start("fill", [text_of(address)], "--keys", self._keys).result()

    def _cost(self, address: Address, pid: int, load: str) -> float:
        before = run_seconds(pid)
        options = ("--keys", self._keys, "--get-share", 0.9, "--commands", 2 * self._keys, *LOADS[load])
        self._generator.start("closed", [text_of(address)], *options).result()
        return float(run_seconds(pid) - before)

    def ratio(self, load: str) -> float:
        ours = self._cost(self.bridge.client, self.bridge.pid, load)
        return ours / self._cost(self._proxy.address, self._proxy.process.pid, load)

    def turn(self) -> None:
        """Changes the target, so that the keys move again."""
        is_forward = self.bridge.status()["phase"] != "to-henge"
        bridges.run([self.bridge], *(("switch", "--force") if is_forward else ("back",)))

    def steady_reads(self, *, turns: bool) -> dict[str, Any]:
        options = ("--keys", self._keys, "--rate", SWITCH_REQUESTS_PER_SECOND, "--seconds", 1.5)
        reads = self._generator.start("open", [text_of(self.bridge.client)], *options)
        if turns:
            time.sleep(0.3)
            self.turn()
        return reads.result()

    def cpu_figures(self, title: str, aim: float, *, turns: bool) -> list[Figure]:
        figures = []
        for load in LOADS:
            ratios = []
            for _ in range(self._bench.rounds):
                if turns:
                    self.turn()
                ratios.append(self.ratio(load))
            figures.append(Figure(f"CPU to twemproxy's, {title}: {load}", statistics.median(ratios), 2, at_most=aim))
        return figures


def bridge(bench: Bench) -> list[Figure]:
    if not has_nutcracker():
        raise Skipped("no nutcracker")
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(trial(dataclasses.replace(bench, encrypted=False))).cluster
        comparison = _Comparison(bench, stack, stack.enter_context(Gateway(cluster)).client)
        figures = comparison.cpu_figures("passing on", 1.0, turns=False)
        before = [comparison.steady_reads(turns=False) for _ in range(bench.rounds)]
        during = [comparison.steady_reads(turns=True) for _ in range(bench.rounds)]
        figures += comparison.cpu_figures("keys moving", 2.0, turns=True)
    hits_before, hits_during = (min(run["hits"] / run["gets"] for run in runs) for runs in (before, during))
    calm, pause = (max(run["latency_us"]["max"] for run in runs) / 1000 for runs in (before, during))
    return [
        *figures,
        Figure("hit ratio across a switch, to that before", hits_during / hits_before, 3, at_least=0.99),
        Figure("slowest request across a switch, ms", pause, at_most=50),
        Figure("  without a switch", calm),
    ]
