"""The faults of a chaos run. The seed alone determines them, whatever they are run against."""

from __future__ import annotations

import dataclasses
import enum
import random
from collections.abc import Iterator, Sequence

# The last one is not a member at the start.
NODES = ("n1", "n2", "n3", "n4")
FIRST_MEMBERS = NODES[:-1]
QUIET_SECONDS = (1.0, 4.0)


class Kind(enum.Enum):
    KILL = "kill"
    PAUSE = "pause"
    PARTITION = "partition"
    FLOOD = "flood"
    RESTART = "restart"
    HOT_RESTART = "hot-restart"
    JOIN = "join"
    DRAIN = "drain"


# The shortest and longest duration. The other kinds take as long as they need.
SECONDS = {Kind.KILL: (0.1, 4.0), Kind.PAUSE: (0.2, 3.0), Kind.PARTITION: (0.5, 8.0), Kind.FLOOD: (1.0, 4.0)}


@dataclasses.dataclass(frozen=True)
class Fault:
    kind: Kind
    # Empty for a flood, which goes to all members.
    node: str
    seconds: float
    # The time without a fault before this one.
    quiet_seconds: float

    def __str__(self) -> str:
        duration = f"for {self.seconds:.1f} s" if self.seconds else ""
        return " ".join(word for word in (self.kind.value, self.node, duration) if word)


def series(seed: int, kinds: Sequence[Kind] = tuple(Kind)) -> Iterator[Fault]:
    """Endless rounds. Each has every kind once, in random order, but joins and drains alternate."""
    chance = random.Random(f"{seed} series")
    members = set(FIRST_MEMBERS)
    while True:
        for kind in chance.sample(kinds, len(kinds)):
            if kind in (Kind.JOIN, Kind.DRAIN):
                kind = Kind.JOIN if len(members) < len(NODES) else Kind.DRAIN
            node = chance.choice([name for name in NODES if (name in members) != (kind is Kind.JOIN)])
            if kind in (Kind.JOIN, Kind.DRAIN):
                members ^= {node}
            seconds = round(chance.uniform(*SECONDS[kind]), 1) if kind in SECONDS else 0.0
            yield Fault(kind, "" if kind is Kind.FLOOD else node, seconds, round(chance.uniform(*QUIET_SECONDS), 1))
