"""Sends the requests for one key to random nodes, and records them as a history.

No client library is used, because the history needs every reply as it was, and no retries. The sockets belong to one
asyncio loop, so requests that wait for a paused node delay no others.
"""

from __future__ import annotations

import asyncio
import collections
import dataclasses
import itertools
import math
import random
import re
import socket
from collections.abc import Callable

from .chaos_history import Operation, Outcome
from .clients import ANSWER_SECONDS, CONNECT_SECONDS
from .full_cache import Addresses
from .load import AVOID_SECONDS, RETRY_SECONDS

# How long a client with `noreply` computes between its read and its write.
RENDER_SECONDS = 0.01
_HIT = re.compile(r"VALUE \S+ \d+ \d+ ?(\d*)\r\n(.*)\r\nEND", re.S)
_OUTCOMES = {
    "STORED": Outcome.DONE,
    "DELETED": Outcome.DONE,
    "END": Outcome.MISSING,
    "NOT_FOUND": Outcome.MISSING,
    "NOT_STORED": Outcome.MISSING,
    "EXISTS": Outcome.EXISTS,
}


def parse_reply(command: str, reply: str) -> tuple[Outcome, str | None]:
    """The outcome, and the value that a read or an `incr` returned."""
    if hit := _HIT.fullmatch(reply):
        # memcached may pad a counter with spaces.
        return Outcome.DONE, hit[2].rstrip(" ")
    if command == "incr" and reply.isdecimal():
        return Outcome.DONE, reply
    if command == "add" and reply == "NOT_STORED":
        return Outcome.EXISTS, None
    return _OUTCOMES.get(reply, Outcome.UNKNOWN), None


@dataclasses.dataclass(frozen=True)
class Connection:
    node: str
    socket: socket.socket

    async def send(self, request: str) -> None:
        await asyncio.get_running_loop().sock_sendall(self.socket, f"{request}\r\n".encode())

    async def receive_some(self) -> bytes:
        if not (data := await asyncio.get_running_loop().sock_recv(self.socket, 4096)):
            raise ConnectionResetError
        return data

    async def receive(self) -> str:
        reply = b""
        while not reply.endswith(b"\r\nEND\r\n" if reply.startswith(b"VALUE ") else b"\r\n"):
            reply += await self.receive_some()
        return reply[:-2].decode(errors="backslashreplace")


class Pool:
    """Idle connections. `addresses` may include nodes that are not running."""

    def __init__(self, addresses: Addresses, now: Callable[[], float]):
        self._addresses, self._now = addresses, now
        self._idle: dict[str, list[Connection]] = collections.defaultdict(list)
        self._avoided_until = dict.fromkeys(addresses, -math.inf)

    async def take(self, chance: random.Random, *, is_new: bool = False) -> Connection:
        """A connection to a random node. Waits until one accepts."""
        while True:
            names = [name for name, until in self._avoided_until.items() if until < self._now()]
            if not names:
                await asyncio.sleep(RETRY_SECONDS)
                continue
            name = chance.choice(names)
            if self._idle[name] and not is_new:
                return self._idle[name].pop()
            try:
                return await self._connect(name)
            except OSError:
                self._avoided_until[name] = self._now() + AVOID_SECONDS

    async def _connect(self, name: str) -> Connection:
        opened = socket.socket()
        try:
            opened.setblocking(False)
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            async with asyncio.timeout(CONNECT_SECONDS):
                await asyncio.get_running_loop().sock_connect(opened, self._addresses[name])
        except BaseException:
            opened.close()
            raise
        return Connection(name, opened)

    def give_back(self, connection: Connection) -> None:
        self._idle[connection.node].append(connection)

    def close(self, *names: str) -> None:
        """Closes the idle connections to these nodes, or to all."""
        for name in names or self._addresses:
            while self._idle[name]:
                self._idle[name].pop().socket.close()


class Key:
    def __init__(self, name: str, pool: Pool, chance: random.Random, now: Callable[[], float]):
        self.name, self.chance = name, chance
        # In the order in which the requests ended.
        self.history: list[Operation] = []
        self._pool, self._now = pool, now
        self._numbers = itertools.count()
        # The value and the CAS token of the latest hit.
        self._read: tuple[str, str] | None = None

    async def ask(self, command: str) -> Outcome:
        """A `cas` uses the token of the latest hit. Before the first hit it is a `gets`."""
        connection = await self._pool.take(self.chance)
        outcome = await self._exchange(connection, "gets" if command == "cas" and not self._read else command)
        if outcome is Outcome.UNKNOWN:
            # The node may have ended.
            self._pool.close(connection.node)
        else:
            self._pool.give_back(connection)
        return outcome

    async def send_and_close(self, command: str) -> None:
        """Writes with `noreply` on a connection of its own, as pymemcache does in a web request, often after a read."""
        connection = await self._pool.take(self.chance, is_new=True)
        with connection.socket:
            if self.chance.random() < 0.5:
                if await self._exchange(connection, "gets") is Outcome.UNKNOWN:
                    return
                await asyncio.sleep(RENDER_SECONDS)
            await self._exchange(connection, command, noreply=True)

    async def _exchange(self, connection: Connection, command: str, *, noreply: bool = False) -> Outcome:
        """Closes the connection unless there is a reply. A request that is cancelled is recorded too."""
        number = 0 if command in ("gets", "delete") else next(self._numbers)
        expected, token = self._read if command == "cas" and self._read else (None, "")
        request = self._request(command, number, token, noreply)
        began, value = self._now(), None
        outcome = Outcome.NOREPLY if noreply else Outcome.UNKNOWN
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                await connection.send(request)
                if not noreply:
                    outcome, value = self._parse(command, await connection.receive())
        except OSError:
            pass
        finally:
            if outcome in (Outcome.UNKNOWN, Outcome.NOREPLY):
                connection.socket.close()
            ended = self._now()
            self.history.append(Operation(command, began, ended, outcome, number, expected or value, connection.node))
        return outcome

    def _request(self, command: str, number: int, token: str, noreply: bool) -> str:
        head, tail = f"{command} {self.name}", " noreply" if noreply else ""
        if command in ("gets", "delete"):
            return head + tail
        if command == "incr":
            return f"{head} {10**number}{tail}"
        data = f".{number}" if command == "append" else str(number)
        return f"{head} 0 0 {len(data)} {token}".rstrip() + f"{tail}\r\n{data}"

    def _parse(self, command: str, reply: str) -> tuple[Outcome, str | None]:
        if hit := _HIT.fullmatch(reply):
            self._read = hit[2], hit[1]
        return parse_reply(command, reply)
