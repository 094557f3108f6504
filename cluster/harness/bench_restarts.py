"""The cases of `cluster/bench` for restarts. They report figures beside aims, like those of `bench_overload`."""

from __future__ import annotations

import contextlib
import os
import pathlib
import resource
import shutil
import socket
import statistics
import time
from collections.abc import Callable, Iterator

from .bench_cases import Skipped
from .bench_context import Bench
from .bench_figures import Figure
from .bench_trial import LIGHT_KEYS, PATIENCE_SECONDS, SEED, Trial, survival, trial
from .cluster_watch import TRANSFERRED
from .full_cache import KEY_BYTES, FullCache
from .generator import Generator
from .nodes import Cluster, ClusterError, size_bytes
from .pace import Pace
from .periodic import periodically
from .ports import text_of

CONNECTIONS = 1000
# What this process and a node need beside the idle connections.
SPARE_DESCRIPTORS = 500
PROBE_SECONDS = 0.002
# Half of these requests are writes, so most slices change while the node is away.
LOAD_PER_SECOND, LOAD_SECONDS = 20_000, 4.0


def allow_connections(count: int) -> None:
    """Raises the limit on open files, for this process and the nodes that it starts afterwards."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    if most < count + SPARE_DESCRIPTORS:
        raise Skipped(f"this machine cannot run it: 'ulimit -Hn' must be at least {count + SPARE_DESCRIPTORS}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


@contextlib.contextmanager
def idle_connections(ours: Trial, count: int) -> Iterator[Callable[[], int]]:
    """Keeps connections to n1 open. Yields a function that counts those that no longer work."""
    with contextlib.ExitStack() as stack:
        idle: list[socket.socket] = []
        while len(idle) < count:
            idle.append(stack.enter_context(socket.create_connection(ours.cluster.node("n1").client, 10)))
            if not _answers(idle[-1]):
                raise ClusterError(f"n1 refused connection {len(idle)} of {count}\n{ours.cluster.log_tail('n1')}")
        yield lambda: sum(not _answers(connection) for connection in idle)


def hot_restart(bench: Bench) -> list[Figure]:
    allow_connections(CONNECTIONS)
    with trial(bench) as ours, contextlib.ExitStack() as stack:
        cache = ours.cache()
        cache.fill(ours.cluster.clients(), 0.75)
        before = ours.census(cache)
        count_closed = stack.enter_context(idle_connections(ours, CONNECTIONS))
        pauses, waits, seconds, moved = zip(*(observe_restart(ours) for _ in range(bench.rounds)), strict=True)
        lost = survival(before, ours.census(cache)).lost
        closed = count_closed()
    return [
        Figure("longest pause at the node, ms", statistics.median(pauses), at_most=50),
        Figure("  greatest of the rounds", max(pauses)),
        Figure("longest wait at the other nodes, ms", statistics.median(waits), at_most=35),
        Figure("  greatest of the rounds", max(waits)),
        Figure("from the command until all replicas are in sync, s", max(seconds), 1, at_most=2),
        Figure("copied to the node, MB", max(moved) / 1e6, 2),
        Figure("connections closed", closed, at_most=0),
        Figure("items lost", lost, at_most=0),
    ]


def observe_restart(ours: Trial) -> tuple[float, float, float, int]:
    """The longest request at n1 and at the others in ms, the seconds until all is in sync, and the bytes moved."""
    with ours.observed("n2", "n3") as seen, Pace(ours.cluster.clients("n1"), LIGHT_KEYS) as own:
        own.wait_started()
        seconds = restart(ours)
    return own.figures["longest"], seen.light.figures["longest"], seconds, seen.cluster.increase(TRANSFERRED, but="n1")


def loaded_restart(bench: Bench) -> list[Figure]:
    with trial(bench) as ours:
        ours.cache().fill(ours.cluster.clients(), 1.2)
        seconds = [_restart_under_load(ours, 1.0 if bench.smoke else LOAD_SECONDS) for _ in range(bench.rounds)]
    return [Figure("from the command until all replicas are in sync, s", max(seconds), 1, at_most=2)]


def _restart_under_load(ours: Trial, load_seconds: float) -> float:
    """The seconds until all is in sync. Raises if a request of the load fails."""
    arguments = [
        *("--rate", LOAD_PER_SECOND, "--get-share", 0.5, "--seconds", load_seconds),
        # Another length keeps these keys apart from those of the full cache.
        *("--key-size", KEY_BYTES + 1),
    ]
    with ours.observed(), contextlib.ExitStack() as stack:
        load = ours.generator.start("open", map(text_of, ours.cluster.clients().values()), *arguments)
        stack.callback(load.stop)
        seconds = restart(ours)
        load.result(PATIENCE_SECONDS)
    return seconds


def restart(ours: Trial) -> float:
    """The seconds that `henge restart` of n1 takes. It returns when all replicas are in sync."""
    began = time.monotonic()
    done = ours.cluster.run("restart", via="n1", timeout=PATIENCE_SECONDS)
    if done.returncode != 0:
        raise ClusterError(f"the restart failed: {done.stderr}{ours.cluster.log_tail('n1')}")
    return time.monotonic() - began


def _answers(connection: socket.socket) -> bool:
    try:
        connection.sendall(b"mn\r\n")
        return connection.recv(16) == b"MN\r\n"
    except OSError:
        return False


def stop_and_start(bench: Bench) -> list[Figure]:
    with trial(bench) as ours:
        ours.cache().fill(ours.cluster.clients(), 0.75)
        refused = [_refused_ms(ours) for _ in range(bench.rounds)]
    return [
        Figure("connects refused, ms", statistics.median(refused), at_most=50),
        Figure("  greatest of the rounds", max(refused)),
    ]


def _refused_ms(ours: Trial) -> float:
    """From the first refused connect of a stop and start until the last."""
    node = ours.cluster.node("n1")
    refusals: list[float] = []

    def probe() -> None:
        try:
            socket.create_connection(node.client, 5).close()
        except ConnectionError:
            refusals.append(time.monotonic())

    ours.settle()
    with periodically(PROBE_SECONDS, probe):
        assert node.process is not None
        node.process.terminate()
        # Without a timeout, the wait does not poll.
        node.process.wait()
        ours.cluster.start("n1")
        ours.cluster.wait_ready(["n1"], PATIENCE_SECONDS)
    return (refusals[-1] - refusals[0] + PROBE_SECONDS) * 1e3 if refusals else 0.0


def saved_store(bench: Bench) -> list[Figure]:
    saves, loads = [], []
    with Cluster(bench.henge, 1, replicas=0, memory=bench.memory, arguments=("--save-on-stop",)) as cluster:
        cluster.start_first(1, PATIENCE_SECONDS)
        cache = FullCache(Generator(bench.programs), size_bytes(bench.memory), seed=SEED)
        cache.fill(cluster.clients(), 1.2)
        before = cache.census(cluster.clients())
        for _ in range(bench.rounds):
            began = time.monotonic()
            cluster.stop("n1", PATIENCE_SECONDS)
            saving = time.monotonic() - began
            copying = _copy_seconds(cluster.node("n1").data / "store")
            began = time.monotonic()
            cluster.start("n1")
            cluster.wait_ready(timeout=PATIENCE_SECONDS)
            loads.append((time.monotonic() - began) / copying)
            saves.append(saving / copying)
        lost = survival(before, cache.census(cluster.clients())).lost
        cluster.kill("n1")
    # The aim is for 2 GiB. With much less, the process's own start and stop take most of the time.
    aim = 1.5 if size_bytes(bench.memory) >= 2 << 30 else None
    return [
        Figure("the whole stop, over a copy of the file", statistics.median(saves), 2, at_most=aim),
        Figure("the whole start, over a copy of the file", statistics.median(loads), 2, at_most=aim),
        Figure("items lost", lost, at_most=0),
    ]


def _copy_seconds(file: pathlib.Path) -> float:
    """The time to copy the file and sync the copy."""
    copy = file.with_name("copy")
    began = time.monotonic()
    with open(file, "rb") as source, open(copy, "wb") as target:
        shutil.copyfileobj(source, target, 2 << 20)
        target.flush()
        os.fsync(target.fileno())
    seconds = time.monotonic() - began
    copy.unlink()
    return seconds
