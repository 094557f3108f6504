"""Fills a cluster, beyond its memory if wanted, ages it, and finds out which items it still has."""

from __future__ import annotations

import array
import dataclasses
import socket
import time
from collections.abc import Sequence

from .generator import FAILED, Generator, GeneratorError
from .nodes import ClusterError, poll
from .ports import text_of

Addresses = dict[str, tuple[str, int]]

KEY_BYTES = 20
# What the store needs for an item beyond its key and value.
ITEM_OVERHEAD_BYTES = 40
# After aging, every key whose number is a multiple of this is read once more.
RECENT_EVERY = 10
LOOKUPS_PER_BATCH = 1000
# A fill goes in parts. One that fails is repeated for this long.
PART_BYTES, PART_SECONDS = 32 << 20, 120.0
MISSING = -1


@dataclasses.dataclass(frozen=True)
class Values:
    """A distribution of value sizes."""

    # As `henge-load --value-size` takes it.
    sizes: str
    mean_bytes: int

    @staticmethod
    def of(size: int) -> Values:
        return Values(str(size), size)


# Half are below 1 KB, one in a hundred is above 30 KB, and the largest have 200 KB.
MIXED = Values("lognormal:1000:1.5:200000", 3030)


@dataclasses.dataclass(frozen=True)
class Survival:
    """Of the items of one census, how many a later one found."""

    before: int
    kept: int
    # Items that have another size than before, although nobody wrote them.
    changed: int

    @property
    def lost(self) -> int:
        return self.before - self.kept

    @property
    def share(self) -> float:
        return self.kept / self.before if self.before else 0.0


@dataclasses.dataclass(frozen=True)
class Census:
    """The value size of each key by its number, or `MISSING`."""

    sizes: Sequence[int]

    def survival(self, later: Census, every: int = 1) -> Survival:
        before = kept = changed = 0
        for old, new in zip(self.sizes[::every], later.sizes[::every], strict=True):
            if old != MISSING:
                before += 1
                kept += new == old
                changed += new not in (old, MISSING)
        return Survival(before, kept, changed)


class FullCache:
    """The items that `henge-load fill` writes, each once. `capacity_bytes` is the memory for one copy of them all."""

    def __init__(self, generator: Generator, capacity_bytes: int, *, seed: int, values: Values = MIXED):
        self._generator, self._seed, self._values = generator, seed, values
        self._fitting = capacity_bytes // (KEY_BYTES + ITEM_OVERHEAD_BYTES + values.mean_bytes)
        self._written = 0

    def fill(self, addresses: Addresses, share: float) -> None:
        """Writes new items, `share` times as many as fit."""
        end = self._written + max(1, int(self._fitting * share))
        while self._written < end:
            self._fill_part(addresses, min(end - self._written, PART_BYTES // self._values.mean_bytes))

    def _fill_part(self, addresses: Addresses, count: int) -> None:
        arguments = [
            *("--first", self._written, "--keys", count, "--key-size", KEY_BYTES),
            *("--value-size", self._values.sizes, "--size-seed", self._seed),
            # Few bytes are in flight, so that the fill does not overload the cluster.
            *("--connections", 6, "--depth", max(1, min(64, 100_000 // self._values.mean_bytes))),
            "--tolerate-refusals",
        ]

        def filled() -> bool:
            try:
                self._generator.start("fill", map(text_of, addresses.values()), *arguments).result()
            except GeneratorError as problem:
                # On a busy machine a node can lose its lease and close its connections.
                if problem.code == FAILED:
                    raise ConnectionError(str(problem)) from None
                raise
            return True

        poll("filling the cache", time.monotonic() + PART_SECONDS, filled, 0.5)
        self._written += count

    def fill_and_age(self, addresses: Addresses) -> None:
        """Writes 1.5 times what fits, reads all, writes a fifth more, and reads every `RECENT_EVERY`th key often."""
        self.fill(addresses, 1.5)
        self._look_up(addresses, range(self._written), promote=True)
        self.fill(addresses, 0.2)
        for _ in range(3):
            self._look_up(addresses, range(0, self._written, RECENT_EVERY), promote=True)

    def census(self, addresses: Addresses) -> Census:
        """Which keys hit. It does not count as a read, so it changes nothing about what is evicted next."""
        return Census(self._look_up(addresses, range(self._written), promote=False))

    def _look_up(self, addresses: Addresses, numbers: range, *, promote: bool) -> Sequence[int]:
        request = b"mg k%%0%dd s%s\r\n" % (KEY_BYTES - 1, b"" if promote else b" u")
        sizes = array.array("i")

        def resume() -> bool:
            with socket.create_connection(next(iter(addresses.values())), timeout=30) as connection:
                with connection.makefile("rb") as replies:
                    while batch := numbers[len(sizes) : len(sizes) + LOOKUPS_PER_BATCH]:
                        connection.sendall(b"".join(request % number for number in batch))
                        sizes.extend([_size_in(replies.readline()) for _ in batch])
            return True

        poll("looking up all keys", time.monotonic() + 60 + len(numbers) / 10_000, resume)
        return sizes


def _size_in(reply: bytes) -> int:
    if reply == b"EN\r\n":
        return MISSING
    if not reply.endswith(b"\r\n") or reply.startswith(b"SERVER_ERROR"):
        raise ConnectionError(f"mg failed: {reply!r}")
    if not reply.startswith(b"HD s"):
        raise ClusterError(f"unexpected reply to mg: {reply!r}")
    return int(reply[4:])
