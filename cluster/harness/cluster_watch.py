"""What the metrics of a cluster show while something happens to it: fences, votes and under-replicated slices."""

from __future__ import annotations

import collections
import contextlib
import functools
import http.client
import threading
import time
from collections.abc import Iterable, Iterator

from .disk import total
from .nodes import Cluster, poll
from .periodic import periodically

FENCED = "henge_lives_ended_total"
EMPTIED = "henge_slices_emptied_total"
TRANSFERRED = "henge_transfer_bytes_total"
_SHORT = ('henge_slices{state="short"}', 'henge_slices{state="unavailable"}')
# A sample describes the time until the node's next one, but no more than this: the node may be paused.
VALID_SECONDS = 1.0


def covered_seconds(intervals: Iterable[tuple[float, float]]) -> float:
    """The length of the union of intervals."""
    total, reached = 0.0, float("-inf")
    for start, end in sorted(intervals):
        total += max(0.0, end - max(start, reached))
        reached = max(reached, end)
    return total


def quarantines(cluster: Cluster) -> list[str]:
    """The log lines in which any node reports a quarantine. Unlike a counter, they outlast a restart."""
    return _log_lines(cluster, "a sick node was quarantined")


def outage_flushes(cluster: Cluster) -> list[str]:
    """The same for a flush after an outage."""
    return _log_lines(cluster, "all items but sessions were flushed")


def _log_lines(cluster: Cluster, text: str) -> list[str]:
    logs = [node.log.read_text(errors="replace") for node in cluster.nodes if node.log.exists()]
    return [line for log in logs for line in log.splitlines() if text in line]


class ClusterWatch:
    """Polls each node in a thread of its own, so that a paused node delays no other. Any thread may read it."""

    def __init__(self, cluster: Cluster, interval: float = 0.1, further_counters: Iterable[str] = ()):
        self._cluster, self._interval = cluster, interval
        self._counters = (FENCED, EMPTIED, TRANSFERRED, *further_counters)
        self._lock = threading.Lock()
        # The latest value of each counter, by node, process and counter. A new process starts at 0.
        self._latest: dict[tuple[str, int, str], float] = {}
        self._increase: collections.Counter[tuple[str, str]] = collections.Counter()
        self._short_since: dict[str, float] = {}
        self._short: list[tuple[float, float]] = []
        self._sampled_at: dict[str, float] = {}
        # The times of the samples after which a node's `TRANSFERRED` grew.
        self._transfers: list[float] = []
        # By node: whether it votes and how many voters it knows, each time that this has changed.
        self._votes: dict[str, list[tuple[float, float]]] = {}

    @contextlib.contextmanager
    def running(self) -> Iterator[ClusterWatch]:
        """No node may be paused at the start or at the end of the block."""
        self.restart_counts()
        with contextlib.ExitStack() as threads:
            for node in self._cluster.nodes:
                threads.enter_context(periodically(self._interval, functools.partial(self._try_sample, node.name)))
            yield self
        self._sample_all()

    def restart_counts(self) -> None:
        """Makes `increase` count from now. No node may be paused."""
        self._sample_all()
        with self._lock:
            self._increase.clear()

    def increase(self, counter: str, but: str | None = None) -> int:
        """By how much one of the counters has grown, over all nodes but the named one."""
        with self._lock:
            return sum(count for (node, name), count in self._increase.items() if name == counter and node != but)

    def voter_changes(self) -> int:
        """How often a node has gained or lost its vote, or has seen the number of voters change."""
        with self._lock:
            return sum(len(votes) - 1 for votes in self._votes.values())

    def short_seconds(self) -> float:
        """For how long any node reported a slice without all its replicas."""
        with self._lock:
            return covered_seconds(self._short)

    def last_short(self) -> float | None:
        """The monotonic time until which that was last so, if ever."""
        with self._lock:
            return max((end for _, end in self._short), default=None)

    def first_transfer(self, since: float) -> float:
        """The monotonic time of the last sample before slices began to move, but no earlier than `since`."""
        with self._lock:
            return min((at for at in self._transfers if at > since), default=since)

    def _sample_all(self) -> None:
        deadline = time.monotonic() + 60
        for name in self._cluster.clients():
            poll(f"metrics of {name}", deadline, functools.partial(self._sample, name))

    def _try_sample(self, name: str) -> None:
        with contextlib.suppress(OSError, ValueError, http.client.HTTPException):
            self._sample(name)

    def _sample(self, name: str) -> bool:
        pid = self._cluster.process_ids().get(name)
        if pid is None:
            return False
        metrics = self._cluster.metrics(name)
        if self._cluster.process_ids().get(name) != pid:
            return False
        now = time.monotonic()
        with self._lock:
            if metrics[TRANSFERRED] > self._latest.get((name, pid, TRANSFERRED), 0):
                self._transfers.append(self._sampled_at.get(name, now))
            self._sampled_at[name] = now
            for counter in self._counters:
                before, value = self._latest.get((name, pid, counter), 0), total(metrics, counter)
                # A hot restart resets the counters and keeps the process id.
                self._increase[name, counter] += int(value - (before if before <= value else 0))
                self._latest[name, pid, counter] = value
            if (since := self._short_since.pop(name, None)) is not None:
                self._short.append((since, min(now, since + VALID_SECONDS)))
            # A node without a lease, such as one that is joining, may not know the state of the slices.
            if metrics["henge_serving_lease"] and any(metrics[state] for state in _SHORT):
                self._short_since[name] = now
            vote = (metrics["henge_voting"], metrics["henge_voters"])
            if metrics["henge_serving_lease"] and self._votes.get(name, [])[-1:] != [vote]:
                self._votes.setdefault(name, []).append(vote)
        return True
