"""Gives nodes a disk tier, and reads what they report about it."""

from __future__ import annotations

import pathlib
import socket
import time

from .nodes import Cluster, Node, poll

HITS = "henge_disk_hits_total"
READS = "henge_disk_reads_total"
CLEANED = "henge_disk_cleaned_regions_total"
WRITTEN = "henge_disk_written_bytes_total"
UNREADABLE = "henge_disk_unreadable_items_total"
# With these, every item goes to the disk a millisecond after it was stored, however much memory is free.
FORCING_ENVIRONMENT = {"_HENGE_DISK_AFTER_MS": "1"}
ANY_SIZE = ("--disk-min-item", "0")
# A slow read is a miss. This keeps a busy host from causing one, and is below the clients' timeouts.
PATIENT = ("--disk-read-timeout", "4s")


def directory(node: Node) -> pathlib.Path:
    return node.data.with_name("disk")


def file(node: Node) -> pathlib.Path:
    return directory(node) / "items"


def add(node: Node, size: str, *arguments: str, forced: bool = False) -> None:
    """Takes effect at the node's next start."""
    node.arguments = (*node.arguments, "--disk-path", str(directory(node)), "--disk-size", size, *arguments)
    if forced:
        node.arguments += ANY_SIZE
        node.environment |= FORCING_ENVIRONMENT


def total(metrics: dict[str, float], name: str) -> int:
    """The sum of a metric over all its labels. It is an error if the node does not have it."""
    values = [value for sample, value in metrics.items() if sample.partition("{")[0] == name]
    if not values:
        raise KeyError(name)
    return int(sum(values))


def cluster_total(cluster: Cluster, name: str, *names: str) -> int:
    """Over the named nodes, or all that run."""
    return sum(total(cluster.metrics(node), name) for node in cluster.clients(*names))


class Statistics:
    """A connection that asks for `stats`, of Henge or of memcached."""

    def __init__(self, address: tuple[str, int]):
        self._socket = socket.create_connection(address, timeout=30)
        self._replies = self._socket.makefile("rb")

    def __enter__(self) -> Statistics:
        return self

    def __exit__(self, *_: object) -> None:
        self._replies.close()
        self._socket.close()

    def read(self, group: str = "") -> dict[str, int]:
        """The statistics that are whole numbers."""
        self._socket.sendall(f"stats {group}".strip().encode() + b"\r\n")
        numbers = {}
        while (line := self._replies.readline()) != b"END\r\n":
            if not line.startswith(b"STAT "):
                raise ConnectionError(f"the reply to stats was {line!r}")
            _, name, value = line.decode().rstrip().split(" ", 2)
            if value.isdigit():
                numbers[name] = int(value)
        return numbers

    def is_all_on_disk(self) -> bool:
        numbers = self.read()
        return numbers["extstore_objects_used"] == numbers["curr_items"] and not numbers["disk_buffered_bytes"]


def statistics(address: tuple[str, int], group: str = "") -> dict[str, int]:
    with Statistics(address) as connection:
        return connection.read(group)


def wait_all_on_disk(node: Node, seconds: float = 60.0) -> None:
    """Until a node with forced items has written every one of them to its file."""
    with Statistics(node.client) as connection:
        poll(f"all items of {node.name} on disk", time.monotonic() + seconds, connection.is_all_on_disk, 0.01)
