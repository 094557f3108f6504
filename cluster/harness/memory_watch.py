"""The resident memory of servers, as the kernel reports it."""

from __future__ import annotations

import contextlib
import pathlib
import re
from collections.abc import Callable, Iterator

from .periodic import periodically

MIB = 1 << 20
# How much resident memory a node may have beyond `--memory`, whatever its clients do.
OVERHEAD_BYTES = 128 * MIB
SAMPLE_SECONDS = 0.05


class MemoryWatch:
    """Follows the processes that `process_ids` names, also across restarts.

    The peak is the kernel's high-water mark since a process started, so a spike between two samples counts.
    """

    def __init__(self, process_ids: Callable[[], dict[str, int]]):
        self._process_ids = process_ids
        # The highest peak of any one process, and the largest process of the latest sample.
        self.peak_bytes = 0
        self.current_bytes = 0

    @contextlib.contextmanager
    def running(self) -> Iterator[MemoryWatch]:
        self.sample()
        with periodically(SAMPLE_SECONDS, self.sample):
            yield self
        self.sample()

    def sample(self) -> None:
        current = 0
        for pid in self._process_ids().values():
            try:
                status = pathlib.Path(f"/proc/{pid}/status").read_text()
            except OSError:
                continue
            # A process that has exited has neither line.
            sizes = {name: int(size) << 10 for name, size in re.findall(r"^Vm(HWM|RSS):\s+(\d+) kB", status, re.M)}
            self.peak_bytes = max(self.peak_bytes, sizes.get("HWM", 0))
            current = max(current, sizes.get("RSS", 0))
        self.current_bytes = current
