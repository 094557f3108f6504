"""The cluster of an overload case, and what is observed in all these cases: memory, fencing and a light client."""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections.abc import Iterator

from . import load
from .bench_cases import Skipped
from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge
from .checker import Checker
from .cluster_watch import FENCED, ClusterWatch, outage_flushes, quarantines
from .full_cache import MIXED, Census, FullCache, Survival, Values
from .generator import Generator
from .memory_watch import MIB, OVERHEAD_BYTES, MemoryWatch
from .network import NamespacesRefused, NetworkCluster
from .nodes import Cluster, ClusterError, size_bytes
from .pace import Pace
from .proxy import Link

# n1 to n3 run from the start, and n4 can join.
MEMBERS, REPLICAS = 3, 1
ARGUMENTS = ("--max-item-size", "2M")
SEED = 1
# How long a cluster may take to settle before the case fails.
PATIENCE_SECONDS = 600.0
SLOWEST_MS, PLANNED_P99_MS = 250, 20
# The light client and the checked load keep to few keys, so that they displace next to nothing.
LIGHT_KEYS = [f"light:{index}" for index in range(100)]
CHECKED_KEYS = [f"checked:{index}" for index in range(200)]


@dataclasses.dataclass
class Observation:
    """Complete once its block has ended."""

    memory_bytes: int
    memory: MemoryWatch
    cluster: ClusterWatch
    light: Pace
    quarantined: int = 0
    flushed: int = 0

    def figures(self, *, planned: bool = False, paused: str | None = None, failure: bool = False) -> list[Figure]:
        """A node that `paused` alone may be fenced. After that or another `failure`, requests may have to wait."""
        slowest = None if paused or failure else SLOWEST_MS
        p99 = PLANNED_P99_MS if planned else None
        vote_changes = None if planned or paused or failure else 0
        over = (self.memory.peak_bytes - self.memory_bytes) / MIB
        return [
            Figure("peak resident memory over --memory, MiB", over, at_most=OVERHEAD_BYTES // MIB),
            Figure(f"{'other ' if paused else ''}nodes fenced", self.cluster.increase(FENCED, but=paused), at_most=0),
            Figure("nodes quarantined", self.quarantined, at_most=0),
            Figure("flushes after an outage", self.flushed, at_most=0),
            Figure("changes of the voters", self.cluster.voter_changes(), at_most=vote_changes),
            Figure("time with under-replicated slices, s", self.cluster.short_seconds(), 1),
            Figure("light client: slowest request, ms", self.light.figures["longest"], at_most=slowest),
            Figure("light client: 99th percentile, ms", self.light.figures["p99"], 1, at_most=p99),
        ]


class Trial:
    def __init__(self, bench: Bench, cluster: Cluster):
        self.cluster = cluster
        self.generator = Generator(bench.programs)
        self.memory_bytes = size_bytes(bench.memory)
        self._checker = Checker(CHECKED_KEYS)

    def cache(self, values: Values = MIXED) -> FullCache:
        return FullCache(self.generator, MEMBERS * self.memory_bytes // (REPLICAS + 1), seed=SEED, values=values)

    def census(self, cache: FullCache) -> Census:
        self.settle()
        return cache.census(self.cluster.clients())

    def start(self, name: str) -> None:
        """Starts a node and waits until it has all its slices."""
        self.cluster.start(name)
        self.cluster.wait_ready([name], PATIENCE_SECONDS)
        self.settle()

    def settle(self) -> None:
        self.cluster.wait_settled(timeout=PATIENCE_SECONDS)

    def pause(self, seconds: float, *names: str) -> None:
        for name in names:
            self.cluster.pause(name)
        time.sleep(seconds)
        for name in names:
            self.cluster.resume(name)

    @contextlib.contextmanager
    def observed(self, *staying: str) -> Iterator[Observation]:
        """Observes the block and the settling after it. The light client uses the `staying` nodes, or all.

        A second, checked load uses all nodes. Raises if that reads a stale or wrong value.
        """
        self.settle()
        clients, mix = self.cluster.clients(), load.Mix(sets=0.3)
        checked = load.Load(clients, CHECKED_KEYS, self._checker, seed=SEED, threads=2, mix=mix, pause=0.01)
        with (
            MemoryWatch(self.cluster.process_ids).running() as memory,
            ClusterWatch(self.cluster).running() as watch,
            checked,
            Pace(self.cluster.clients(*staying), LIGHT_KEYS) as light,
        ):
            light.wait_started()
            checked.progress(20)
            observation = Observation(self.memory_bytes, memory, watch, light)
            yield observation
            self.settle()
        observation.quarantined = len(quarantines(self.cluster))
        observation.flushed = len(outage_flushes(self.cluster))
        if checked.broken:
            raise checked.broken[0]
        load.sweep(self._checker, self.cluster.clients(), CHECKED_KEYS)
        if self._checker.stale or self._checker.foreign:
            found = "".join(f"\n{finding.key}: {finding.text}" for finding in self._checker.violations)
            raise ClusterError(f"{self._checker.stale} stale and {self._checker.foreign} wrong values{found}")


def survival(before: Census, after: Census, every: int = 1) -> Survival:
    """Raises if an item has changed."""
    result = before.survival(after, every)
    if result.changed:
        raise ClusterError(f"{result.changed} items have another size than the one that was written")
    return result


@contextlib.contextmanager
def trial(
    bench: Bench, *, link: Link | None = None, pin: bool = False, arguments: tuple[str, ...] = ()
) -> Iterator[Trial]:
    """A settled cluster: on loopback, or in network namespaces with `link` between the nodes."""
    cluster = _cluster(bench, link, pin, ARGUMENTS + arguments)
    try:
        cluster.start_first(MEMBERS, PATIENCE_SECONDS)
        yield Trial(bench, cluster)
    finally:
        # An orderly stop would first hand over slices that nobody needs.
        for node in cluster.nodes:
            if node.process:
                node.process.kill()
        cluster.close()


def _cluster(bench: Bench, link: Link | None, pin: bool, arguments: tuple[str, ...]) -> Cluster:
    if link is None:
        return Henge(
            bench.henge,
            bench.numbers,
            count=MEMBERS + 1,
            replicas=REPLICAS,
            workers=bench.workers,
            memory=bench.memory,
            arguments=arguments,
            sealed=bench.encrypted,
            pin=pin,
        )
    try:
        return NetworkCluster(
            bench.henge,
            MEMBERS + 1,
            link=link,
            encrypted=bench.encrypted,
            replicas=REPLICAS,
            workers=bench.workers,
            memory=bench.memory,
            arguments=arguments,
        )
    except NamespacesRefused as refused:
        raise Skipped(f"this machine cannot run it: {refused}") from None
