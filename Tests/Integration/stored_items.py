"""Writes and reads many items in batches, to compare a store before and after a restart."""

from __future__ import annotations

import itertools
import random
import time
import zlib
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from released import saved_store

BATCH = 500
BATCH_BYTES = 1 << 20
# Each value is another part of these bytes.
_NOISE = random.Random(1).randbytes(2 << 20)


class Item(NamedTuple):
    # The line of the reply, without the time to live: the size, the client flags, the CAS value and the meta flags.
    reply: bytes
    checksum: int
    # The bounds of the expiry time, in Unix seconds; None for never.
    expiry: tuple[float, float] | None

    @property
    def size(self) -> int:
        return int(self.reply.split()[1])

    @property
    def cas(self) -> int:
        return next(int(word[1:]) for word in self.reply.split() if word.startswith(b"c"))

    def matches(self, other: Item) -> bool:
        if self.expiry and other.expiry:
            return self[:2] == other[:2] and self.expiry[0] <= other.expiry[1] and other.expiry[0] <= self.expiry[1]
        return self == other


# By key; None for a miss.
Snapshot = dict[str, Item | None]


def hits(snapshot: Snapshot) -> dict[str, Item]:
    return {key: item for key, item in snapshot.items() if item}


def lost(before: Snapshot, after: Snapshot) -> list[str]:
    return [key for key in hits(before) if not after[key]]


def wrong(before: Snapshot, after: Snapshot) -> list[tuple[str, Item | None, Item]]:
    """The items that have changed, or that have appeared."""
    found = ((key, before[key], item) for key, item in hits(after).items())
    return [(key, old, new) for key, old, new in found if not (old and old.matches(new))]


class BatchClient(saved_store.Client):
    def store(self, items: Iterable[tuple[str, int, str]]) -> list[str]:
        """Takes the key, the size and the flags of `ms` for each item. Returns the keys."""
        keys = []

        def requests() -> Iterator[bytes]:
            for key, size, flags in items:
                keys.append(key)
                start = zlib.crc32(key.encode()) % (len(_NOISE) - size)
                yield b"ms %s %d %s\r\n%s\r\n" % (key.encode(), size, flags.encode(), _NOISE[start : start + size])

        self._expect(requests(), b"HD\r\n")
        return keys

    def store_values(self, items: Iterable[tuple[str, bytes]]) -> None:
        self._expect((b"ms %s %d\r\n%s\r\n" % (key.encode(), len(value), value) for key, value in items), b"HD\r\n")

    def delete(self, keys: Iterable[str]) -> None:
        self._expect((f"md {key}\r\n".encode() for key in keys), b"HD\r\n", b"NF\r\n")

    def read(self, keys: Iterable[str]) -> None:
        self._expect((f"mg {key}\r\n".encode() for key in keys), b"HD\r\n", b"EN\r\n")

    def snapshot(self, keys: Iterable[str]) -> Snapshot:
        """It does not count as a read, so it changes nothing about what is evicted next."""
        found: Snapshot = {}
        remaining = iter(keys)
        while batch := list(itertools.islice(remaining, BATCH)):
            began = time.time()
            self._socket.sendall("".join(f"mg {key} t f c v u\r\n" for key in batch).encode())
            found.update((key, self._item(began)) for key in batch)
        return found

    def _item(self, asked_at: float) -> Item | None:
        line = self._replies.readline()
        if line.startswith(b"EN"):
            return None
        if not line.startswith(b"VA "):
            raise OSError(f"the reply to mg was {line!r}")
        words = line.split()
        seconds = int(words.pop(2).removeprefix(b"t"))
        # The node rounds both its clock and the expiry time to seconds.
        expiry = None if seconds < 0 else (asked_at + seconds - 1, time.time() + seconds + 1)
        return Item(b" ".join(words), zlib.crc32(self._replies.read(int(words[1]) + 2)), expiry)

    def _expect(self, requests: Iterator[bytes], *allowed: bytes) -> None:
        while True:
            batch, size = [], 0
            while len(batch) < BATCH and size < BATCH_BYTES and (request := next(requests, None)):
                batch.append(request)
                size += len(request)
            if not batch:
                return
            self._socket.sendall(b"".join(batch))
            for request in batch:
                if (reply := self._replies.readline()) not in allowed:
                    raise OSError(f"the reply to {request[:40]!r} was {reply!r}")
