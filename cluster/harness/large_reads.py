"""Multi-gets of large values, whose replies the clients read only when they are told to."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import itertools
import socket
from collections.abc import Callable, Iterator

from . import load, workload
from .checker import Checker
from .nodes import Cluster, ClusterError, placement

# A connection that delivers nothing for this long has failed.
SILENCE_SECONDS = 60.0
CANDIDATE_KEYS = 1000


@dataclasses.dataclass(frozen=True)
class Gets:
    """So many clients each send one get of so many keys."""

    clients: int
    keys: int
    value_bytes: int

    def __str__(self) -> str:
        return f"{self.clients} x {self.keys:,} values of {self.value_bytes // 1000:,} KB"


# Grafana Loki fetches chunks in batches of 256. The nodes need `--max-item-size 2M`.
LOKI = Gets(4, 256, 1_500_000)
ONE_UNREAD = Gets(1, 2000, 500_000)
MANY_UNREAD = Gets(100, 20, 500_000)


@dataclasses.dataclass
class Delivery:
    asked: int = 0
    delivered: int = 0
    # Stale or damaged values, and values that were not asked for.
    wrong: int = 0
    # Values that were still to come when their connection ended.
    cut_off: int = 0
    # Why replies ended early.
    errors: list[str] = dataclasses.field(default_factory=list)


def numbered_keys(count: int) -> list[str]:
    return [f"large:{index}" for index in range(count)]


def balanced_keys(cluster: Cluster, count: int) -> list[str]:
    """About `count` keys, equally many for each running node as their primary. The cluster must be settled.

    A forwarded value costs much more than a local one, so the share of local keys must not be left to chance.
    """
    names = list(cluster.clients())
    missing = dict.fromkeys(names, max(1, count // len(names)))
    keys = []
    for key in numbered_keys(CANDIDATE_KEYS):
        primary = placement(cluster.node(names[0]), key)["holder"]
        if missing.get(primary):
            missing[primary] -= 1
            keys.append(key)
        if not any(missing.values()):
            return keys
    raise ClusterError(f"some nodes are the primary of too few of {CANDIDATE_KEYS} keys; missing: {missing}")


class LargeReads:
    """Stores up to 50 values, which take at most a quarter of `memory_bytes`. The gets repeat their keys."""

    def __init__(
        self,
        gets: Gets,
        address: tuple[str, int],
        memory_bytes: int,
        choose_keys: Callable[[int], list[str]] = numbered_keys,
    ):
        self._gets, self._address = gets, address
        keys = choose_keys(max(1, min(50, memory_bytes // 4 // gets.value_bytes)))
        self._requests = [
            [key.encode() for key in itertools.islice(itertools.cycle(keys), client, client + gets.keys)]
            for client in range(gets.clients)
        ]
        self._connections: list[socket.socket] = []
        self._values: dict[bytes, bytes] = {}
        checker = Checker(keys)
        with contextlib.closing(load.Session({"server": address}, "pymemcache")) as session:
            for key in keys:
                # The first value is there to be replaced, so that a stale read is possible and shows.
                if not all(load.write(checker, session, key, size) for size in (100, gets.value_bytes)):
                    raise ClusterError(f"{key} was not stored: {dict(session.trouble)}")
                self._values[key.encode()] = workload.value(key, checker.before_read(key).number, gets.value_bytes)

    @contextlib.contextmanager
    def sent(self) -> Iterator[None]:
        """Sends the gets. Their connections are open during the block."""
        with contextlib.ExitStack() as stack:
            self._connections = [
                stack.enter_context(socket.create_connection(self._address, SILENCE_SECONDS)) for _ in self._requests
            ]
            for connection, keys in zip(self._connections, self._requests, strict=True):
                connection.sendall(b"get %s\r\n" % b" ".join(keys))
            yield

    def read(self) -> Delivery:
        """Reads all replies at the same time and compares every byte."""
        parts = [Delivery() for _ in self._requests]
        clients = zip(self._connections, self._requests, parts, strict=True)
        load.run_all([functools.partial(self._read_reply, *client) for client in clients])
        return Delivery(
            asked=self._gets.clients * self._gets.keys,
            delivered=sum(part.delivered for part in parts),
            wrong=sum(part.wrong for part in parts),
            cut_off=sum(part.cut_off for part in parts),
            errors=[error for part in parts for error in part.errors],
        )

    def _read_reply(self, connection: socket.socket, keys: list[bytes], delivery: Delivery) -> None:
        # Values come in the order of their keys, so each search goes on where the last one ended.
        awaited = iter(keys)
        try:
            with connection.makefile("rb") as reply:
                while (line := reply.readline(1024)) != b"END\r\n":
                    words = line.split()
                    if not line.endswith(b"\r\n") or len(words) != 4 or words[0] != b"VALUE":
                        raise ConnectionError(f"the reply ended with {line[:100]!r}")
                    data, end = reply.read(int(words[3])), reply.read(2)
                    if len(end) < 2:
                        raise ConnectionError("the connection closed within a value")
                    if words[1] in awaited and data == self._values[words[1]] and end == b"\r\n":
                        delivery.delivered += 1
                    else:
                        delivery.wrong += 1
        except (OSError, ValueError) as problem:
            delivery.cut_off = sum(1 for _ in awaited)
            delivery.errors.append(str(problem))
