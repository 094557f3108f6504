"""What the threads of some processes have used, by the kind of thread."""

from __future__ import annotations

import collections
import contextlib
import pathlib
from collections.abc import Iterable, Iterator


def _read(process_ids: Iterable[int]) -> dict[pathlib.Path, tuple[str, int]]:
    """The kind of each thread, which is its name without a number, and its CPU time in nanoseconds."""
    threads = {}
    for pid in process_ids:
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            # A thread may end meanwhile.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                kind = (task / "comm").read_text().strip().rstrip("-0123456789")
                threads[task] = kind, int((task / "schedstat").read_text().split()[0])
    return threads


class ThreadUsage:
    def __init__(self) -> None:
        self._nanoseconds: collections.Counter[str] = collections.Counter()

    @contextlib.contextmanager
    def counting(self, process_ids: list[int]) -> Iterator[None]:
        """Adds what the threads use during the block."""
        before = _read(process_ids)
        yield
        for task, (kind, nanoseconds) in _read(process_ids).items():
            self._nanoseconds[kind] += nanoseconds - before.get(task, (kind, 0))[1]

    @property
    def shares(self) -> dict[str, float]:
        """Each kind's share of the CPU time, largest first."""
        total = self._nanoseconds.total()
        return {kind: used / total for kind, used in self._nanoseconds.most_common() if used > 0}
