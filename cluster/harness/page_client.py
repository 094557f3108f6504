"""The application of the page benchmark. It times sequential requests and compares every reply with the expected bytes.

It uses plain sockets, because a client library's own time would be a large part of a local read.
"""

from __future__ import annotations

import collections
import contextlib
import hashlib
import itertools
import socket
import time
import zlib
from collections.abc import Iterable, Sequence
from typing import TypeVar

from .nodes import ClusterError
from .page_loads import Get, Request, Set

Address = tuple[str, int]
# A string is the path of a unix socket.
Place = Address | str
T = TypeVar("T")

ANSWER_SECONDS = 10.0
BATCH_KEYS = 50


def value_of(key: str, version: int, size: int) -> bytes:
    """The first letter advances with the version, so that even a value of one byte differs from the previous one."""
    first = ord("a") + (zlib.crc32(key.encode()) + version) % 26
    return (bytes([first]) + hashlib.shake_128(f"{key} {version}".encode()).hexdigest(size // 2).encode())[:size]


def batches(items: Iterable[T]) -> Iterable[list[T]]:
    rest = iter(items)
    while batch := list(itertools.islice(rest, BATCH_KEYS)):
        yield batch


def receive_some(connection: socket.socket, command: bytes) -> bytes:
    try:
        piece = connection.recv(65_536)
    except OSError as problem:
        raise ClusterError(f"no complete reply to {command[:80]!r}: {problem}") from None
    if not piece:
        raise ClusterError(f"the connection closed after {command[:80]!r}")
    return piece


def mismatch(command: bytes, expected: bytes, reply: bytes) -> str:
    """Shows both replies around their first difference."""
    pairs = enumerate(zip(expected, reply, strict=False))
    first = next((index for index, (wanted, found) in pairs if wanted != found), min(len(expected), len(reply)))
    shown = slice(max(0, first - 60), first + 60)
    return (
        f"a stale, wrong or missing reply to {command[:80]!r}: expected {expected[shown]!r}, received {reply[shown]!r}"
    )


class PageClient:
    """Two clients that spread keys by their CRC: the application uses `servers`, and the other client `others`.

    Nobody else may write keys with this `prefix`. Any unexpected reply raises ClusterError.
    """

    def __init__(self, name: str, prefix: str, servers: Sequence[Address], others: Sequence[Address]):
        self._name, self._prefix = name, prefix
        self._values: dict[str, bytes] = {}
        self._versions: collections.Counter[str] = collections.Counter()
        self.keys_read = 0
        with contextlib.ExitStack() as stack:
            self._own, self._other = (
                [stack.enter_context(socket.create_connection(address, ANSWER_SECONDS)) for address in addresses]
                for addresses in (servers, others)
            )
            for connection in self._own + self._other:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._connections = stack.pop_all()

    def close(self) -> None:
        self._connections.close()

    def fill(self, sizes: dict[str, int]) -> None:
        """The other client stores values of these sizes, in pipelined batches."""
        for batch in batches(sizes):
            parts = self._spread(self._other, batch).items()
            self._exchange(
                [
                    (connection, b"".join(self._store(key, sizes[key]) for key in keys), b"STORED\r\n" * len(keys))
                    for connection, keys in parts
                ]
            )

    def read(self, keys: Iterable[str]) -> None:
        for batch in batches(keys):
            self._get(batch)

    def run(self, page: Iterable[Request]) -> list[float]:
        """Sends one request after another, and returns the seconds of those that are timed."""
        times = []
        for request in page:
            match request:
                case Get(keys, is_timed):
                    seconds = self._get(keys)
                    if is_timed:
                        times.append(seconds)
                case Set(key, size, by_other_client):
                    connection = self._route(self._other if by_other_client else self._own, key)
                    times.append(self._exchange([(connection, self._store(key, size), b"STORED\r\n")]))
        return times

    def _full(self, key: str) -> bytes:
        return f"{self._prefix}:{key}".encode()

    def _route(self, connections: list[socket.socket], key: str) -> socket.socket:
        return connections[zlib.crc32(self._full(key)) % len(connections)]

    def _spread(self, connections: list[socket.socket], keys: Iterable[str]) -> dict[socket.socket, list[str]]:
        parts = collections.defaultdict(list)
        for key in keys:
            parts[self._route(connections, key)].append(key)
        return parts

    def _store(self, key: str, size: int) -> bytes:
        """Expects the key's next version from now on, and returns the command that sets it."""
        self._versions[key] += 1
        value = self._values[key] = value_of(f"{self._prefix}:{key}", self._versions[key], size)
        return b"set %s 0 0 %d\r\n%s\r\n" % (self._full(key), size, value)

    def _get(self, keys: Sequence[str]) -> float:
        self.keys_read += len(keys)
        parts = []
        for connection, own in self._spread(self._own, keys).items():
            hits = ((self._full(key), self._values[key]) for key in own if key in self._values)
            reply = b"".join(b"VALUE %s 0 %d\r\n%s\r\n" % (key, len(value), value) for key, value in hits)
            parts.append((connection, b"get %s\r\n" % b" ".join(map(self._full, own)), reply + b"END\r\n"))
        return self._exchange(parts)

    def _exchange(self, parts: list[tuple[socket.socket, bytes, bytes]]) -> float:
        """Sends the commands to all their servers before it awaits the expected replies. Returns the seconds."""
        began = time.perf_counter()
        for connection, command, _ in parts:
            connection.sendall(command)
        for connection, command, expected in parts:
            reply = b""
            while reply != expected:
                try:
                    reply += receive_some(connection, command)
                    if not expected.startswith(reply):
                        raise ClusterError(mismatch(command, expected, reply))
                except ClusterError as problem:
                    raise ClusterError(f"{self._name}: {problem}") from None
        return time.perf_counter() - began
