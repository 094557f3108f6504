"""The generated loads of the page benchmark: the keys that exist beforehand, and the requests of each page."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable

VALUE_BYTES = 300


@dataclasses.dataclass(frozen=True)
class Get:
    keys: tuple[str, ...]
    is_timed: bool = True


@dataclasses.dataclass(frozen=True)
class Set:
    key: str
    size: int = VALUE_BYTES
    # The other client writes to the nodes directly, also where the application uses a gateway.
    by_other_client: bool = False


Request = Get | Set


@dataclasses.dataclass(frozen=True)
class Load:
    # The size of each value that exists before the first page.
    stored: dict[str, int]
    # The keys that earlier pages would have read often.
    familiar: list[str]
    pages: list[list[Request]]


def keys(name: str, count: int) -> list[str]:
    return [f"{name}:{number}" for number in range(count)]


def gets(names: Iterable[str]) -> list[Request]:
    return [Get((name,)) for name in names]


def overwrites(names: Iterable[str]) -> list[Request]:
    """The application reads each key, another client sets it, and the application reads it again."""
    requests: list[Request] = []
    for name in names:
        read = Get((name,), is_timed=False)
        requests += [read, Set(name, by_other_client=True), read]
    return requests


def _sized(*groups: list[str]) -> dict[str, int]:
    return {name: VALUE_BYTES for group in groups for name in group}


def _cold(pages: int, length: int) -> Load:
    unread = [keys(f"cold:{page}", length) for page in range(pages)]
    return Load(_sized(*unread), [], [gets(own) for own in unread])


def _sets(pages: int, length: int) -> Load:
    page: list[Request] = [Set(name) for name in keys("sets", length // 2)]
    return Load({}, [], [page] * pages)


def _session(pages: int, length: int) -> Load:
    # With a single key, a plain client's time would depend on whether that key happens to be forwarded.
    sessions = keys("session", length // 4)
    page: list[Request] = []
    for name in sessions:
        page += [Get((name,)), Set(name)]
    return Load(_sized(sessions), [], [page] * pages)


def _update(pages: int, length: int) -> Load:
    # A written key is not granted again for a while, so each page has its own.
    held = [keys(f"update:{page}", length // 5) for page in range(pages)]
    stored = _sized(*held)
    return Load(stored, list(stored), [overwrites(own) for own in held])


# Each takes the number of pages and the number of gets on a page of `cold`, by which the others are scaled.
LOADS: dict[str, Callable[[int, int], Load]] = {
    "cold": _cold,
    "sets": _sets,
    "session": _session,
    "update": _update,
}
