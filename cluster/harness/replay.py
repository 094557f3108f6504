"""Replays a trace against servers, and counts the misses of its second half. Reads transfer no values."""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import socket
import time
from collections.abc import Sequence

from .nodes import ClusterError
from .traces import Trace
from .value_corpus import Corpus

# Turns the replies `HD t-1` and `EN` into one byte each, which is 1 for a miss.
_MARKS = bytes.maketrans(b"HE", b"\0\1"), b"DNt -0123456789\r\n"
# memcached may refuse a value whose slab class has no page. The key's next read then misses.
_REFUSAL = b"SERVER_ERROR out of memory storing object\r\n"


@dataclasses.dataclass(frozen=True)
class Result:
    miss_ratio: float
    # How far a paced replay fell behind at most. More items expire then.
    late_seconds: float


def replay(trace: Trace, corpus: Corpus, addresses: Sequence[str]) -> Result:
    """Several addresses are a pool, among which the keys are divided."""
    with contextlib.ExitStack() as stack:
        client = _Client(trace, corpus, [stack.enter_context(_connect(address)) for address in addresses])
        began, late, reads, misses = time.monotonic(), 0.0, 0, 0
        for number, batch in enumerate(trace.batches):
            if trace.batch_seconds:
                ahead = began + number * trace.batch_seconds - time.monotonic()
                late = max(late, -ahead)
                time.sleep(max(0, ahead))
            missed = client.exchange((), batch.reads)
            missed += client.exchange([*missed, *batch.writes], batch.lookups)
            if number >= len(trace.batches) // 2:
                reads += len(batch.reads) + len(batch.lookups)
                misses += len(missed)
    return Result(misses / reads, late)


def _connect(address: str) -> socket.socket:
    host, _, port = address.rpartition(":")
    connection = socket.create_connection((host, int(port)), timeout=60)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


@dataclasses.dataclass
class _Client:
    trace: Trace
    corpus: Corpus
    connections: list[socket.socket]

    def exchange(self, writes: Sequence[int], reads: Sequence[int]) -> list[int]:
        """Sends the writes and then the reads. Returns the keys that missed."""
        parts = list(zip(self.connections, self._divide(writes), self._divide(reads), strict=True))
        for connection, written, read in parts:
            gets = b"mg k%019d t\r\n" * len(read) % tuple(read)
            connection.sendall(b"".join([*map(self._set, written), gets, b"mn\r\n"]))
        return [key for connection, _, read in parts for key in self._missed(connection, read)]

    def _divide(self, keys: Sequence[int]) -> list[Sequence[int]]:
        count = len(self.connections)
        return [keys] if count == 1 else [[key for key in keys if key % count == part] for part in range(count)]

    def _set(self, key: int) -> bytes:
        size, ttl = self.trace.sizes[key], self.trace.ttls[key % len(self.trace.ttls)]
        return b"ms k%019d %d T%d q\r\n%s\r\n" % (key, size, ttl, self.corpus.value(key, size))

    @staticmethod
    def _missed(connection: socket.socket, keys: Sequence[int]) -> list[int]:
        replies = b""
        while not replies.endswith(b"MN\r\n"):
            if not (part := connection.recv(65_536)):
                raise ClusterError("a server closed the connection during a replay")
            replies += part
        marks = replies.removesuffix(b"MN\r\n").replace(_REFUSAL, b"").translate(*_MARKS)
        if len(marks) != len(keys):
            others = {line for line in replies.splitlines() if line[:2] not in (b"HD", b"EN", b"MN")}
            raise ClusterError(f"unexpected replies during a replay: {others}")
        return list(itertools.compress(keys, marks))
