"""What the tests of the disk tier share: nodes with a tier, and items whose every read is checked."""

from __future__ import annotations

import signal
import time
from collections.abc import Sequence

import support
from harness import disk, load, nodes
from harness.checker import Checker
from harness.nodes import Cluster
from support import ClusterTest

VALUE_BYTES = 16 << 10
# The smallest tier, with a little room.
SMALL_DISK = "80M"
WAIT_SECONDS = 120.0
# Values in one request, in bytes.
BATCH_BYTES = 1 << 20


class Items:
    """Keys with values of one size, and what reads of them may return."""

    def __init__(self, cluster: Cluster, count: int, value_bytes: int = VALUE_BYTES):
        self._cluster, self._value_bytes = cluster, value_bytes
        self._batch = max(1, BATCH_BYTES // value_bytes)
        self.keys = [f"key:{index:06}" for index in range(count)]
        self.checker = Checker(self.keys)

    def write(self, keys: Sequence[str] | None = None) -> None:
        """Gives these keys, or all, their next value."""
        load.fill(
            self.checker,
            self._cluster.clients(),
            list(self.keys if keys is None else keys),
            seed=support.seed,
            sizes=lambda _: self._value_bytes,
            batch=self._batch,
        )

    def delete(self, keys: Sequence[str]) -> None:
        session = load.Session(self._cluster.clients(), "pymemcache")
        try:
            for key in keys:
                assert load.delete(self.checker, session, key), session.trouble
        finally:
            session.close()

    def read(self, *via: str) -> int:
        """Reads each key once, through these nodes or all. Returns how many acknowledged values were missing."""
        addresses = [(name, address) for name, address in self._cluster.clients().items() if not via or name in via]
        lost = self.checker.lost
        for index, (name, address) in enumerate(addresses):
            counts = load.sweep(self.checker, {name: address}, self.keys[index :: len(addresses)], batch=self._batch)
            assert counts.errors == 0 and counts.answered == counts.asked, f"through {name}: {counts.line()}"
        return self.checker.lost - lost


class DiskTierTest(ClusterTest):
    def tiered(
        self,
        count: int,
        size: str = SMALL_DISK,
        *arguments: str,
        forced: bool = False,
        memory: str = "32M",
        start: bool = True,
    ) -> Cluster:
        """A cluster whose nodes all have a tier. With `forced`, items go there at once."""
        cluster = self.cluster(count, start=False, memory=memory, seeds=count > 1)
        for node in cluster.nodes:
            disk.add(node, size, *disk.PATIENT, *arguments, forced=forced)
        if start:
            self.start(cluster)
        return cluster

    def start(self, cluster: Cluster, *names: str) -> None:
        """Starts the named nodes, or all, and waits until the cluster is settled."""
        for name in names or [node.name for node in cluster.nodes]:
            cluster.start(name)
        self.wait_settled(cluster)

    def wait_settled(self, cluster: Cluster) -> None:
        cluster.wait_ready(list(cluster.clients()), WAIT_SECONDS)
        cluster.wait_settled(timeout=4 * WAIT_SECONDS)

    def stop(self, cluster: Cluster, *names: str) -> None:
        """Stops the nodes at the same time."""
        for name in names:
            cluster.signal(name, signal.SIGTERM)
        for name in names:
            self.assertEqual(cluster.wait_exit(name, WAIT_SECONDS), 0, cluster.log_tail(name))

    def hot_restart(self, cluster: Cluster, name: str) -> None:
        done = cluster.run("restart", via=name, timeout=4 * WAIT_SECONDS)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr + cluster.log_tail(name))
        self.wait_settled(cluster)

    def items_on_disk(self, cluster: Cluster, name: str = "n1") -> int:
        return disk.statistics(cluster.node(name).client)["extstore_objects_used"]

    def wait_all_on_disk(self, cluster: Cluster) -> None:
        for name in cluster.clients():
            disk.wait_all_on_disk(cluster.node(name), WAIT_SECONDS)

    def wait_warning(self, cluster: Cluster, words: str, command: str = "status") -> None:
        def is_shown() -> bool:
            return words in " ".join(cluster.run(command, via="n1").stdout.split())

        try:
            nodes.poll(f"the warning {words!r}", time.monotonic() + 30, is_shown, 0.2)
        except nodes.ClusterError as problem:
            self.fail(f"{problem}\n{cluster.run(command, via='n1').stdout}{cluster.log_tail('n1')}")

    def assert_none_wrong(self, items: Items) -> int:
        """Reads all items. Returns how many were missing."""
        missing = items.read()
        self.assertEqual(items.checker.violations[:5], [], f"seed {support.seed}")
        return missing

    def assert_all_right(self, cluster: Cluster, items: Items) -> None:
        """Reads all items. None may be missing, unless it was deleted."""
        if missing := self.assert_none_wrong(items):
            self.fail(f"{missing} items are missing\n" + "".join(cluster.log_tail(node.name) for node in cluster.nodes))

    def assert_read_from_disk(self, cluster: Cluster, items: Items, share: float = 0.5) -> None:
        """The same, and at least that share of the hits came from a disk."""
        hits, reads = (disk.cluster_total(cluster, name) for name in (disk.HITS, disk.READS))
        self.assert_all_right(cluster, items)
        self.assertGreaterEqual(disk.cluster_total(cluster, disk.HITS) - hits, share * len(items.checker.present))
        self.assertGreater(disk.cluster_total(cluster, disk.READS), reads)
