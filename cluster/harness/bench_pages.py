"""The cases of `cluster/bench` for the time that an application waits for its sequential requests."""

from __future__ import annotations

import functools
import os
import signal
import statistics
import time
from collections.abc import Callable
from typing import Any

from . import bench_crawls, page_loads, page_systems
from .bench_cases import PAGES, Skipped
from .bench_context import Bench, spread
from .bench_figures import Figure, shown
from .nodes import is_stopped, poll
from .page_loads import LOADS, Load, Set
from .page_systems import CLOCK_NOTE, ROUND_TRIP_MS, Choice, System

SYSTEMS = ["nodes", "nodes-off", "gateway", "gateway-off"]
PAGES_PER_ROUND = 3
PAGE_GETS, SMOKE_PAGE_GETS = 100, 10
# A key is held from its third read, if that comes at least a second after the first.
WARM_UP_READS, WARM_UP_PAUSE_SECONDS = 4, 0.4
OVERWRITTEN_KEYS = 50
# By load and system, as ratios to the pool at ROUND_TRIP_MS.
GOALS = {("sets", "gateway"): 1.8}
# This load times only its sets, and leaves out what its local reads save.
PARTLY_TIMED = "update"
HELD_KEYS = page_loads.keys("held", 20)
LONGEST_WRITE_MS = 60

HEAD = (
    f"{'load':10} {'system':24} {'ms':>7} {'ratio':>6} {'(least..greatest)':>18} {'steady':>6} {'goal':>5}"
    f" {'local reads':>12}"
)
# The seconds of each request of each page.
Times = list[list[float]]


def _prepare(bench: Bench, systems: list[System], load: Load) -> None:
    """Leaves the systems as earlier pages would have. The load's first page is part of that."""
    for system in systems:
        system.client.fill(load.stored)
    for _ in range(WARM_UP_READS if load.familiar else 0):
        for system in systems:
            system.client.read(load.familiar)
        time.sleep(0 if bench.smoke else WARM_UP_PAUSE_SECONDS)
    for system in systems:
        system.client.run(load.pages[0])


def _take_turns(systems: list[System], load: Load) -> dict[str, Times]:
    times: dict[str, Times] = {system.name: [] for system in systems}
    for number, page in enumerate(load.pages[1:]):
        first = number % len(systems)
        for system in systems[first:] + systems[:first]:
            times[system.name].append(system.client.run(page))
    return times


def _check_writes(bench: Bench, system: System, load: Load) -> None:
    """Reads what the pages wrote. Then overwrites held keys, since a value that never changes cannot be stale."""
    system.client.read({request.key for page in load.pages for request in page if isinstance(request, Set)})
    system.client.run(page_loads.overwrites(load.familiar[: 3 if bench.smoke else OVERWRITTEN_KEYS]))


def _ratios(ours: Times, theirs: Times) -> dict[str, float]:
    return spread([sum(own) / sum(other) for own, other in zip(ours, theirs, strict=True)])


def _steady_seconds(times: Times) -> float:
    """The time of a page on which each request takes its median time."""
    return sum(statistics.median(request) for request in zip(*times, strict=True))


def _row(result: dict[str, Any]) -> str:
    ratio, share = result["ratio"], result["local_share"]
    bounds = f"({ratio['least']:.2f}..{ratio['greatest']:.2f})"
    goal = "-" if result["goal"] is None else f"{result['goal']:.2f}"
    return (
        f"{result['load']:10} {result['system']:24} {result['page_ms']['median']:7.2f} {ratio['median']:6.2f}"
        f" {bounds:>18} {result['steady_ratio']:6.2f} {goal:>5} {'-' if share is None else f'{share:.0%}':>12}"
    )


def _compare(bench: Bench, systems: list[System], name: str) -> tuple[list[dict[str, Any]], list[Figure]]:
    pages = 1 + (1 if bench.smoke else PAGES_PER_ROUND) * bench.rounds
    load = LOADS[name](pages, SMOKE_PAGE_GETS if bench.smoke else PAGE_GETS)
    _prepare(bench, systems, load)
    before = {each.name: (each.local_reads(), each.client.keys_read) for each in systems if each.local_reads}
    times = _take_turns(systems, load)
    pool, results = times[page_systems.POOL], []
    for system in systems:
        own, share = times[system.name], None
        if system.local_reads:
            local, read = before[system.name]
            if system.client.keys_read > read:
                share = (system.local_reads() - local) / (system.client.keys_read - read)
        _check_writes(bench, system, load)
        results.append(
            {
                "load": name,
                "system": system.name,
                "page_ms": spread([1000 * sum(page) for page in own]),
                "ratio": _ratios(own, pool),
                "steady_ratio": _steady_seconds(own) / _steady_seconds(pool),
                "goal": GOALS.get((name, system.name)) if bench.round_trip_ms == ROUND_TRIP_MS else None,
                "local_share": share,
            }
        )
    figures = []
    for own_name, other, goal in page_systems.pairs(times):
        ratio = _ratios(times[own_name], times[other])["median"]
        at_most = None if name == PARTLY_TIMED else goal
        figures.append(Figure(f"{name}: {own_name} beside {other}", ratio, 2, at_most=at_most))
    return results, figures


def page_times(bench: Bench) -> dict[str, Any]:
    chosen, skipped = [], []
    for choice in page_systems.choices(bench.page_systems or SYSTEMS, bench.henge, bench.before):
        try:
            choice.require()
            chosen.append(choice)
        except Skipped as why:
            skipped.append({"system": choice.name, "why": str(why)})
            bench.say(f"{choice.name} skipped: {why}")
    if not chosen:
        raise Skipped("this build can run none of the chosen systems")
    results, figures = [], []
    with page_systems.hosts(holds_at_once=bench.smoke, nodes=bench.nodes) as hosts:
        hosts.set_round_trip(bench.round_trip_ms)
        systems = [hosts.pool(), *hosts.systems(chosen)]
        bench.say(HEAD)
        for name in bench.page_loads:
            rows, overheads = _compare(bench, systems, name)
            bench.say("\n".join(map(_row, rows)))
            results += rows
            figures += overheads
    return {"pages": results, "skipped_systems": skipped, **shown(bench.say, figures)}


def _longest_write(system: System) -> float:
    """Pauses the gateway while it holds keys, and overwrites them at the nodes. Returns milliseconds."""
    client, gateway, local_reads = system.client, system.gateway, system.local_reads
    assert gateway and local_reads, f"{system.name} is no gateway with local reads"
    client.fill(dict.fromkeys(HELD_KEYS, page_loads.VALUE_BYTES))
    reads, pid = page_loads.gets(HELD_KEYS), gateway.pid

    def are_held() -> bool:
        client.run(reads)
        before = local_reads()
        client.run(reads)
        return local_reads() - before >= len(reads)

    poll("local reads of all keys", time.monotonic() + 30, are_held, 0.01)
    # A write waits for the rest of the lease, so the pause follows the renewal of leases that have run out.
    time.sleep(0.06)
    client.run(reads)
    os.kill(pid, signal.SIGSTOP)
    try:
        poll(f"the pause of {gateway.name}", time.monotonic() + 10, lambda: is_stopped(pid), 0.0005)
        seconds = client.run(Set(key, by_other_client=True) for key in HELD_KEYS)
    finally:
        os.kill(pid, signal.SIGCONT)
    client.run(reads)
    return 1000 * max(seconds)


def paused_gateway(bench: Bench) -> dict[str, Any]:
    bench.refuse_before()
    choice = Choice("gateway-local", bench.henge)
    choice.require()
    with page_systems.hosts(holds_at_once=True, nodes=bench.nodes) as hosts:
        hosts.set_round_trip(bench.round_trip_ms)
        # Nodes suspend a gateway that has let a write wait, so each round needs a new one.
        rounds = [_longest_write(*hosts.systems([choice])) for _ in range(bench.rounds)]
    figures = [
        Figure("longest write to a held key, ms", max(rounds), 1, at_most=LONGEST_WRITE_MS),
        Figure("  in the round where it was shortest, ms", min(rounds), 1),
    ]
    return {"longest_write_ms": spread(rounds), **shown(bench.say, figures)}


def _report(name: str, case: Callable[[Bench], dict[str, Any]], bench: Bench) -> dict[str, Any]:
    bench.say(f"\n{name} ({bench.nodes} nodes, {bench.round_trip_ms:g} ms added to a round trip): {PAGES[name]}")
    bench.say(CLOCK_NOTE)
    return {"round_trip_ms": bench.round_trip_ms, "nodes": bench.nodes, "clock": CLOCK_NOTE, **case(bench)}


_CASES: dict[str, Callable[[Bench], dict[str, Any]]] = {
    "crawl-wordpress": functools.partial(bench_crawls.replay, "wordpress"),
    "crawl-mediawiki": functools.partial(bench_crawls.replay, "mediawiki"),
    "pages": page_times,
    "paused-gateway": paused_gateway,
}
RUN = {name: functools.partial(_report, name, case) for name, case in _CASES.items()}
