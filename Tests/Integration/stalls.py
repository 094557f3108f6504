"""Tells a slow host from a slow program.

The host *stalls* a process while it has a thread that could run and gets no CPU: the thread waits in the kernel's run
queue, or the hypervisor has taken the CPU away (steal time). Both come from the kernel's counters. A process that
sleeps, deadlocks or computes for too long is not stalled, so its hang is not blamed on the host.
"""

from __future__ import annotations

import bisect
import contextlib
import os
import pathlib
import time
from collections.abc import Callable, Iterable, Iterator

from harness.periodic import periodically
from support import reports

SAMPLE_SECONDS = 0.02
# A timeout is excused if the host stalled for this share of the time that the call waited.
EXCUSING_SHARE = 0.2
# Stalls extend a `TimeLimit` to at most so many times its length.
EXTENSION_MAX = 4

ProcessIds = Callable[[], Iterable[int]]


def _run_queue_seconds(pid: int) -> float:
    """How long the present threads of a process have waited for a CPU; 0 if it has ended."""
    nanoseconds = 0
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with open(f"/proc/{pid}/task/{thread}/schedstat", "rb", buffering=0) as file:
                nanoseconds += int(file.read(128).split()[1])
        return nanoseconds / 1e9
    return 0.0


def _steal_seconds() -> list[float]:
    """Of each CPU."""
    lines = pathlib.Path("/proc/stat").read_text().splitlines()[1:]
    return [int(line.split()[8]) / os.sysconf("SC_CLK_TCK") for line in lines if line.startswith("cpu")]


class StallMonitor:
    """Records how long the host stalls the given processes, whatever they answer meanwhile.

    Times are those of `time.time()`, which programs in any language can print.
    """

    def __init__(self, process_ids: ProcessIds):
        self._process_ids = process_ids
        self._waited = {pid: _run_queue_seconds(pid) for pid in process_ids()}
        self._stolen = _steal_seconds()
        # For each sample, its time and the seconds of all stalls until then.
        self._times, self._totals = [time.time()], [0.0]

    def sample(self) -> None:
        """Adds the stall since the last sample: the waits of the worst process and the steal time of the worst CPU."""
        waited, stolen = {pid: _run_queue_seconds(pid) for pid in self._process_ids()}, _steal_seconds()
        # The sum of a process falls when one of its threads ends.
        waits = [seconds - self._waited[pid] for pid, seconds in waited.items() if self._waited.get(pid)]
        steals = [after - before for before, after in zip(self._stolen, stolen, strict=True)]
        self._waited, self._stolen = waited, stolen
        self._totals.append(self._totals[-1] + max([0.0, *waits]) + max(steals))
        self._times.append(time.time())

    @contextlib.contextmanager
    def running(self) -> Iterator[StallMonitor]:
        with periodically(SAMPLE_SECONDS, self.sample):
            yield self
        self.sample()

    def stalled_seconds(self, began: float = 0.0, ended: float = float("inf")) -> float:
        """From the last sample before `began` to the first one after `ended`."""
        first = max(bisect.bisect_right(self._times, began) - 1, 0)
        last = min(bisect.bisect_left(self._times, ended), len(self._times) - 1)
        return self._totals[last] - self._totals[first]

    def excuses(self, began: float, ended: float) -> bool:
        """Whether the host is to blame for the timeout of a call that waited from `began` to `ended`."""
        return self.stalled_seconds(began, ended) >= EXCUSING_SHARE * (ended - began)


class TimeLimit:
    """A promised time, which does not run while the host stalls the given processes or the test itself.

    It starts now, or at the monotonic time `since`.
    """

    def __init__(self, seconds: float, process_ids: ProcessIds, since: float | None = None):
        self._seconds, self._began = seconds, since or time.monotonic()
        self._monitor = StallMonitor(lambda: [os.getpid(), *process_ids()])

    @property
    def elapsed(self) -> float:
        return time.monotonic() - self._began

    def is_over(self) -> bool:
        self._monitor.sample()
        return self.elapsed > min(self._seconds + self._monitor.stalled_seconds(), self._seconds * EXTENSION_MAX)

    def assert_kept(self, what: str) -> None:
        """Fails if the limit is over, and reports it if only stalls have kept it from that."""
        is_over = self.is_over()
        text = f"{what}: {self.elapsed:.1f} s (limit {self._seconds:g} s)"
        text += f", and the host stalled for {self._monitor.stalled_seconds():.1f} s"
        if is_over:
            raise AssertionError(text)
        if self.elapsed > self._seconds:
            reports.append(f"excused: {text}")

    def wait(self, what: str, check: Callable[[], object]) -> None:
        """Until `check()` is true. It may raise what `nodes.poll` allows."""
        while True:
            problem = ""
            try:
                if check():
                    return self.assert_kept(what)
            except (OSError, ValueError, KeyError) as raised:
                problem = f" (last: {raised!r})"
            if self.is_over():
                self.assert_kept(f"waited in vain for {what}{problem}")
            time.sleep(0.05)
