"""The application hosts of one system in the replay of a crawl. Pages overlap, but their requests do not."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import heapq
import socket
import time
import zlib
from collections.abc import Iterator, Sequence

from .crawl_model import Model, Tokens
from .crawl_trace import READS, Crawl, Page, Request
from .nodes import ClusterError
from .page_client import ANSWER_SECONDS, Place, batches, receive_some


@dataclasses.dataclass(frozen=True)
class PageTime:
    # The page's place in the crawl.
    index: int
    # How long it waited for the cache, with its connects.
    seconds: float


class _Client:
    """Spreads keys by their CRC, and connects to a server when it first needs it."""

    def __init__(self, servers: Sequence[Place]):
        self._servers = servers
        self._connections: dict[Place, socket.socket] = {}

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()

    def server_of(self, key: str) -> Place:
        return self._servers[zlib.crc32(key.encode()) % len(self._servers)]

    def exchange(self, commands: dict[Place, bytes], ending: bytes, count: int = 1) -> tuple[list[bytes], float]:
        """Sends all commands, and returns the replies and the seconds. A reply has `ending` `count` times."""
        new = [server for server in commands if server not in self._connections]
        for server in new:
            connection = socket.socket(socket.AF_UNIX if isinstance(server, str) else socket.AF_INET)
            self._connections[server] = connection
            if connection.family == socket.AF_INET:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.settimeout(ANSWER_SECONDS)
        began, replies = time.perf_counter(), []
        for server, command in commands.items():
            if server in new:
                self._connections[server].connect(server)
            self._connections[server].sendall(command)
        for server, command in commands.items():
            reply = b""
            while not reply.endswith(b"\r\n") or (reply.count(ending) < count and b"ERROR" not in reply):
                reply += receive_some(self._connections[server], command)
            replies.append(reply)
        return replies, time.perf_counter() - began


class Player:
    """`hosts` has the servers that each application host uses. An unexpected reply raises ClusterError."""

    def __init__(self, crawl: Crawl, hosts: Sequence[Sequence[Place]]):
        self._crawl, self._hosts, self._model = crawl, hosts, Model(crawl.counters())
        # The clients with persistent connections, by host and number.
        self._persistent: dict[tuple[int, int], _Client] = {}

    def close(self) -> None:
        for client in self._persistent.values():
            client.close()

    def fill(self) -> None:
        with contextlib.closing(_Client(self._hosts[0])) as client:
            shares = collections.defaultdict(list)
            for request in self._crawl.stored:
                shares[client.server_of(request.keys[0])].append(request)
            for server, share in shares.items():
                for batch in batches(share):
                    commands, checks = zip(*(self._model.write(request, {}) for request in batch), strict=True)
                    (replies,), _ = client.exchange({server: b"".join(commands)}, b"\r\n", len(batch))
                    if replies.count(b"\r\n") != len(batch):
                        raise ClusterError(f"{len(batch)} sets were answered with {replies[-200:]!r}")
                    for check, reply in zip(checks, replies.splitlines(keepends=True), strict=True):
                        check(reply)

    def play(self, starts: Sequence[float]) -> Iterator[PageTime]:
        """Starts each page at its monotonic time, and yields it when it has ended."""
        seconds = [0.0] * len(starts)
        steps = [self._steps(page, seconds, index) for index, page in enumerate(self._crawl.pages)]
        queue = sorted((start, index) for index, start in enumerate(starts))
        while queue:
            due, index = heapq.heappop(queue)
            if (wait := due - time.monotonic()) > 0:
                time.sleep(wait)
            if (gap := next(steps[index], None)) is None:
                yield PageTime(index, seconds[index])
            else:
                heapq.heappush(queue, (time.monotonic() + gap, index))

    def _steps(self, page: Page, seconds: list[float], index: int) -> Iterator[float]:
        """Yields the pause before each request, and adds the request's time to `seconds[index]`."""
        servers, tokens = self._hosts[page.host], Tokens()
        own: dict[int, _Client] = {}
        with contextlib.ExitStack() as stack:
            for request in page.requests:
                yield request.gap_seconds
                if request.connects:
                    own[request.client] = stack.enter_context(contextlib.closing(_Client(servers)))
                client = own.get(request.client) or self._persistent.setdefault(
                    (page.host, request.client), _Client(servers)
                )
                seconds[index] += (self._read if request.verb in READS else self._write)(client, request, tokens)

    def _read(self, client: _Client, request: Request, tokens: Tokens) -> float:
        shares = collections.defaultdict(list)
        for key in request.keys:
            shares[client.server_of(key)].append(key)
        commands = {server: f"{request.verb} {' '.join(keys)}\r\n".encode() for server, keys in shares.items()}
        replies, seconds = client.exchange(commands, b"END\r\n")
        for keys, reply in zip(shares.values(), replies, strict=True):
            self._model.check_read(request.verb, keys, reply, tokens)
        return seconds

    def _write(self, client: _Client, request: Request, tokens: Tokens) -> float:
        command, check = self._model.write(request, tokens)
        (reply,), seconds = client.exchange({client.server_of(request.keys[0]): command}, b"\r\n")
        check(reply)
        return seconds
