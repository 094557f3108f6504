"""The cases of `cluster/bench` for large values through a gateway, with and without its near cache.

Local reads are off, so that every read asks the node.
"""

from __future__ import annotations

import contextlib
import dataclasses
import pathlib
import re
import statistics
import subprocess
from collections.abc import Callable

from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge, Pinning, pinned, run_seconds
from .gateways import WITHOUT_LOCAL_READS, Gateway
from .generator import Generator
from .nodes import HOST
from .ports import text_of

TURN_SECONDS = 0.5
WARM_UP_SECONDS = 3.0


@dataclasses.dataclass(frozen=True)
class Cost:
    """Of one request, at the node and the gateway together."""

    seconds: float
    page_faults: float
    # What the node has sent to gateways, as a ratio to the values that clients have read.
    traffic: float


@dataclasses.dataclass(frozen=True)
class Round:
    """The same load at the node itself, and through a gateway without and with a near cache."""

    local: Cost
    plain: Cost
    near: Cost


def _page_faults(pid: int) -> int:
    return int(pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[7])


def _bytes_to_gateways(node: Henge) -> int:
    command = ["ss", "-Htin", "src", node.nodes[0].cluster_address]
    sockets = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    return sum(map(int, re.findall(r"bytes_acked:(\d+)", sockets)))


def _rounds(bench: Bench, keys: int, value_bytes: int, *options: object) -> list[Round]:
    cores = Pinning.choose()
    generator = Generator(bench.programs, launcher=pinned(cores.generator, []))
    load = ("--keys", min(keys, bench.scaled(keys)), "--value-size", value_bytes, *options)
    with Henge(bench.henge, bench.numbers) as node, contextlib.ExitStack() as stack:
        ways = [(node.addresses[0], node.pids)]
        for name, arguments in (("plain", ["--near-memory", "0"]), ("near", [])):
            places = [(HOST, number) for number in bench.numbers.take(2)]
            launcher = pinned(cores.server, [*WITHOUT_LOCAL_READS])
            gateway = Gateway(node, name, arguments=arguments, places=places, launcher=launcher)
            ways.append((text_of(stack.enter_context(gateway).client), [gateway.pid, *node.pids]))

        def measure(address: str, pids: list[int], seconds: float, *more: object) -> Cost:
            def counts() -> list[float]:
                return [sum(map(run_seconds, pids)), sum(map(_page_faults, pids)), _bytes_to_gateways(node)]

            before = counts()
            result = generator.start("closed", [address], *load, "--seconds", seconds, *more).result()
            cpu, faults, sent = (new - old for new, old in zip(counts(), before, strict=True))
            return Cost(cpu / result["commands"], faults / result["commands"], sent / result["hits"] / value_bytes)

        measure(*ways[0], TURN_SECONDS, "--prefill")
        for way in ways[1:]:
            measure(*way, WARM_UP_SECONDS if keys > 1 and not bench.smoke else TURN_SECONDS)
        seeds = range(2, 2 + bench.rounds)
        return [Round(*(measure(*way, TURN_SECONDS, "--seed", seed) for way in ways)) for seed in seeds]


def _median(rounds: list[Round], value: Callable[[Round], float]) -> float:
    return statistics.median(map(value, rounds))


def hot_value(bench: Bench) -> list[Figure]:
    rounds = _rounds(bench, 1, 100_000)
    plain = _median(rounds, lambda each: each.plain.seconds / each.local.seconds)
    near = _median(rounds, lambda each: each.near.seconds / each.local.seconds)
    return [
        Figure("CPU time beside a local hit, without a near cache", plain, 2, at_most=2.5),
        Figure("  with one", near, 2, at_most=1.25),
        Figure("bytes from the node, per byte read", _median(rounds, lambda each: each.near.traffic), 4, at_most=0.002),
    ]


def popular_values(bench: Bench) -> list[Figure]:
    rounds = _rounds(bench, 10_000, 32_000, "--zipf", 1.0, "--get-share", 0.99)
    return [
        Figure("bytes from the node, per byte read", _median(rounds, lambda each: each.near.traffic), 2, at_most=0.3),
        Figure("CPU time beside --near-memory 0", _median(rounds, _overhead), 2),
    ]


def _overhead(each: Round) -> float:
    return each.near.seconds / each.plain.seconds


def overhead(bench: Bench) -> list[Figure]:
    loads = {
        "100-byte values": _rounds(bench, 100_000, 100),
        "100-byte values, 16 in flight": _rounds(bench, 100_000, 100, "--depth", 16),
        "uniform reads of 25,000 values of 32 KB": _rounds(bench, 25_000, 32_000),
    }
    return [Figure(name, _median(rounds, _overhead), 2, at_most=1.02) for name, rounds in loads.items()]


def page_faults(bench: Bench) -> list[Figure]:
    figures = []
    for kilobytes in (16, 50, 100, 300, 1000):
        rounds = _rounds(bench, 1, kilobytes * 1000)
        most = _median(rounds, lambda each: max(way.page_faults for way in (each.local, each.plain, each.near)))
        figures.append(Figure(f"{kilobytes:,} KB", most, 2, at_most=1))
    return figures
