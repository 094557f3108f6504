"""The cases of `cluster/bench` for large values, overload and full caches.

Each reports figures beside their aims. Misses, errors and missed aims are figures. Only a stale or wrong value, or a
cluster that does not recover, fails the run.
"""

from __future__ import annotations

import dataclasses
import functools
import statistics
import time
from collections.abc import Callable, Iterable
from typing import Any

from . import (
    bench_bridge,
    bench_cache_aside,
    bench_flush,
    bench_logins,
    bench_near,
    bench_reads,
    bench_restarts,
    bench_scale,
    large_reads,
)
from .bench_cases import OVERLOAD, Skipped
from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Nutcracker, run_seconds
from .bench_trial import PATIENCE_SECONDS, SEED, Trial, survival, trial
from .cluster_watch import EMPTIED, TRANSFERRED
from .flood import flood
from .full_cache import RECENT_EVERY, Census, Values
from .large_reads import Delivery, Gets, LargeReads
from .memory_watch import MIB
from .nodes import HOST, ClusterError, size_bytes
from .proxy import Link

PAUSE_SECONDS = 1.0
UNREAD_SECONDS = 3.0
FLOOD_SECONDS = 6.0
# How long the nodes get to show the effects of a pause, before a settled cluster counts as recovered.
AFTER_PAUSE_SECONDS = 1.0
# Large packets keep the process that carries them from being the limit.
GIGABIT = Link(packet_bytes=16_000, bytes_per_second=125e6)


def _seconds(bench: Bench, seconds: float) -> float:
    return seconds / 20 if bench.smoke else seconds


# MARK: large values


def loki(bench: Bench) -> list[Figure]:
    gets = _scaled(bench, large_reads.LOKI)
    megabytes = _size_mib(bench)
    # Pinned, like all cases that compare processor time.
    with trial(bench, pin=True) as ours, Nutcracker(bench.numbers, megabytes=megabytes, arguments=("-I", "2m")) as peer:
        ours.cache().fill(ours.cluster.clients(), 1.2)
        balanced = functools.partial(large_reads.balanced_keys, ours.cluster)
        reads = LargeReads(gets, ours.cluster.node("n1").client, ours.memory_bytes, balanced)
        with ours.observed() as seen, reads.sent():
            delivery = _read(reads)
        peer_reads = LargeReads(gets, (HOST, int(peer.addresses[0].rpartition(":")[2])), ours.memory_bytes)
        ratios = []
        for _ in range(bench.rounds):
            cost = _seconds_per_value(reads, ours.cluster.process_ids().values())
            ours.settle()
            peer_cost = _seconds_per_value(peer_reads, peer.pids)
            if cost and peer_cost:
                ratios.append(cost / peer_cost)
    return [
        Figure("values delivered", delivery.delivered, at_least=delivery.asked),
        Figure("processor time a byte, over nutcracker's", statistics.median(ratios) if ratios else None, 2, 0.9),
        Figure("  least of the rounds", min(ratios, default=None), 2),
        Figure("  greatest of the rounds", max(ratios, default=None), 2),
        *seen.figures(),
    ]


def unread(bench: Bench) -> list[Figure]:
    figures = []
    # A cluster for each, since the peak of memory is that of a whole process.
    for gets in (large_reads.ONE_UNREAD, large_reads.MANY_UNREAD)[: 1 if bench.smoke else None]:
        with trial(bench) as ours:
            ours.cache().fill(ours.cluster.clients(), 1.2)
            reads = LargeReads(_scaled(bench, gets), ours.cluster.node("n1").client, ours.memory_bytes)
            with ours.observed() as seen, reads.sent():
                time.sleep(_seconds(bench, UNREAD_SECONDS))
                delivery = _read(reads)
        found = [
            Figure("values delivered", delivery.delivered),
            Figure("values missed", delivery.asked - delivery.delivered - delivery.cut_off, at_most=0),
            Figure("stalled clients closed", len(delivery.errors)),
            *seen.figures(),
        ]
        title = f"{gets.clients} x {gets.keys:,}"
        figures += [dataclasses.replace(figure, name=f"{title}: {figure.name}") for figure in found]
    return figures


def _scaled(bench: Bench, gets: Gets) -> Gets:
    return dataclasses.replace(gets, keys=max(1, gets.keys // 100)) if bench.smoke else gets


def _read(reads: LargeReads) -> Delivery:
    delivery = reads.read()
    if delivery.wrong:
        raise ClusterError(f"{delivery.wrong} of {delivery.asked} large values were stale or wrong")
    return delivery


def _seconds_per_value(reads: LargeReads, pids: Iterable[int]) -> float | None:
    """The servers' processor time for each value that arrives; None if none does."""
    before = {pid: run_seconds(pid) for pid in pids}
    with reads.sent():
        delivered = _read(reads).delivered
    return sum(run_seconds(pid) - at for pid, at in before.items()) / delivered if delivered else None


# MARK: floods


def flood_of_writes(bench: Bench) -> list[Figure]:
    seconds = _seconds(bench, FLOOD_SECONDS)
    with trial(bench) as ours:
        clients = ours.cluster.clients()
        ours.cache().fill(clients, 1.2)
        with ours.observed() as seen:
            with flood(ours.generator, clients, ours.memory_bytes, seconds=seconds, seed=SEED) as flooded:
                pass
    return [Figure("values stored", flooded.stored), Figure("errors", flooded.errors, at_most=0), *seen.figures()]


def flood_and_crash(bench: Bench) -> list[Figure]:
    seconds = _seconds(bench, FLOOD_SECONDS)

    def event(ours: Trial) -> None:
        with flood(ours.generator, ours.cluster.clients(), ours.memory_bytes, seconds=seconds, seed=SEED):
            time.sleep(seconds / 2)
            ours.cluster.kill("n3")
        ours.start("n3")

    return _losses(bench, event, share=0.25)


# MARK: pauses


def pause_and_crash(bench: Bench) -> list[Figure]:
    def event(ours: Trial) -> None:
        ours.pause(_seconds(bench, PAUSE_SECONDS), "n2")
        time.sleep(_seconds(bench, 0.5))
        ours.cluster.kill("n3")
        ours.start("n3")

    return _losses(bench, event, share=0.6, paused="n2")


def _losses(bench: Bench, event: Callable[[Trial], None], share: float, paused: str | None = None) -> list[Figure]:
    """The cache is filled only to a `share` of its memory, so that no item is missing because of eviction."""
    with trial(bench) as ours:
        cache = ours.cache()
        cache.fill(ours.cluster.clients(), share)
        before = ours.census(cache)
        with ours.observed("n1") as seen:
            event(ours)
        items = survival(before, ours.census(cache))
    return [
        Figure("items before", items.before),
        Figure("items lost", items.lost, at_most=0),
        Figure("slices emptied", seen.cluster.increase(EMPTIED), at_most=0),
        *seen.figures(paused=paused, failure=True),
    ]


def pause_of_all(bench: Bench) -> list[Figure]:
    with trial(bench) as ours:
        ours.cache().fill(ours.cluster.clients(), 1.2)
        with ours.observed() as seen:
            ours.pause(_seconds(bench, PAUSE_SECONDS), *ours.cluster.clients())
            time.sleep(_seconds(bench, AFTER_PAUSE_SECONDS))
    return seen.figures(failure=True)


# MARK: full caches


def full_restart(bench: Bench) -> list[Figure]:
    with trial(bench) as ours:
        kept = _aged(ours)
        with ours.observed("n1", "n2") as seen:
            ours.cluster.stop("n3", PATIENCE_SECONDS)
            ours.start("n3")
        return [*kept(), *seen.figures(planned=True)]


def full_pause(bench: Bench) -> list[Figure]:
    with trial(bench) as ours:
        kept = _aged(ours)
        with ours.observed("n1", "n2") as seen:
            ours.pause(_seconds(bench, PAUSE_SECONDS), "n3")
            resumed = time.monotonic()
            time.sleep(_seconds(bench, AFTER_PAUSE_SECONDS))
        resync = max(0.0, (seen.cluster.last_short() or resumed) - resumed)
        return [*kept(), Figure("replicas in sync after the pause, s", resync, 1, 0.5), *seen.figures(paused="n3")]


def full_join_and_drain(bench: Bench) -> list[Figure]:
    with trial(bench) as ours:
        kept = _aged(ours)
        with ours.observed() as seen:
            ours.start("n4")
            ours.cluster.drain("n4", PATIENCE_SECONDS)
        return [*kept(), *seen.figures(planned=True)]


def _aged(ours: Trial) -> Callable[[], list[Figure]]:
    """Fills and ages the cache. The result tells how much of that is left when it is called."""
    cache = ours.cache()
    cache.fill_and_age(ours.cluster.clients())
    before = ours.census(cache)
    return lambda: _kept(before, ours.census(cache))


def _kept(before: Census, after: Census) -> list[Figure]:
    items, recent = survival(before, after), survival(before, after, RECENT_EVERY)
    return [
        Figure("items before", items.before),
        Figure("share of all items kept", items.share, 4, at_least=0.99),
        Figure("share of recently read items kept", recent.share, 4, at_least=0.999),
    ]


# MARK: movement


def movement(bench: Bench) -> list[Figure]:
    with trial(bench, link=GIGABIT) as ours:
        ours.cache(Values.of(20_000)).fill(ours.cluster.clients(), 0.75)
        with ours.observed("n1", "n2") as seen:
            ours.cluster.stop("n3", PATIENCE_SECONDS)
            began, earlier = time.monotonic(), seen.cluster.increase(TRANSFERRED)
            ours.start("n3")
            seconds = time.monotonic() - seen.cluster.first_transfer(since=began)
    moved = (seen.cluster.increase(TRANSFERRED) - earlier) / 1e6
    return [
        Figure("moved, MB", moved),
        Figure("moved from the first byte until settled, MB/s", moved / seconds, at_least=80),
        *seen.figures(planned=True),
    ]


def join(bench: Bench) -> list[Figure]:
    with trial(bench) as ours:
        ours.cache(Values.of(300)).fill(ours.cluster.clients(), 0.75)
        with ours.observed() as seen:
            began = time.monotonic()
            ours.start("n4")
            seconds = time.monotonic() - began
    # The aim is for 2 GiB, and so for anything less.
    aim = 8 if _size_mib(bench) <= 2048 else None
    return [
        Figure("moved, MB", seen.cluster.increase(TRANSFERRED) / 1e6),
        Figure("from the start of the node until settled, s", seconds, 1, at_most=aim),
        *seen.figures(planned=True),
    ]


def _size_mib(bench: Bench) -> int:
    return size_bytes(bench.memory) // MIB


def _report(name: str, case: Callable[[Bench], list[Figure]], bench: Bench) -> dict[str, Any]:
    if bench.before:
        raise Skipped("it has aims instead of a baseline; pass the earlier build as --programs")
    nodes = f"{bench.memory}, --workers {bench.workers}{', encrypted' if bench.encrypted else ''}"
    bench.say(f"\n{name} ({nodes}): {OVERLOAD[name]}")
    figures = case(bench)
    for figure in figures:
        bench.say(figure.line())
    return {
        "memory": bench.memory,
        "workers": bench.workers,
        "encrypted": bench.encrypted,
        "figures": [figure.json() for figure in figures],
    }


_CASES = {
    "loki": loki,
    "unread": unread,
    "flood": flood_of_writes,
    "flood-crash": flood_and_crash,
    "full-restart": full_restart,
    "full-pause": full_pause,
    "full-join-drain": full_join_and_drain,
    "pause-crash": pause_and_crash,
    "pause-all": pause_of_all,
    "movement": movement,
    "join": join,
    "hot-restart": bench_restarts.hot_restart,
    "loaded-restart": bench_restarts.loaded_restart,
    "stop-start": bench_restarts.stop_and_start,
    "saved-store": bench_restarts.saved_store,
    "flush-prefix": bench_flush.flush_prefix,
    "client-flush": bench_flush.client_flush,
    "bridge": bench_bridge.bridge,
    "failover-reads": bench_reads.failover_reads,
    "zone-reads": bench_reads.zone_reads,
    "gateway-rest": bench_reads.gateway_at_rest,
    "near-hot": bench_near.hot_value,
    "near-zipf": bench_near.popular_values,
    "near-overhead": bench_near.overhead,
    "large-faults": bench_near.page_faults,
    "login-guesses": bench_logins.login_guesses,
    "aside-drops": bench_cache_aside.dropped_refills,
    "many-nodes": bench_scale.many_nodes,
    "many-gateways": bench_scale.many_gateways,
    "many-connections": bench_scale.many_connections,
}
RUN: dict[str, Callable[[Bench], dict[str, Any]]] = {
    name: functools.partial(_report, name, case) for name, case in _CASES.items()
}
