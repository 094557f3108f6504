"""One real node with as few slices as it would have in a large cluster, and the items that it holds before it evicts.

A second node has all other slices, by its weight, and gets no items.
"""

from __future__ import annotations

import itertools
import socket

from .nodes import Cluster, ClusterError, size_bytes
from .slice_keys import KEY_BYTES, SLICE_COUNT, SliceKeys

# The large cluster has one replica.
COPIES = 2
# What a plain item takes beyond its key and value: its header and its slot in the index.
ITEM_OVERHEAD_BYTES = 32
# The first eviction is found to within one part in this many of the memory.
STEPS = 200
BATCH_BYTES = 1 << 19
PATIENCE_SECONDS = 120.0


class NodeShare:
    """Writes items of one size, each once, to the slices of n1."""

    def __init__(self, cluster: Cluster, value_bytes: int):
        self._cluster, self._value_bytes = cluster, value_bytes
        self.memory_bytes = size_bytes(cluster.memory)
        self._written = 0
        keys = SliceKeys(seed=1)
        probes = keys.one_of_each_slice()
        self._ask(b"".join(b"set %s 0 0 0 noreply\r\n\r\n" % key for key in probes))
        listed = {line.split(b" ")[1] for line in self._ask(b"stats cachedump 1 0\r\n") if line.startswith(b"ITEM ")}
        slices = [number for number, key in enumerate(probes) if key in listed]
        self.slice_count = len(slices)
        if self.slice_count != self._stat(b"curr_items") or not slices:
            raise ClusterError(f"n1 lists {self.slice_count} of its {self._stat(b'curr_items')} items")
        self._keys = keys.of(slices)

    @property
    def filled(self) -> float:
        """The share of `--memory` that the written items need."""
        return self._written * self._item_bytes / self.memory_bytes

    @property
    def _item_bytes(self) -> int:
        return KEY_BYTES + self._value_bytes + ITEM_OVERHEAD_BYTES

    def write(self, count: int) -> bool:
        """Returns whether the node still has every item."""
        between = b" 0 0 %d noreply\r\n%s\r\nset " % (self._value_bytes, b"x" * self._value_bytes)
        per_batch = max(1, BATCH_BYTES // (KEY_BYTES + len(between)))
        for done in range(0, count, per_batch):
            keys = itertools.islice(self._keys, min(per_batch, count - done))
            if errors := self._ask(b"set " + between.join(keys) + between.removesuffix(b"set ")):
                raise ClusterError(f"a set was answered with {errors[0]!r}")
        self._written += count
        missing = self.slice_count + self._written - self._stat(b"curr_items")
        if self._stat(b"evictions"):
            return False
        if missing:
            raise ClusterError(f"n1 lacks {missing} items without an eviction; has KeyHash or the ring changed?")
        return True

    def fill_until_eviction(self) -> float:
        """The share of `--memory` that was filled at the last step without an eviction."""
        before = self.filled
        while self.write(max(1, self.memory_bytes // self._item_bytes // STEPS)):
            before = self.filled
        return before

    def _stat(self, name: bytes) -> int:
        return next(int(line.split()[2]) for line in self._ask(b"stats\r\n") if line.startswith(b"STAT %s " % name))

    def _ask(self, requests: bytes) -> list[bytes]:
        with socket.create_connection(self._cluster.node("n1").client, PATIENCE_SECONDS) as connection:
            connection.sendall(requests + b"mn\r\n")
            with connection.makefile("rb") as replies:
                return list(itertools.takewhile(b"MN\r\n".__ne__, replies))


def weigh(pair: Cluster, count: int) -> None:
    """Before two nodes without replicas start: gives n1 as many slices as one node of `count` stores."""
    percent = 100 * COPIES / count
    for node, weight in zip(pair.nodes, (percent, 100 - percent), strict=True):
        node.arguments = ("--weight", f"{weight:.3f}", "--listings", "node")


def even_slice_count(count: int) -> float:
    """The slices of an average node in a cluster of `count`."""
    return SLICE_COUNT * COPIES / count
