"""Waits between commands until the nodes have moved every item to their disks, so that the next command reads one."""

from __future__ import annotations

import contextlib
import threading
import time

from harness import disk
from harness.nodes import Cluster

# Cases with short expiry times allow no long pause. A wait that ends early only tests less, and is counted.
WAIT_SECONDS = 0.25
POLL_SECONDS = 0.001
# Of the waits, and for the disk reads per wait. A run below these has tested too little.
COMPLETE_SHARE_MIN, READS_PER_WAIT_MIN = 0.5, 0.02


class Demotions:
    """A context. Any thread may wait."""

    def __init__(self, cluster: Cluster):
        self._cluster = cluster
        self._stack = contextlib.ExitStack()
        self._nodes = [self._stack.enter_context(disk.Statistics(node.client)) for node in cluster.nodes]
        self._lock = threading.Lock()
        self._waits = self._complete = 0

    def __enter__(self) -> Demotions:
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def wait(self) -> None:
        deadline = time.monotonic() + WAIT_SECONDS
        with self._lock:
            # The first answer may be from before the command that was just sent.
            self._are_done()
            while not (done := self._are_done()) and time.monotonic() < deadline:
                time.sleep(POLL_SECONDS)
            self._waits += 1
            self._complete += done

    def _are_done(self) -> bool:
        return all(node.is_all_on_disk() for node in self._nodes)

    def report(self) -> tuple[str, str]:
        """A line about the run, and what is wrong with it, if anything."""
        reads, hits, unreadable = (
            disk.cluster_total(self._cluster, name) for name in (disk.READS, disk.HITS, disk.UNREADABLE)
        )
        line = f"all items were on disk after {self._complete} of {self._waits} waits; {reads} reads, {hits} disk hits"
        if unreadable:
            return line, f"{unreadable} items were unreadable"
        if self._complete < COMPLETE_SHARE_MIN * self._waits or min(reads, hits) <= READS_PER_WAIT_MIN * self._waits:
            return line, "too few commands met an item on disk"
        return line, ""
