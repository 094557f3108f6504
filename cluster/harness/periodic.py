"""Calls a function at intervals in a background thread."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator


@contextlib.contextmanager
def periodically(seconds: float, function: Callable[[], None]) -> Iterator[None]:
    """Calls `function` during the block, `seconds` after each return. If it raises, so does the end of the block."""
    stopping = threading.Event()
    problems: list[Exception] = []

    def run() -> None:
        try:
            while not stopping.wait(seconds):
                function()
        except Exception as problem:
            problems.append(problem)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()
    if problems:
        raise problems[0]
