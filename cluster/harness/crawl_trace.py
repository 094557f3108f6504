"""Reads the recorded crawls, whose format cluster/data/ORIGIN.md describes."""

from __future__ import annotations

import dataclasses
import lzma
import pathlib
from collections.abc import Iterable

DATA = pathlib.Path(__file__).resolve().parents[1] / "data"
READS, WRITES = ("get", "gets"), ("set", "add", "cas", "delete", "incr")
GAP_UNIT_SECONDS = 10e-6


@dataclasses.dataclass
class Request:
    verb: str
    # Only a read has more than one.
    keys: list[str]
    size: int = 0
    ttl: int = 0
    # The application's own work before the request.
    gap_seconds: float = 0.0
    # Which of the application's client objects sends it, and whether that object is new and has to connect.
    client: int = 0
    connects: bool = False


@dataclasses.dataclass
class Page:
    start_seconds: float
    # 0 or 1.
    host: int
    requests: list[Request] = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Crawl:
    # Sets of the items that exist at the start.
    stored: list[Request]
    pages: list[Page]

    def counters(self) -> set[str]:
        return {request.keys[0] for page in self.pages for request in page.requests if request.verb == "incr"}


def parse(lines: Iterable[str], seconds: float) -> Crawl:
    """The pages that start within `seconds`. Raises ValueError for a line that cannot be replayed."""
    crawl = Crawl([], [])
    for line in lines:
        match line.split():
            case ["#", *_]:
                pass
            case ["have", key, size, ttl]:
                crawl.stored.append(Request("set", [key], int(size), int(ttl)))
            case ["page", _, milliseconds, host, _]:
                if int(milliseconds) / 1000 >= seconds:
                    break
                crawl.pages.append(Page(int(milliseconds) / 1000, int(host) - 1))
            case [verb, key, size, _, ttl, gap, client, state, "alone"] if verb in READS + WRITES and crawl.pages:
                request = Request(
                    verb, [key], int(size), int(ttl), int(gap) * GAP_UNIT_SECONDS, int(client), state == "new"
                )
                crawl.pages[-1].requests.append(request)
            case ["+", key, _, _] if crawl.pages and crawl.pages[-1].requests:
                crawl.pages[-1].requests[-1].keys.append(key)
            case _:
                raise ValueError(f"the crawl has a line that cannot be replayed: {line.strip()!r}")
    return crawl


def load(application: str, seconds: float) -> Crawl:
    with lzma.open(DATA / f"{application}.trace.xz", "rt") as lines:
        return parse(lines, seconds)
