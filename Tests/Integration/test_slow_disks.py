"""Elections end when every sync of the cluster log is slow, and the status names the slow disk."""

from __future__ import annotations

import pathlib

import recipes
import support
from harness import clocks
from harness.nodes import Cluster, Node
from recipes import RecipeTest, running

# For the milliseconds of a sync: the seconds within which the cluster must serve again.
LIMITS = {200: recipes.SERVICE_SECONDS, 2000: 15.0}


class SlowDisks(Cluster):
    """Nodes whose `fdatasync` takes as long as `delay_syncs` says."""

    def __init__(self, henge: str, count: int, **options) -> None:
        super().__init__(henge, count, **options)
        self._library = clocks.build(self.directory, pathlib.Path(__file__).resolve().with_name("slow_sync.c"))
        self._file = self.directory / "sync-delay"
        self.delay_syncs(0)

    def delay_syncs(self, milliseconds: int) -> None:
        staged = self._file.with_suffix(".new")
        staged.write_text(str(milliseconds))
        staged.replace(self._file)

    def launcher(self, node: Node) -> list[str]:
        return ["env", f"LD_PRELOAD={self._library}", f"SYNC_DELAY_FILE={self._file}"]


class SlowDiskTest(RecipeTest):
    def make(self, count: int, **options) -> Cluster:
        return SlowDisks(support.henge, count, **options)

    def slow_cluster(self, milliseconds: int) -> tuple[Cluster, Node]:
        """A filled cluster whose disks have just become slow, and its leader."""
        cluster = self.cluster()
        self.write(cluster.nodes[0], "old")
        self.change(cluster.nodes[0])
        cluster.delay_syncs(milliseconds)
        return cluster, cluster.node(cluster.status("n1")["leader"])

    def assert_recovers(self, cluster: Cluster, fault: str, milliseconds: int) -> None:
        self.assert_service(cluster, f"{fault} with syncs of {milliseconds} ms", limit=LIMITS[milliseconds])
        via = running(cluster)[0].name
        self.wait(cluster, "'slow disk' in the status", lambda: "slow disk" in cluster.run("status", via=via).stdout)

    def kill_leader(self, milliseconds: int) -> None:
        cluster, leader = self.slow_cluster(milliseconds)
        self.kill(cluster, leader)
        self.assert_recovers(cluster, "leader killed", milliseconds)
        self.assert_nothing_lost(cluster)

    def stop_leader(self, milliseconds: int) -> None:
        cluster, leader = self.slow_cluster(milliseconds)
        self.stop(cluster, leader)
        self.assert_recovers(cluster, "leader stopped", milliseconds)
        self.assert_nothing_lost(cluster)

    def restart_all(self, milliseconds: int) -> None:
        cluster, _ = self.slow_cluster(milliseconds)
        self.kill(cluster, *cluster.nodes)
        cluster.start_all()
        self.assert_recovers(cluster, "all restarted", milliseconds)

    def test_a_killed_leader_is_replaced_with_syncs_of_200_ms(self) -> None:
        self.kill_leader(200)

    @support.long
    def test_a_stopped_leader_is_replaced_with_syncs_of_200_ms(self) -> None:
        self.stop_leader(200)

    @support.long
    def test_all_nodes_restart_with_syncs_of_200_ms(self) -> None:
        self.restart_all(200)

    @support.long
    def test_a_killed_leader_is_replaced_with_syncs_of_2_s(self) -> None:
        self.kill_leader(2000)

    @support.long
    def test_a_stopped_leader_is_replaced_with_syncs_of_2_s(self) -> None:
        self.stop_leader(2000)

    @support.long
    def test_all_nodes_restart_with_syncs_of_2_s(self) -> None:
        self.restart_all(2000)
