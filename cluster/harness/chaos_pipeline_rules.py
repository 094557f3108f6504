"""The rules for a key that one client writes in pipelines. Its history is in the order of sending.

The client starts a pipeline only after all writes of the one before were answered, so that order is binding. A write
without an answer takes effect at its place, or never, or deletes the key.

A `set` or `add` stores its number. Each `append` adds a dot and its number. A counter starts at `COUNTER_STEP` times
that number, and each `incr` adds 1.
"""

from __future__ import annotations

from collections.abc import Iterator

from .chaos_history import READS, Operation, Outcome
from .chaos_history_rules import History

# More than the increments of one key.
COUNTER_STEP = 1_000_000
_CREATIONS, _ADDITIONS = ("set", "add"), ("append", "incr")


def _found_item(each: Operation) -> bool:
    return each.outcome is Outcome.EXISTS or (each.outcome is Outcome.DONE and each.command not in _CREATIONS)


def _ends_value(each: Operation) -> bool:
    return each.leaves_no_item or (each.outcome is Outcome.DONE and each.command in _CREATIONS)


def order_violations(history: History, *, is_counter: bool) -> Iterator[str]:
    """Describes each reply that the requests up to it cannot explain, if each ran once and in order."""
    # The requests from the last one that certainly replaced or removed the item.
    recent: list[Operation] = []
    for each in history:
        recent.append(each)
        creations = [other for other in recent[:-1] if other.command in _CREATIONS and not other.is_refused]
        if _found_item(each) and not creations:
            yield f"an item that was not stored yet, or was removed: {each}"
        elif each.value is not None and (problem := _value_problem(recent, creations, each.value, is_counter)):
            yield f"{problem}: {each}"
        if _ends_value(each):
            recent = [each]


def _value_problem(recent: list[Operation], creations: list[Operation], value: str, is_counter: bool) -> str | None:
    parts = value.split(".")
    if not all(part.isdecimal() for part in parts) or (is_counter and len(parts) > 1):
        return "a value that no write made"
    first, *appended = map(int, parts)
    number, count = divmod(first, COUNTER_STEP) if is_counter else (first, 0)
    creation = next((each for each in creations if each.number == number), None)
    if creation is None:
        return f"a value that is older or newer than {creations[-1]}"
    possible = [each for each in recent[recent.index(creation) :] if each.command in _ADDITIONS]
    required = [each for each in possible if each.is_answered]
    if is_counter:
        is_right = len(required) <= count <= len(possible)
        return None if is_right else f"a count of {count} after {len(required)} of {len(possible)} increments"
    if len(set(appended)) < len(appended):
        return "an append was applied twice"
    expected = [each.number for each in possible if each.is_answered or each.number in appended]
    return None if appended == expected else f"other appends than {expected}"


def _with_proofs(history: History) -> Iterator[tuple[Operation | None, Operation]]:
    """Each request up to the first write without an answer, with the last one before it that proved an item."""
    proof = None
    for each in history:
        if not each.is_answered and each.command not in READS:
            return
        yield proof, each
        if each.leaves_no_item:
            proof = None
        elif each.outcome in (Outcome.DONE, Outcome.EXISTS):
            proof = each


def has_missed_item(history: History) -> bool:
    """Whether the last request was a read that missed an item which should be there."""
    return history[-1].outcome is Outcome.MISSING and any(
        proof and each is history[-1] for proof, each in _with_proofs(history)
    )


def losses(history: History) -> Iterator[tuple[Operation, Operation]]:
    """The last proof of an item, and the write that then found none."""
    for proof, each in _with_proofs(history):
        if proof and each.command not in (*READS, "set") and not _found_item(each):
            yield proof, each


def false_misses(history: History) -> Iterator[tuple[Operation, Operation]]:
    """The last proof of an item, and a read that missed it although a later request found it."""
    missed: list[tuple[Operation, Operation]] = []
    for proof, each in _with_proofs(history):
        if _found_item(each):
            yield from missed
        if each.command not in READS or each.outcome is Outcome.DONE:
            missed = []
        elif proof and each.outcome is Outcome.MISSING:
            missed.append((proof, each))
