"""Checks reads from a cache that evicts all the time, and tells lost items from evicted ones.

Stale and wrong values are judged as `Checker` does. The first miss of an acknowledged value counts as:

- *lost*, if a read returned that same value within the last `RECENT_SECONDS`, and the cache does not explain the
  miss as an eviction. Few such items are evicted, so asking costs little;
- *evicted* otherwise. A lost item that nobody had read lately is counted here too.

It counts as a *false miss* instead if a later read returns the value after all. A miss behind a partition counts as
*cut off*, and the next read decides. A miss does not count at all while a write of the key has an unknown outcome.
"""

from __future__ import annotations

import collections
import dataclasses
import enum
import threading
import time
from collections.abc import Callable

from .checker import Checker, Known, Verdict

RECENT_SECONDS = 10.0
LOSSES_DESCRIBED_MAX = 100


class Miss(enum.Enum):
    LOST = "lost"
    EVICTED = "evicted"
    FALSE = "false"
    CUT_OFF = "cut off"


@dataclasses.dataclass(frozen=True)
class _Read(Known):
    began: float = 0.0
    cut_off: str | None = None


@dataclasses.dataclass
class _History:
    """What reads have found of one acknowledged value."""

    number: int
    last_hit: float = float("-inf")
    miss: Miss | None = None
    missed_at: float = 0.0
    description: str = ""


class EvictionChecker(Checker):
    def __init__(
        self,
        keys: list[str],
        clock: Callable[[], float] = time.monotonic,
        was_evicted: Callable[[str], bool] = lambda _: False,
    ):
        super().__init__(keys)
        self._was_evicted = was_evicted
        self.reads = self.hits = self.acknowledgements = 0
        self.misses: collections.Counter[Miss] = collections.Counter()
        # The node that is cut off from the others, until it has recovered.
        self.cut_off: str | None = None
        self._clock = clock
        self._histories = {key: _History(0) for key in keys}
        self._counting = threading.Lock()
        self._losses: list[_History] = []

    def losses(self) -> list[tuple[float, str]]:
        """The time and a description of each of the first lost items."""
        with self._counting:
            return [(history.missed_at, history.description) for history in self._losses]

    def acknowledged(self, key: str, number: int, started: float, *, deleted: bool = False) -> None:
        super().acknowledged(key, number, started, deleted=deleted)
        with self._counting:
            self.acknowledgements += 1

    def before_read(self, key: str) -> Known:
        known = super().before_read(key)
        return _Read(known.number, known.deleted, known.uncertain, self._clock(), self.cut_off)

    def read(self, key: str, before: Known, data: bytes | None, where: str) -> Verdict:
        assert isinstance(before, _Read), "it must come from before_read"
        verdict = Verdict.MISS if data is None else super().read(key, before, data, where)
        is_certain = not before.deleted and not before.uncertain and self.records[key].issued == before.number
        is_suspect = False
        with self._counting:
            self.reads += 1
            self.hits += verdict is Verdict.HIT
            if not is_certain:
                return verdict
            if self._histories[key].number < before.number:
                self._histories[key] = _History(before.number)
            history = self._histories[key]
            if history.number == before.number and verdict is Verdict.HIT:
                self._hit(history, before.began)
            elif history.number == before.number and verdict is Verdict.MISS:
                is_new = history.miss is None
                self._miss(key, history, before, where)
                is_suspect = is_new and history.miss is Miss.LOST
        # Outside the lock, because it waits for a server. A write meanwhile leaves no reason to find.
        if is_suspect and (self._was_evicted(key) or self.records[key].issued != before.number):
            with self._counting:
                self._recount(history, Miss.EVICTED)
        return verdict

    def _recount(self, history: _History, miss: Miss) -> None:
        if history.miss:
            self.misses[history.miss] -= 1
            self.misses[miss] += 1
            history.miss = None if miss is Miss.FALSE else miss
            self._losses = [loss for loss in self._losses if loss is not history]

    def _hit(self, history: _History, began: float) -> None:
        history.last_hit = began
        if began > history.missed_at:
            self._recount(history, Miss.FALSE)

    def _miss(self, key: str, history: _History, before: _Read, where: str) -> None:
        if history.miss:
            return
        if where.partition(" ")[0] in (before.cut_off, self.cut_off):
            self.misses[Miss.CUT_OFF] += 1
            return
        began, now = before.began, self._clock()
        history.miss = Miss.LOST if now - history.last_hit <= RECENT_SECONDS else Miss.EVICTED
        history.missed_at = now
        self.misses[history.miss] += 1
        if history.miss is Miss.LOST and len(self._losses) < LOSSES_DESCRIBED_MAX:
            history.description = (
                f"{key} at {where}; the read took {(now - began) * 1e3:,.0f} ms "
                f"and began {began - history.last_hit:.2f} s after the last hit"
            )
            self._losses.append(history)
