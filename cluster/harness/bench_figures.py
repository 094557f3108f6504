"""A measured figure beside its aim. A missed aim is reported and never fails a run."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any


@dataclasses.dataclass(frozen=True)
class Figure:
    name: str
    # None if there was nothing to measure.
    value: float | None
    decimals: int = 0
    at_most: float | None = None
    at_least: float | None = None

    @property
    def is_missed(self) -> bool:
        if self.value is None:
            return self.at_most is not None or self.at_least is not None
        too_high = self.at_most is not None and self.value > self.at_most
        return too_high or (self.at_least is not None and self.value < self.at_least)

    def line(self) -> str:
        value = "-" if self.value is None else f"{self.value:,.{self.decimals}f}"
        aims = (("at most", self.at_most), ("at least", self.at_least))
        aim = ", ".join(f"{words} {bound:,g}" for words, bound in aims if bound is not None)
        return f"  {self.name:58} {value:>10}  {aim:16}{'missed' if self.is_missed else ''}".rstrip()

    def json(self) -> dict[str, Any]:
        bounds = {"at_most": self.at_most, "at_least": self.at_least}
        return {"name": self.name, "value": self.value, **bounds, "missed": self.is_missed}


def shown(say: Callable[[str], None], figures: list[Figure]) -> dict[str, Any]:
    """Prints the figures, and returns them as a part of a case's result."""
    for figure in figures:
        say(figure.line())
    return {"figures": [figure.json() for figure in figures]}
