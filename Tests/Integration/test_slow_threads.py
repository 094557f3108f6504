"""Writes resume after a reset although the replication threads hardly get the CPU."""

from __future__ import annotations

import contextlib
import ctypes
import os
import pathlib
import platform
import signal
import socket
import struct
import threading
import time
from collections.abc import Iterator

import skips
import support
from harness import load
from harness.nodes import Cluster, poll
from harness.periodic import periodically
from stalls import TimeLimit

# Longer than an offer waits for its answer.
HOLD_SECONDS = 1.2

PTRACE_DETACH, PTRACE_SYSCALL = 17, 24
PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_GET_SYSCALL_INFO = 0x4206, 0x4207, 0x420E
PTRACE_O_TRACESYSGOOD = 1
SYSCALL_STOP = signal.SIGTRAP | 0x80
SYSCALL_ENTRY = 1
WAIT_FOR_THREADS = 0x40000000
PIDFD_GETFD = 438
EPOLL_WAITS = {"x86_64": (232, 281), "aarch64": (22,)}

libc = ctypes.CDLL(None, use_errno=True)


def checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def ptrace(request: int, thread: int, address: int = 0, data: int = 0) -> None:
    checked(libc.ptrace(*map(ctypes.c_long, (request, thread, address, data))))


def hold_iterations(thread: int, attached: threading.Event, ending: threading.Event) -> None:
    """Holds a thread whenever its event loop wakes. It has no lock then, so the other threads go on."""
    ptrace(PTRACE_SEIZE, thread, data=PTRACE_O_TRACESYSGOOD)
    ptrace(PTRACE_INTERRUPT, thread)
    attached.set()
    info, call = ctypes.create_string_buffer(32), None
    while os.WIFSTOPPED(status := os.waitpid(thread, WAIT_FOR_THREADS)[1]):
        stop = os.WSTOPSIG(status)
        if stop == SYSCALL_STOP:
            ptrace(PTRACE_GET_SYSCALL_INFO, thread, len(info), ctypes.addressof(info))
            kind, number = struct.unpack("B23xQ", info.raw)
            if kind == SYSCALL_ENTRY:
                call = number
            elif call in EPOLL_WAITS[platform.machine()]:
                ending.wait(HOLD_SECONDS)
        passed = 0 if stop in (SYSCALL_STOP, signal.SIGTRAP) else stop
        if ending.is_set():
            return ptrace(PTRACE_DETACH, thread, data=passed)
        ptrace(PTRACE_SYSCALL, thread, data=passed)


@contextlib.contextmanager
def slow_replication(pid: int) -> Iterator[None]:
    tasks = pathlib.Path(f"/proc/{pid}/task").iterdir()
    thread = next(int(task.name) for task in tasks if (task / "comm").read_text() == "henge-replicas\n")
    attached, ending, problems = threading.Event(), threading.Event(), []

    def trace() -> None:
        try:
            hold_iterations(thread, attached, ending)
        except OSError as problem:
            problems.append(problem)
            attached.set()

    tracer = threading.Thread(target=trace, daemon=True)
    tracer.start()
    attached.wait()
    if problems:
        raise skips.forced(f"ptrace: {problems[0]}")
    try:
        yield
    finally:
        ending.set()
        tracer.join()
    if problems:
        raise problems[0]


def close_connections(cluster: Cluster, caller: str, callee: str) -> int:
    """Shuts down the connections that one node has opened to another, and returns their number."""
    pid, count = cluster.process_ids()[caller], 0
    with open(os.pidfd_open(pid), "rb", buffering=0) as process:
        for entry in pathlib.Path(f"/proc/{pid}/fd").iterdir():
            # Descriptors come and go, and not every socket has a peer.
            with contextlib.suppress(OSError):
                if not os.readlink(entry).startswith("socket:"):
                    continue
                copy = checked(libc.syscall(PIDFD_GETFD, process.fileno(), int(entry.name), 0))
                with socket.socket(fileno=copy) as connection:
                    if connection.getpeername() == cluster.node(callee).cluster:
                        connection.shutdown(socket.SHUT_RDWR)
                        count += 1
    return count


@support.long
class SlowThreadTest(support.ClusterTest):
    def test_writes_resume_after_a_reset_between_slow_replication_threads(self) -> None:
        # Two workers have eight shards, in which the offers of a reset fill the resync slots.
        cluster = self.cluster(workers=2)
        checker, keys = self.filled(cluster, 300)
        session, reasons = self.session(cluster, "n1"), set()

        def note_health() -> None:
            health = cluster.status("n1")["health"]
            if "cannot take writes" in health["sentence"]:
                reasons.add(health["reason"])

        with slow_replication(cluster.process_ids()["n2"]), slow_replication(cluster.process_ids()["n3"]):
            self.assertGreater(close_connections(cluster, "n2", "n3") + close_connections(cluster, "n3", "n2"), 0)
            limit = TimeLimit(10, cluster.process_ids().values)
            with periodically(0.1, note_health):
                # Until their next iteration, the primaries still use the old streams.
                poll("blocked slices in status", time.monotonic() + 10, lambda: reasons)
            limit.wait("writes", lambda: all(load.write(checker, session, key, 100) for key in keys))
            support.reports.append(f"all writes succeeded {limit.elapsed:.1f} s after the reset")
            self.assertRegex(reasons.pop(), "n2 waits for its replica on n3|n3 waits for its replica on n2")
            cluster.wait_settled(timeout=180)
        self.assert_all_there(cluster, checker, keys)
