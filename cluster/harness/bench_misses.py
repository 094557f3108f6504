"""The cases `pool-misses` and `prediction` of `cluster/bench`: the misses of three full nodes with one replica."""

from __future__ import annotations

import contextlib
import json
import statistics
import time
from collections.abc import Callable, Iterator
from typing import Any

from . import traces, value_corpus
from .bench_cases import SPECIAL, Skipped
from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge, Memcached, takes
from .nodes import ClusterError, http_get
from .replay import Result, replay
from .traces import Trace
from .value_corpus import Corpus

SERVERS = 3
MEGABYTES, QUICK_MEGABYTES = 128, 32
# The most that the mean ratio of T1 to T3 should be beside memcached, and any ratio beside an earlier build.
AIMS, BEFORE_AIM = {"incompressible": 1.05, "lz4": 0.90}, 1.02
ERROR_AIM_POINTS = 1
LATE_SECONDS_MAX = 1
# A node simulates its sampled requests at least once a second.
SIMULATION_SECONDS = 1.5


def pool_misses(bench: Bench) -> dict[str, Any]:
    megabytes = _begin(bench, "pool-misses")
    noise = value_corpus.incompressible()
    kinds: dict[str, tuple[Corpus, tuple[str, ...]]] = {"incompressible": (noise, ())}
    if takes(bench.henge, "--compression"):
        kinds["lz4"] = (value_corpus.serialized(), ("--compression", "lz4"))
    figures: list[dict[str, Any]] = []
    ratios: dict[str, list[float]] = {kind: [] for kind in kinds}
    for name, trace in _traces(bench):
        with _baseline(bench, megabytes) as addresses:
            theirs = _percent(bench, replay(trace, noise, addresses))
        figures.append(_report(bench, Figure(f"{name}: {bench.peer_name}, misses in %", theirs, 2)))
        for kind, (corpus, arguments) in kinds.items():
            with _cluster(bench, bench.henge, megabytes, *arguments) as nodes:
                ours = _percent(bench, replay(trace, corpus, nodes.addresses[:1]))
            ratio = Figure(f"{name}: {kind}, ratio", ours / theirs, 3, at_most=BEFORE_AIM if bench.before else None)
            figures += [_report(bench, Figure(f"{name}: {kind}, misses in %", ours, 2)), _report(bench, ratio)]
            ratios[kind] += [] if name == "application" else [ours / theirs]
    for kind, each in ratios.items():
        if each and not bench.before:
            mean = Figure(f"{kind}: mean ratio without application", statistics.mean(each), 3, at_most=AIMS[kind])
            figures.append(_report(bench, mean))
    return {"megabytes": megabytes, "figures": figures}


def prediction(bench: Bench) -> dict[str, Any]:
    if bench.before:
        raise Skipped("it has an aim instead of a baseline; pass the earlier build as --programs")
    megabytes, noise, figures = _begin(bench, "prediction"), value_corpus.incompressible(), []
    for name, trace in _traces(bench):
        with _cluster(bench, bench.henge, megabytes) as nodes:
            replay(trace, noise, nodes.addresses[:1])
            time.sleep(SIMULATION_SECONDS)
            status, body = http_get(nodes.nodes[0].admin, "/v1/memory", timeout=20)
        if status != 200:
            raise Skipped(f"{bench.henge} predicts no hit ratios")
        points = [point for point in json.loads(body)["curve"] if point["factor"] != 1]
        for point in points[: 1 if bench.smoke else None]:
            with _cluster(bench, bench.henge, int(point["factor"] * megabytes)) as nodes:
                real = 100 - _percent(bench, replay(trace, noise, nodes.addresses[:1]))
            title = f"{name} at {point['factor']:g} times: {real:.2f}% hits, error in points"
            error = Figure(title, abs(100 * point["hitRatio"] - real), 2, at_most=ERROR_AIM_POINTS)
            figures.append(_report(bench, error))
    return {"megabytes": megabytes, "figures": figures}


def _begin(bench: Bench, case: str) -> int:
    """Returns the memory of each server."""
    megabytes = QUICK_MEGABYTES if bench.quick or bench.smoke else MEGABYTES
    bench.say(f"\n{case} ({megabytes}M each): {SPECIAL[case]}")
    return megabytes


def _traces(bench: Bench) -> Iterator[tuple[str, Trace]]:
    share = 0.005 if bench.smoke else QUICK_MEGABYTES / MEGABYTES if bench.quick else 1
    if not bench.smoke:
        if bench.traces:
            yield "T1", traces.recorded(bench.traces, share)
        else:
            bench.say("  T1 left out: --traces DIR says where w106.trace.xz and w106-sizes.u32.xz are")
        yield "T2", traces.regional(share)
        yield "T3", traces.zipf(share)
    yield "application", traces.application(share)


@contextlib.contextmanager
def _cluster(bench: Bench, program: str, megabytes: int, *arguments: str) -> Iterator[Henge]:
    memory, arguments = f"{megabytes}M", ("--fence-delay", "5s", *arguments)
    nodes = Henge(program, bench.numbers, count=SERVERS, replicas=1, memory=memory, arguments=arguments, pin=False)
    with nodes:
        yield nodes
        if not bench.smoke and any(nodes.metrics(node.name)["henge_lives_ended_total"] for node in nodes.nodes):
            raise ClusterError("a node was fenced during a replay, which adds misses: repeat it on an idle machine")


@contextlib.contextmanager
def _baseline(bench: Bench, megabytes: int) -> Iterator[list[str]]:
    with contextlib.ExitStack() as stack:
        if bench.before:
            yield stack.enter_context(_cluster(bench, str(bench.before / "henge"), megabytes)).addresses[:1]
        else:
            pool = [stack.enter_context(Memcached(bench.numbers, megabytes=megabytes)) for _ in range(SERVERS)]
            yield [server.addresses[0] for server in pool]


def _percent(bench: Bench, result: Result) -> float:
    if result.late_seconds > LATE_SECONDS_MAX:
        bench.say(f"  the next replay fell {result.late_seconds:.0f} s behind, so more of its items expired")
    return 100 * result.miss_ratio


def _report(bench: Bench, figure: Figure) -> dict[str, Any]:
    bench.say(figure.line())
    return figure.json()


RUN: dict[str, Callable[[Bench], dict[str, Any]]] = {"pool-misses": pool_misses, "prediction": prediction}
