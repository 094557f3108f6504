"""What happened in a chaos run, its summary and its verdict."""

from __future__ import annotations

import dataclasses
import math

from . import chaos_aside
from .chaos_checker import RECENT_SECONDS
from .chaos_series import Fault
from .memory_watch import MIB, OVERHEAD_BYTES

PASSED, FAILED, INCOMPLETE = 0, 1, 2
# With a disk tier, a run in which fewer of the hits came from the disk has tested too little.
DISK_HIT_SHARE_MIN = 0.05


@dataclasses.dataclass(frozen=True)
class Sample:
    """The counts since the start of the run, and the state at one moment."""

    seconds: float = 0.0
    reads: int = 0
    hits: int = 0
    writes: int = 0
    stale: int = 0
    wrong: int = 0
    lost: int = 0
    evicted: int = 0
    errors: int = 0
    false_misses: int = 0
    # The errors and misses of clients behind a partition, which the two counts above leave out.
    cut_off: int = 0
    # Of the operations that ended since the sample before.
    longest_seconds: float = 0.0
    # Of the largest server process.
    resident_bytes: int = 0

    @property
    def failed(self) -> int:
        return self.errors + self.false_misses + self.cut_off


@dataclasses.dataclass(frozen=True)
class Limits:
    """How many of each a run of Henge may have in a million checked reads and writes."""

    lost: float = 0
    false_misses: float = 20
    errors: float = 20

    def exceeded(self, total: Sample) -> list[str]:
        millions = (total.reads + total.writes) / 1e6
        return [
            f"{count:,} {name} (at most {math.ceil(limit * millions):,})"
            for name, count, limit in (
                ("lost items", total.lost, self.lost),
                ("false misses", total.false_misses, self.false_misses),
                ("errors and timeouts", total.errors, self.errors),
            )
            if count > math.ceil(limit * millions)
        ]


@dataclasses.dataclass(frozen=True)
class Event:
    fault: Fault
    # Seconds since the start of the run. `ended` includes the recovery.
    began: float
    ended: float


@dataclasses.dataclass(frozen=True)
class DiskUse:
    """What the nodes have counted since the start of the run, all together."""

    size_bytes: int
    hits: int
    written_bytes: int
    # The fill leaves the disks full, so a region must be cleaned before it is written again.
    cleaned_regions: int
    unreadable_items: int

    def summary(self) -> list[tuple[str, str]]:
        wraps = self.written_bytes / self.size_bytes
        return [
            ("disk hits", f"{self.hits:,}"),
            ("disk writes", f"{self.written_bytes // MIB:,} MiB, {wraps:.1f} times the size of three disks"),
            ("regions cleaned", f"{self.cleaned_regions:,}"),
            ("unreadable", f"{self.unreadable_items:,}"),
        ]


@dataclasses.dataclass(frozen=True)
class GatewayUse:
    near_bytes: int
    saved_bytes: int
    peak_bytes: int
    # The share of the gateways' requests that were local reads; None without those.
    local_share: float | None = None

    def summary(self) -> list[tuple[str, str]]:
        return [
            *([] if self.local_share is None else [("local reads", f"{self.local_share:.0%} of the requests")]),
            ("near caches", f"{self.saved_bytes // MIB:,} MiB saved"),
            ("gateway memory", f"{self.peak_bytes // MIB:,} MiB; --near-memory is {self.near_bytes // MIB:,} MiB"),
        ]


@dataclasses.dataclass
class Record:
    seed: int
    is_henge: bool
    limits: Limits = dataclasses.field(default_factory=Limits)
    title: str = ""
    memory_bytes: int = 0
    peak_bytes: int = 0
    samples: list[Sample] = dataclasses.field(default_factory=lambda: [Sample()])
    events: list[Event] = dataclasses.field(default_factory=list)
    counters: dict[str, int] = dataclasses.field(default_factory=dict)
    disk: DiskUse | None = None
    gateways: GatewayUse | None = None
    # The first stale and wrong values.
    violations: list[str] = dataclasses.field(default_factory=list)
    # The first lost items.
    losses: list[str] = dataclasses.field(default_factory=list)
    # Why the run ended early.
    problem: str | None = None

    def verdict(self) -> tuple[int, str]:
        """The exit code and its reason. The proxy makes no promise about stale values, so they do not fail its run."""
        total = self.samples[-1]
        if self.is_henge and (total.stale or total.wrong):
            return FAILED, "FAILED: stale values or wrong results were returned"
        if self.disk and self.peak_bytes > self.memory_bytes + OVERHEAD_BYTES:
            return FAILED, f"FAILED: a node used more than --memory plus {OVERHEAD_BYTES // MIB} MiB"
        if self.gateways and self.gateways.peak_bytes > self.gateways.near_bytes + OVERHEAD_BYTES:
            return FAILED, f"FAILED: a gateway used more than --near-memory plus {OVERHEAD_BYTES // MIB} MiB"
        if self.problem is not None:
            return INCOMPLETE, f"INCOMPLETE: {self.problem}"
        if self.is_henge and (exceeded := self.limits.exceeded(total)):
            return FAILED, f"FAILED: {', '.join(exceeded)}"
        if 0 in (self.counters.get(chaos_aside.HITS), self.counters.get(chaos_aside.RACES)):
            return INCOMPLETE, "INCOMPLETE: with cache-aside, no row was read or no update met a refill"
        if not total.hits:
            return INCOMPLETE, "INCOMPLETE: no read returned a value, so nothing was checked"
        if self.gateways and self.gateways.local_share is not None and self.gateways.local_share < 1 / 3:
            return INCOMPLETE, "INCOMPLETE: less than a third of the requests were local reads"
        if self.gateways and not self.gateways.saved_bytes:
            return INCOMPLETE, "INCOMPLETE: no value came from a near cache"
        if self.disk and self.disk.hits < DISK_HIT_SHARE_MIN * total.hits:
            return INCOMPLETE, f"INCOMPLETE: less than {DISK_HIT_SHARE_MIN:.0%} of the hits came from the disk"
        if self.disk and not self.disk.cleaned_regions:
            return INCOMPLETE, "INCOMPLETE: no disk has wrapped; use more --minutes or less --memory"
        return PASSED, "finished with stale or wrong values" if total.stale or total.wrong else "passed: no stale value"

    def summary(self) -> list[tuple[str, str]]:
        total = self.samples[-1]
        peak, memory = self.peak_bytes // MIB, self.memory_bytes // MIB
        return [
            ("seed", str(self.seed)),
            ("against", self.title),
            ("faults", f"{len(self.events):,} in {total.seconds:,.0f} s, one at a time"),
            ("checked", f"{total.reads:,} reads ({total.hits:,} hits), {total.writes:,} writes and deletes"),
            ("stale", f"{total.stale:,}"),
            ("wrong", f"{total.wrong:,}"),
            ("lost", f"{total.lost:,} (missing within {RECENT_SECONDS:g} s of a hit on the same value)"),
            ("evicted", f"{total.evicted:,} (missing without such a hit, or explained by 'henge key')"),
            ("false misses", f"{total.false_misses:,} (the value was returned again later)"),
            ("errors", f"{total.errors:,} (error replies and timeouts)"),
            ("cut off", f"{total.cut_off:,} (misses and errors behind a partition)"),
            ("longest wait", f"{max(sample.longest_seconds for sample in self.samples) * 1e3:,.0f} ms"),
            ("peak memory", f"{peak:,} MiB in one process; --memory is {memory:,} MiB"),
            *((name, f"{count:,}") for name, count in self.counters.items()),
            *(self.disk.summary() if self.disk else ()),
            *(self.gateways.summary() if self.gateways else ()),
        ]
