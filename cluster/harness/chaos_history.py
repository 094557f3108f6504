"""The requests of a chaos run for one key, with their times and replies.

Each write has a number. A `set`, `add`, `replace` or `cas` stores that number as the value, and an `append` adds a dot
and its number, so a value names the writes that made it. A counter starts at 0, and each `incr` adds a power of ten of
its own, so each digit says how often one increment has counted.
"""

from __future__ import annotations

import dataclasses
import enum

from .checker import AFTERMATH_SECONDS

# Commands that replace the whole value.
STORES = ("set", "add", "replace", "cas")
READS = ("get", "gets")


class Outcome(enum.Enum):
    # A write was executed, or a read returned a value.
    DONE = "done"
    MISSING = "missing"
    # An `add` or a `cas` was refused because of the item that is there.
    EXISTS = "exists"
    # An error, a timeout or a closed connection.
    UNKNOWN = "unknown"
    NOREPLY = "noreply"


@dataclasses.dataclass(frozen=True)
class Operation:
    command: str
    # Seconds since the start of the run: before the request was sent, and after the reply or the close.
    began: float
    ended: float
    outcome: Outcome
    # Of a write. An `incr` adds 10 to the power of it.
    number: int = 0
    # What `gets` or `incr` returned, or the value with which a `cas` got its token.
    value: str | None = None
    node: str = ""

    def __str__(self) -> str:
        name = self.command if self.command in (*READS, "delete") else f"{self.command} {self.number}"
        value = "" if self.value is None else f", {self.value!r}"
        return f"{name} at {self.node} from {self.began:.3f} to {self.ended:.3f} s ({self.outcome.value}{value})"

    @property
    def is_answered(self) -> bool:
        return self.outcome not in (Outcome.UNKNOWN, Outcome.NOREPLY)

    @property
    def is_refused(self) -> bool:
        return self.outcome in (Outcome.MISSING, Outcome.EXISTS)

    @property
    def leaves_no_item(self) -> bool:
        """A read that misses proves nothing: a node may always answer one with a miss."""
        if self.command == "delete":
            return self.is_answered
        return self.outcome is Outcome.MISSING and self.command not in READS

    def precedes(self, later: Operation) -> bool:
        """Whether this one cannot have taken effect after `later`, which must be a write if this one has no reply."""
        return self.ended + (0 if self.is_answered else AFTERMATH_SECONDS) < later.began

    def may_affect(self, other: Operation) -> bool:
        return not self.is_refused and self.began <= other.ended
