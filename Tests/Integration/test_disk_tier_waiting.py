"""Reads of a healthy disk wait for their turn and never miss, also with cache-aside."""

from __future__ import annotations

import concurrent.futures
import contextlib

import support
from disk_tier import DiskTierTest, Items
from harness import cache_aside, disk, load
from harness.gateways import WITHOUT_LOCAL_READS, Gateway
from harness.memory_watch import OVERHEAD_BYTES, MemoryWatch
from harness.nodes import Cluster, size_bytes
from protocol_clients import PROTOCOLS
from support import reports

READ_BYTES = "henge_disk_read_bytes_total"
COVERED = ("--cache-aside", "key:")


class MultiGetTest(DiskTierTest):
    def on_disk(self, cluster: Cluster, count: int, value_bytes: int) -> Items:
        items = Items(cluster, count, value_bytes)
        items.write()
        self.wait_all_on_disk(cluster)
        return items

    def assert_all_hit(self, cluster: Cluster, items: Items, address: tuple[str, int], connections: int) -> None:
        """New connections ask at the same time, each for its share of the keys in one request."""

        def read(keys: list[str]) -> load.Counts:
            return load.sweep(items.checker, {"server": address}, keys, batch=len(keys))

        with (
            MemoryWatch(cluster.process_ids).running() as watch,
            concurrent.futures.ThreadPoolExecutor(connections) as pool,
        ):
            counts = list(pool.map(read, (items.keys[first::connections] for first in range(connections))))
        self.assertEqual((sum(each.missed for each in counts), sum(each.errors for each in counts)), (0, 0))
        self.assert_true_to(items.checker, cluster)
        self.assertLess(watch.peak_bytes, size_bytes(cluster.memory) + OVERHEAD_BYTES)

    def check_small_values(self, count: int, *arguments: str) -> None:
        """Each of 16 workers has small buffers, and a gateway's link feeds only one of them."""
        cluster = self.tiered(count, "400M", "--workers", "16", *arguments, forced=True, memory="64M")
        items = self.on_disk(cluster, 5_000, 1_000)
        gateway = self.enterContext(Gateway(cluster, launcher=WITHOUT_LOCAL_READS))
        for address, connections in ((gateway.client, 20), (gateway.client, 1), (cluster.node("n1").client, 25)):
            self.wait_all_on_disk(cluster)
            self.assert_all_hit(cluster, items, address, connections)
        support.await_metric(lambda: disk.cluster_total(cluster, disk.HITS), lambda hits: hits >= 3 * len(items.keys))

    @support.long
    def test_multi_gets_hit_at_a_node_with_16_workers_and_through_its_gateway(self) -> None:
        self.check_small_values(1)

    @support.long
    @support.quiet
    def test_multi_gets_hit_in_a_cluster_with_16_workers_and_cache_aside(self) -> None:
        self.check_small_values(3, *COVERED)

    def check_large_values(self, count: int) -> None:
        size = 1_500_000
        cluster = self.tiered(1, f"{3 * count + 200}M", "--max-item-size", "5M", forced=True, memory="64M")
        items = self.on_disk(cluster, count, size)
        before = disk.cluster_total(cluster, READ_BYTES)
        self.assert_all_hit(cluster, items, cluster.node("n1").client, 3)
        support.await_metric(lambda: disk.cluster_total(cluster, disk.HITS), lambda hits: hits >= count)
        ratio = (disk.cluster_total(cluster, READ_BYTES) - before) / (count * size)
        reports.append(f"{ratio:.2f} bytes were read for each byte of a value")
        self.assertLess(ratio, 1.2)

    @support.long
    # After a second without a completed write, a node evicts items. The writes of other tests could cause that.
    @support.quiet
    def test_multi_gets_of_large_values_hit_and_read_each_record_once(self) -> None:
        self.check_large_values(60)

    @support.long
    @support.quiet
    def test_multi_gets_of_a_gigabyte_hit_and_read_each_record_once(self) -> None:
        self.check_large_values(768)


class CoveredItemsTest(DiskTierTest):
    @support.long
    def test_refills_move_to_the_disk_and_an_outdated_one_replaces_no_item_there(self) -> None:
        times = ("--cache-aside-wait", "0", "--cache-aside-window", "300s")
        cluster = self.tiered(2, "80M", *COVERED, *times, forced=True)
        cache_aside.wait_covered(cluster.clients().values(), "key:")
        for protocol in PROTOCOLS:
            slow, other = (self.enterContext(contextlib.closing(protocol(node.client))) for node in cluster.nodes)
            keys = [f"key:{protocol.__name__}:{number}" for number in range(20)]
            for key in keys:
                self.assertIsNone(slow.get(key))
                other.delete(key)
                self.assertIsNone(other.get(key))
                self.assertTrue(other.store(key, b"new"))
            self.wait_all_on_disk(cluster)
            self.assertEqual({other.get(key) for key in keys}, {b"new"})
            self.wait_all_on_disk(cluster)
            for key in keys:
                self.assertTrue(slow.store(key, b"old"))
            self.assertEqual({other.get(key) for key in keys}, {None})
        support.await_metric(lambda: disk.cluster_total(cluster, disk.HITS), lambda hits: hits >= 60)

    @support.long
    def test_covered_items_on_disk_survive_a_hot_restart_and_a_crash(self) -> None:
        cluster = self.tiered(3, "160M", *COVERED, forced=True)
        items = Items(cluster, 2_000)
        items.write()
        self.wait_all_on_disk(cluster)
        items.delete(items.keys[0::10])
        self.hot_restart(cluster, "n1")
        self.assert_read_from_disk(cluster, items)
        cluster.kill("n2")
        items.delete(items.keys[1::10])
        self.start(cluster, "n2")
        self.assert_read_from_disk(cluster, items)
