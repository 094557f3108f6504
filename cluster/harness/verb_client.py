"""The client of the verb benchmark. It keeps one exchange in flight on each connection, and checks every reply."""

from __future__ import annotations

import contextlib
import itertools
import re
import socket
from collections.abc import Callable, Sequence

from .nodes import ClusterError
from .page_client import ANSWER_SECONDS, Address, mismatch, receive_some
from .verb_loads import Load
from .verb_table import FLUSH, HEADER, Exchange, Item

# Their replies fit into a socket's buffer.
STORED_AT_ONCE = 1000
_numbers = itertools.count()
_TOKEN = re.compile(rb"HD c(\d+)\r\n")


def _without_tokens(reply: bytearray) -> bytearray:
    start = 0
    while start + HEADER.size <= len(reply):
        *fields, body_bytes, _ = HEADER.unpack_from(reply, start)
        HEADER.pack_into(reply, start, *fields, body_bytes, 0)
        start += HEADER.size + body_bytes
    return reply


class VerbClient:
    """The connections go to the servers in turn, and each has keys of its own. A wrong reply raises ClusterError."""

    def __init__(self, servers: Sequence[Address], *, is_pool: bool = False):
        self._servers, self._flushed_servers = servers, len(servers) if is_pool else 1
        self._connections: dict[tuple[int, bool], socket.socket] = {}
        self._stack = contextlib.ExitStack()

    def close(self) -> None:
        self._stack.close()

    def prepare(self, load: Load) -> Callable[[], None]:
        """Stores the items of a round, and returns a function that plays it."""
        count = self._flushed_servers if load.is_flush else load.connections
        connections = [self._connection(index, load.is_binary) for index in range(count)]
        scripts = [load.script(items) for items in self._store(load, count)]
        return lambda: self._play(connections, scripts, is_binary=load.is_binary)

    def flush(self) -> None:
        connections = [self._connection(index, False) for index in range(self._flushed_servers)]
        self._play(connections, [[FLUSH]] * len(connections), is_binary=False)

    def _connection(self, index: int, is_binary: bool) -> socket.socket:
        if (index, is_binary) not in self._connections:
            connection = socket.create_connection(self._servers[index % len(self._servers)], ANSWER_SECONDS)
            self._connections[index, is_binary] = self._stack.enter_context(connection)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self._connections[index, is_binary]

    def _store(self, load: Load, count: int) -> list[list[Item]]:
        keys = [
            [(b"verb:%d:" % next(_numbers)).ljust(load.key_bytes, b"k") for _ in range(load.keys)] for _ in range(count)
        ]
        if load.stored is None:
            return [[Item(key) for key in own] for own in keys]
        items: list[list[Item]] = [[] for _ in keys]
        for start in range(0, load.keys, STORED_AT_ONCE):
            parts = [(self._connection(index, False), own[start:][:STORED_AT_ONCE]) for index, own in enumerate(keys)]
            for connection, part in parts:
                sets = (b"ms %s %d c\r\n%s\r\n" % (key, len(load.stored), load.stored) for key in part)
                connection.sendall(b"".join(sets))
            for stored, (connection, part) in zip(items, parts, strict=True):
                stored += self._stored_items(connection, part)
        return items

    def _stored_items(self, connection: socket.socket, keys: list[bytes]) -> list[Item]:
        reply = b""
        while reply.count(b"\n") < len(keys):
            reply += receive_some(connection, b"ms")
        if rest := _TOKEN.sub(b"", reply):
            raise ClusterError(f"an item was not stored: {rest[:200]!r}")
        return [Item(key, int(token)) for key, token in zip(keys, _TOKEN.findall(reply), strict=True)]

    def _play(self, connections: list[socket.socket], scripts: list[list[Exchange]], *, is_binary: bool) -> None:
        for step in zip(*scripts, strict=True):
            for connection, exchange in zip(connections, step, strict=True):
                connection.sendall(exchange.request)
            for connection, exchange in zip(connections, step, strict=True):
                _expect(connection, exchange, is_binary)


def _expect(connection: socket.socket, exchange: Exchange, is_binary: bool) -> None:
    reply = bytearray()
    while len(reply) < len(exchange.reply):
        reply += receive_some(connection, exchange.request)
        # An incomplete header may still have a part of its token.
        known = _without_tokens(reply) if is_binary else reply
        if is_binary and len(reply) < len(exchange.reply):
            known = known[: -HEADER.size]
        if not exchange.reply.startswith(known):
            raise ClusterError(mismatch(exchange.request, exchange.reply, bytes(reply)))
