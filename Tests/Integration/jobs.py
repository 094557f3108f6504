"""Runs work in several processes that do not share ports.

Each job has a range of ports of its own, and as root also a network namespace of its own, so that tests may use fixed
ports too.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import ctypes
import multiprocessing
import os
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from multiprocessing.queues import SimpleQueue
from typing import TypeVar

from harness import namespaces, ports

COUNT_MAX = 32
_PR_SET_PDEATHSIG = 1
# The machine's network namespace, in a job that has left it.
_machine_network: int | None = None

Outcome = TypeVar("Outcome")


def have_namespaces() -> bool:
    command = ["unshare", "--net", "ip", "link", "set", "lo", "up"]
    return bool(shutil.which("unshare")) and subprocess.run(command, capture_output=True, check=False).returncode == 0


@contextlib.contextmanager
def machine_network() -> Iterator[None]:
    """Lets the calling thread, and what it starts, download packages."""
    if _machine_network is None:
        yield
        return
    own = namespaces.current()
    namespaces.enter(_machine_network)
    try:
        yield
    finally:
        namespaces.enter(own)
        os.close(own)


def _begin_job(shares: SimpleQueue[range], isolated: bool) -> None:
    global _machine_network
    # A job ends with the runner, and its nodes end with it.
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    ports.restrict(shares.get())
    if isolated:
        _machine_network = namespaces.current()
        os.close(namespaces.make())
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def run(work: Callable[[int], Outcome], count: int, *, jobs: int, isolated: bool) -> Iterator[Outcome]:
    """Calls `work` for 0 to `count` - 1, each on the main thread of a forked job. Yields outcomes as they arrive."""
    context = multiprocessing.get_context("fork")
    shares: SimpleQueue[range] = context.SimpleQueue()
    for share in ports.shares(jobs):
        shares.put(share)
    pool = concurrent.futures.ProcessPoolExecutor(jobs, context, _begin_job, (shares, isolated))
    try:
        for future in concurrent.futures.as_completed([pool.submit(work, index) for index in range(count)]):
            yield future.result()
    finally:
        pool.shutdown(cancel_futures=True)
