"""The rules that the history of one key must obey. Each function describes the results that break one.

They demand only what docs/consistency.md promises. An item may vanish at any time, because it can be evicted, and
because a write without a reply may delete it. Such a write takes effect once or never, and not after a write that began
`AFTERMATH_SECONDS` later. An `incr` without a reply may count at any later time.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence

from .chaos_history import STORES, Operation, Outcome

History = Sequence[Operation]


def item_violations(history: History) -> Iterator[str]:
    winners = [each for each in history if each.command == "cas" and each.outcome is Outcome.DONE]
    for first, second in itertools.combinations(winners, 2):
        if first.value == second.value:
            yield f"two winners of one cas: {first} and {second}"
    for each in history:
        if each.outcome is Outcome.DONE and each.value is not None:
            yield from itertools.islice(_value_violations(history, each, each.value), 1)
        elif each.outcome is Outcome.EXISTS or (each.outcome is Outcome.DONE and each.command not in ("set", "add")):
            yield from _presence_violations(history, each)


def _value_violations(history: History, finder: Operation, value: str) -> Iterator[str]:
    """`finder` is a read that returned the value, or a `cas` that replaced it."""
    writes = {str(each.number): each for each in history if each.command in (*STORES, "append")}
    parts = value.split(".")
    made_by = [writes[part] for part in parts if part in writes and writes[part].may_affect(finder)]
    if [each.command in STORES for each in made_by] != [True] + [False] * (len(parts) - 1):
        yield f"a value that no executed write made: {finder}"
        return
    if len(set(parts)) < len(parts):
        yield f"an append was applied twice: {finder}"
    for newer in history:
        if newer in made_by or not newer.is_answered or not newer.precedes(finder):
            continue
        is_change = newer.leaves_no_item or (newer.outcome is Outcome.DONE and newer.command != "gets")
        if is_change and made_by[0].precedes(newer):
            yield f"a value returned after {newer}: {finder}"


def _presence_violations(history: History, finder: Operation) -> Iterator[str]:
    """`finder` is a write whose reply shows that there was an item."""
    removals = [each for each in history if each.leaves_no_item and each.precedes(finder)]
    creations = [each for each in history if each.command in ("set", "add") and each.may_affect(finder)]
    if all(any(creation.precedes(removal) for removal in removals) for creation in creations):
        yield f"an item returned after {removals[-1]}: {finder}" if removals else f"an item without a write: {finder}"


def counter_violations(history: History) -> Iterator[str]:
    """The counter was set to 0 before the first of its `incr` and `gets`, and is never set again."""
    increments = [each for each in history if each.command == "incr"]
    # The numbers of the increments that each reply includes.
    counted: dict[Operation, set[int]] = {}
    for finder in history:
        if finder.value is None:
            continue
        digits = finder.value[::-1]
        numbers = {number for number, digit in enumerate(digits) if digit != "0"}
        required = [each for each in increments if each.is_answered and (each is finder or each.precedes(finder))]
        if not digits.isdecimal() or numbers - {each.number for each in increments if each.may_affect(finder)}:
            yield f"a count that no executed increments make: {finder}"
        elif max(digits) > "1":
            yield f"incr {digits.index(max(digits))} counted {max(digits)} times: {finder}"
        elif refusal := next((each for each in required if each.leaves_no_item), None):
            yield f"a counter returned after {refusal}: {finder}"
        elif omitted := next((each for each in required if each.number not in numbers), None):
            yield f"a count without the acknowledged {omitted}: {finder}"
        else:
            counted[finder] = numbers
    for (one, ones), (other, others) in itertools.combinations(counted.items(), 2):
        is_repeated = ones == others and one.command == other.command == "incr"
        if is_repeated or not (ones <= others or others <= ones):
            yield f"increments that were not atomic: {one} and {other}"


def counter_loss(history: History) -> tuple[Operation, Operation] | None:
    """The last read that found a counter and the first request that did not, if an `incr` has confirmed the loss.

    There is none after an `incr` that failed, because its client has abandoned it.
    """
    increments = [each.outcome for each in history if each.command == "incr"]
    hits = [each for each in history if each.command == "gets" and each.outcome is Outcome.DONE]
    if not hits or Outcome.MISSING not in increments or Outcome.UNKNOWN in increments:
        return None
    last = max(hits, key=lambda each: each.began)
    misses = [each for each in history if each.outcome is Outcome.MISSING and each.ended >= last.began]
    return (last, min(misses, key=lambda each: each.ended)) if misses else None
