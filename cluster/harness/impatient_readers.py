"""Readers that ask for 100 keys at a time, as Grafana Mimir does, while a node fails."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import socket
import time
from collections.abc import Iterator, Sequence

from .nodes import ClusterError, poll
from .periodic import periodically

KEYS = 100
READERS_PER_ADDRESS = 5
PAUSE_SECONDS = 0.02


@dataclasses.dataclass
class Reads:
    # Of each multi-get.
    seconds: list[float] = dataclasses.field(default_factory=list)
    misses: int = 0
    # The number of answered multi-gets of each reader.
    by_reader: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)

    def wait_for(self, more: int) -> None:
        wanted = len(self.seconds) + more
        poll(f"{more} more reads", time.monotonic() + 60, lambda: len(self.seconds) >= wanted)

    def wait_for_each(self, more: int) -> None:
        """Unlike `wait_for`, this does not return while one reader is blocked."""
        wanted = {reader: count + more for reader, count in self.by_reader.items()}
        poll(
            f"{more} more reads of each reader",
            time.monotonic() + 60,
            lambda: all(self.by_reader[reader] >= count for reader, count in wanted.items()),
        )


class _Reader:
    def __init__(self, connection: socket.socket, prefix: str, reads: Reads):
        self._connection, self._prefix, self._reads = connection, prefix, reads
        reads.by_reader[prefix] = 0
        keys = [f"{prefix}:{index}" for index in range(KEYS)]
        self._request = f"get {' '.join(keys)}\r\n".encode()
        for key in keys:
            if (reply := self._ask(f"set {key} 0 0 1\r\nx\r\n".encode(), b"\r\n")) != b"STORED\r\n":
                raise ClusterError(f"a set was answered with {reply!r}")

    def read(self) -> None:
        began = time.monotonic()
        reply = self._ask(self._request, b"END\r\n")
        self._reads.seconds.append(time.monotonic() - began)
        self._reads.misses += KEYS - reply.count(b"VALUE")
        self._reads.by_reader[self._prefix] += 1

    def _ask(self, request: bytes, end: bytes) -> bytes:
        self._connection.sendall(request)
        reply = b""
        while not reply.endswith(end):
            if not (part := self._connection.recv(65_536)):
                raise ClusterError("a reader's connection was closed")
            reply += part
        return reply


@contextlib.contextmanager
def reading(addresses: Sequence[tuple[str, int]]) -> Iterator[Reads]:
    reads = Reads()
    with contextlib.ExitStack() as stack:
        readers = [
            _Reader(stack.enter_context(socket.create_connection(address, 10)), f"chunk:{number}", reads)
            for number, address in enumerate([*addresses] * READERS_PER_ADDRESS)
        ]
        for reader in readers:
            stack.enter_context(periodically(PAUSE_SECONDS, reader.read))
        reads.wait_for(10 * len(readers))
        yield reads
