"""The cases of `cluster/bench` that replay a recorded crawl, on all systems at once and at its recorded pace."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import gc
import multiprocessing
import random
import time
from collections.abc import Iterator, Sequence
from multiprocessing.connection import Connection
from typing import Any

from . import crawl_trace, page_systems
from .bench_context import Bench, spread
from .bench_figures import Figure, shown
from .bench_servers import run_seconds
from .crawl_player import Player
from .crawl_trace import READS, Crawl
from .nodes import ClusterError
from .page_systems import Deployment

SYSTEMS, SMOKE_SYSTEMS = ["nodes", "gateway"], ["gateway"]
ROUNDS, ROUND_SECONDS, SMOKE_ROUND_SECONDS = 6, 10.0, 0.6
# The first rounds are not counted. Their number is a third of the others.
ROUNDS_PER_WARM_UP = 3
# The systems start a page one after another, spread over the mean time between two pages.
STAGGER_SECONDS = 0.1
# By application, system and nodes: the page time and the CPU time as ratios to the pool, at the default round trip.
GOALS: dict[tuple[str, str, int], tuple[float, float | None]] = {
    ("wordpress", "gateway", 3): (0.46, 2.5),
    ("wordpress", "gateway", 10): (0.50, None),
    ("wordpress", "nodes", 3): (1.15, None),
    ("mediawiki", "gateway", 3): (0.33, None),
    ("mediawiki", "nodes", 3): (1.10, None),
}

HEAD = (
    f"{'system':24} {'ms a page':>9} {'ratio':>6} {'(least..greatest)':>18} {'goal':>5}"
    f" {'CPU ms/s':>9} {'ratio':>6} {'goal':>5} {'local reads':>12}"
)


@dataclasses.dataclass(frozen=True)
class _Schedule:
    round_seconds: float
    warm_up_rounds: int
    # With those of the warm-up.
    rounds: int

    @staticmethod
    def of(bench: Bench) -> _Schedule:
        if bench.smoke:
            return _Schedule(SMOKE_ROUND_SECONDS, 1, 2)
        counted = ROUNDS // 2 if bench.quick else ROUNDS
        return _Schedule(ROUND_SECONDS, counted // ROUNDS_PER_WARM_UP, counted + counted // ROUNDS_PER_WARM_UP)

    def round_of(self, page: crawl_trace.Page) -> int:
        return int(page.start_seconds / self.round_seconds)


def _spread_over_hosts(crawl: Crawl, count: int) -> None:
    """With two hosts, each page stays where it was recorded."""
    chance = random.Random(0)
    for page in crawl.pages:
        page.host = (page.host + 2 * chance.randrange(count)) % count


def _play(crawl: Crawl, system: Deployment, schedule: _Schedule, offsets: list[float], pipe: Connection) -> None:
    """Runs in a process of its own. Sends None when it is ready, and then the cache time of each round, or an error."""
    gc.disable()
    try:
        player = Player(crawl, system.hosts)
        player.fill()
        pipe.send(None)
        began, rounds = pipe.recv(), [schedule.round_of(page) for page in crawl.pages]
        starts = [began + page.start_seconds + offsets[schedule.round_of(page)] for page in crawl.pages]
        unfinished, seconds, reported = collections.Counter(rounds), [0.0] * schedule.rounds, 0
        for page in player.play(starts):
            seconds[rounds[page.index]] += page.seconds
            unfinished[rounds[page.index]] -= 1
            while reported < schedule.rounds and not unfinished[reported]:
                pipe.send(seconds[reported])
                reported += 1
    except (ClusterError, OSError) as problem:
        pipe.send(ClusterError(f"{system.name}: {problem}"))


def _receive(pipe: Connection) -> Any:
    try:
        message = pipe.recv()
    except EOFError:
        raise ClusterError("a process of the replay has ended early") from None
    if isinstance(message, ClusterError):
        raise message
    return message


@contextlib.contextmanager
def _players(crawl: Crawl, systems: Sequence[Deployment], schedule: _Schedule) -> Iterator[list[Connection]]:
    """Fills the systems, and starts the replay on all. Their order within a page changes with each round."""
    with contextlib.ExitStack() as stack:
        pipes, step = [], STAGGER_SECONDS / len(systems)
        for place, system in enumerate(systems):
            offsets = [(place + number) % len(systems) * step for number in range(schedule.rounds)]
            ours, theirs = multiprocessing.Pipe()
            with theirs:
                arguments = (crawl, system, schedule, offsets, theirs)
                process = multiprocessing.get_context("fork").Process(target=_play, args=arguments)
                process.start()
            stack.callback(process.join)
            stack.callback(process.kill)
            pipes.append(stack.enter_context(ours))
        for pipe in pipes:
            _receive(pipe)
        began = time.monotonic() + STAGGER_SECONDS
        for pipe in pipes:
            pipe.send(began)
        yield pipes


def _cpu_seconds(systems: Sequence[Deployment]) -> list[float]:
    return [sum(map(run_seconds, system.pids)) for system in systems]


def _local_reads(systems: Sequence[Deployment]) -> list[float]:
    return [system.local_reads() if system.local_reads else 0 for system in systems]


def _measure(bench: Bench, crawl: Crawl, systems: Sequence[Deployment], schedule: _Schedule) -> list[dict[str, Any]]:
    """The first system is the pool."""
    with _players(crawl, systems, schedule) as pipes:

        def next_round(title: str) -> list[float]:
            times = [_receive(pipe) for pipe in pipes]
            ratios = (f"{system.name} {own / times[0]:.2f}" for system, own in zip(systems, times, strict=True))
            bench.say(f"  {title}: {', '.join(list(ratios)[1:])}")
            return times

        for _ in range(schedule.warm_up_rounds):
            next_round("warm-up")
        cpu_before, began, local_before = _cpu_seconds(systems), time.monotonic(), _local_reads(systems)
        rounds = [next_round(f"round {number + 1}") for number in range(schedule.rounds - schedule.warm_up_rounds)]
        cpu_after, seconds, local_after = _cpu_seconds(systems), time.monotonic() - began, _local_reads(systems)
    pages = [page for page in crawl.pages if schedule.round_of(page) >= schedule.warm_up_rounds]
    keys_read = sum(len(request.keys) for page in pages for request in page.requests if request.verb in READS)
    totals = [sum(own) for own in zip(*rounds, strict=True)]
    cpu = [after - before for before, after in zip(cpu_before, cpu_after, strict=True)]
    return [
        {
            "system": system.name,
            "page_ms": 1000 * totals[index] / len(pages),
            "ratio": totals[index] / totals[0],
            "round_ratios": spread([times[index] / times[0] for times in rounds]),
            "cpu_ms_per_second": 1000 * cpu[index] / seconds,
            "cpu_ratio": cpu[index] / max(cpu[0], 1e-9),
            "local_share": (local_after[index] - local_before[index]) / keys_read if system.local_reads else None,
        }
        for index, system in enumerate(systems)
    ]


def _row(result: dict[str, Any]) -> str:
    bounds = "({least:.2f}..{greatest:.2f})".format(**result["round_ratios"])
    goal, cpu_goal = ("-" if result[name] is None else f"{result[name]:.2f}" for name in ("goal", "cpu_goal"))
    share = "-" if result["local_share"] is None else f"{result['local_share']:.0%}"
    return (
        f"{result['system']:24} {result['page_ms']:9.2f} {result['ratio']:6.2f} {bounds:>18} {goal:>5}"
        f" {result['cpu_ms_per_second']:9.1f} {result['cpu_ratio']:6.2f} {cpu_goal:>5} {share:>12}"
    )


def _comparisons(results: list[dict[str, Any]]) -> list[Figure]:
    by_name = {result["system"]: result for result in results}
    return [
        Figure(f"{what} of {name} beside {other}", by_name[name][field] / by_name[other][field], 2, at_most=goal)
        for name, other, goal in page_systems.pairs(by_name)
        for what, field in (("page time", "page_ms"), ("CPU time", "cpu_ms_per_second"))
    ]


def replay(application: str, bench: Bench) -> dict[str, Any]:
    names = bench.page_systems or (SMOKE_SYSTEMS if bench.smoke else SYSTEMS)
    chosen = page_systems.choices(names, bench.henge, bench.before)
    for choice in chosen:
        choice.require()
    schedule = _Schedule.of(bench)
    crawl = crawl_trace.load(application, schedule.rounds * schedule.round_seconds)
    _spread_over_hosts(crawl, bench.gateways)
    bench.say(f"{len(crawl.pages)} pages on {bench.gateways} application hosts; page time as a ratio to the pool")
    with page_systems.hosts(holds_at_once=bench.smoke, nodes=bench.nodes) as hosts:
        hosts.set_round_trip(bench.round_trip_ms)
        results = _measure(bench, crawl, hosts.deployments(chosen, bench.gateways), schedule)
    has_goals = (bench.round_trip_ms, bench.gateways) == (page_systems.ROUND_TRIP_MS, page_systems.GATEWAYS)
    bench.say(HEAD)
    for result in results:
        goals = GOALS.get((application, result["system"], bench.nodes)) if has_goals else None
        result["goal"], result["cpu_goal"] = goals or (None, None)
        bench.say(_row(result))
    return {"gateways": bench.gateways, "systems": results, **shown(bench.say, _comparisons(results))}
