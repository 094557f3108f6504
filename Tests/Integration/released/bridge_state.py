"""Records the state file of a bridge in the middle of a migration."""

from __future__ import annotations

import contextlib
import pathlib
import shutil
import tempfile
from collections.abc import Iterator

from harness import bridges, memcached, nodes

HERE = pathlib.Path(__file__).resolve().parent
FILE, PHASE = "bridge.json", "to-henge"


@contextlib.contextmanager
def running(program: str) -> Iterator[bridges.Bridge]:
    """A new bridge between a memcached server and a node."""
    with (
        tempfile.TemporaryDirectory() as directory,
        memcached.Server() as old,
        nodes.Cluster(program, 1, memory="32M") as cluster,
    ):
        cluster.start_all()
        cluster.wait_ready(timeout=120)
        with bridges.Bridge(program, pathlib.Path(directory, "bridge"), old.address, cluster.nodes[0].client) as bridge:
            yield bridge


def record(program: str, release: str) -> None:
    with running(program) as bridge:
        bridge.enter(PHASE)
        bridge.stop()
        shutil.copyfile(bridge.directory / FILE, HERE / release / FILE)


def restore(release: str, bridge: bridges.Bridge) -> None:
    """Restarts the bridge with the recorded file."""
    bridge.stop()
    shutil.copyfile(HERE / release / FILE, bridge.directory / FILE)
    bridge.start()
