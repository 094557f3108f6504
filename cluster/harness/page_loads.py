"""The loads of the page benchmark: the keys that exist beforehand, and the requests of each page."""

from __future__ import annotations

import dataclasses
import pathlib
from collections.abc import Callable, Iterable

DATA = pathlib.Path(__file__).resolve().parents[1] / "data"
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


@dataclasses.dataclass(frozen=True)
class Delete:
    key: str


Request = Get | Set | Delete


@dataclasses.dataclass(frozen=True)
class Load:
    # The size of each value that exists before the first page.
    stored: dict[str, int]
    # The keys that earlier pages would have read often. They include keys that miss.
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


def _hot(pages: int, length: int) -> Load:
    recurring = keys("hot", length)
    return Load(_sized(recurring), recurring, [gets(recurring)] * pages)


def _cold(pages: int, length: int) -> Load:
    unread = [keys(f"cold:{page}", length) for page in range(pages)]
    return Load(_sized(*unread), [], [gets(own) for own in unread])


def _half(pages: int, length: int) -> Load:
    recurring = keys("half", length // 2)
    unread = [keys(f"half:{page}", length // 2) for page in range(pages)]
    mixed = [gets(name for pair in zip(recurring, own, strict=True) for name in pair) for own in unread]
    return Load(_sized(recurring, *unread), recurring, mixed)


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


def recorded(name: str, text: str, pages: int) -> Load:
    """Repeats a page in the format that cluster/data/ORIGIN.md describes. Raises ValueError for any other line."""
    stored: dict[str, int] = {}
    familiar: list[str] = []
    page: list[Request] = []
    for line in filter(str.strip, text.splitlines()):
        verb, *words = line.split()
        items = [(f"{name}:{key}", size) for key, _, size in (word.partition("=") for word in words)]
        match verb, items:
            case "get", [_, *_]:
                page.append(Get(tuple(key for key, _ in items)))
                for key, size in items:
                    if key not in familiar:
                        familiar.append(key)
                        if size:
                            stored[key] = int(size)
            case "set", [(key, size)] if size:
                page.append(Set(key, int(size)))
            case "delete", [(key, "")]:
                page.append(Delete(key))
            case _:
                raise ValueError(f"the page {name} has a line that is no get, set or delete: {line!r}")
    return Load(stored, familiar, [page] * pages)


def _from_file(name: str) -> Callable[[int, int], Load]:
    return lambda pages, _: recorded(name, (DATA / f"{name}.page").read_text(), pages)


# Each takes the number of pages and the number of gets on a page of `hot`, by which the others are scaled.
LOADS: dict[str, Callable[[int, int], Load]] = {
    "hot": _hot,
    "cold": _cold,
    "half": _half,
    "sets": _sets,
    "session": _session,
    "update": _update,
    "wordpress": _from_file("wordpress"),
    "mediawiki": _from_file("mediawiki"),
}
