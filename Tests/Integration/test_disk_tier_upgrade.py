"""A disk tier that is configured while the cluster is at a version that has none."""

from __future__ import annotations

import support
from disk_tier import DiskTierTest, Items
from harness import disk
from released import directories


class UpgradeTest(DiskTierTest):
    @support.long
    def test_the_tier_says_that_it_waits_for_the_finalization_and_then_starts_without_a_restart(self) -> None:
        cluster = self.tiered(3, forced=True, start=False)
        directories.restore("0.3", cluster)
        self.start(cluster)
        items = Items(cluster, 500)
        items.write()
        self.wait_warning(cluster, "is unused, because it needs cluster version 3")
        self.hot_restart(cluster, "n2")
        self.assert_all_right(cluster, items)
        self.assertEqual([self.items_on_disk(cluster, name) for name in cluster.clients()], [0, 0, 0])

        done = cluster.run("upgrade", "finalize", via="n1")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.wait_all_on_disk(cluster)
        self.assert_read_from_disk(cluster, items)
        self.assertEqual(disk.cluster_total(cluster, disk.UNREADABLE), 0)
        self.assertNotIn("is unused", cluster.run("status", via="n1").stdout)
