"""Records the disk tier of a single node with its saved store, which holds the index of the file."""

from __future__ import annotations

from harness import disk, nodes
from released import saved_store

NAME = "disk-tier"
# The smallest tier, with a little room.
SIZE = "80M"


def record(program: str, release: str) -> None:
    with nodes.Cluster(program, 1, memory=saved_store.MEMORY) as cluster:
        node = cluster.node("n1")
        disk.add(node, SIZE, *disk.PATIENT, forced=True)
        items = saved_store.fill(cluster)
        disk.wait_all_on_disk(node)
        saved_store.stop_and_pack(release, NAME, cluster, items, disk.file(node))


def restore(release: str, cluster: nodes.Cluster) -> saved_store.Recording:
    """As `saved_store.restore`. No further item moves to the disk, so every hit there is one of the recording."""
    disk.add(cluster.node("n1"), SIZE, *disk.PATIENT)
    return saved_store.restore(release, cluster, NAME)
