"""Wall clocks that jump or are wrong, and monotonic clocks that freeze or are slewed: expiry and leases still hold."""

from __future__ import annotations

import contextlib
import time

import recipes
import support
from harness.nodes import Cluster, Node, poll
from recipes import KEYS, YEAR, ClockCluster, RecipeTest, running
from support import NetworkTest

HOUR = 3600
SHORT_KEYS = [f"short:{index}" for index in range(300)]
SHORT_SECONDS = 2
# Expiry and delayed flushes have a resolution of one second.
GONE_SECONDS = SHORT_SECONDS + 1.2
# The fastest that chrony slews by default.
SLEW_RATE = 1 / 12


class ClockTest(RecipeTest):
    def make(self, count: int, **options) -> Cluster:
        return ClockCluster(support.henge, count, **options)

    def assert_gone(self, cluster: Cluster, keys: list[str], since: float) -> None:
        """The keys, which had `SHORT_SECONDS` to live at `since`, miss at every node once that time is over."""
        time.sleep(max(0, since + GONE_SECONDS - time.monotonic()))
        self.acknowledged.update(dict.fromkeys(keys))
        self.assert_nothing_lost(cluster)

    def flush_later(self, node: Node) -> float:
        self.assertEqual(recipes.ask(node, [f"flush_all {SHORT_SECONDS}"]), ["OK"])
        return time.monotonic()

    # The items must be read before they expire.
    @support.long
    @support.quiet
    def test_a_delayed_flush_removes_what_was_written_while_a_clock_was_a_year_ahead(self) -> None:
        cluster = self.cluster()
        n1, n2, _ = cluster.nodes
        cluster.clocks["n2"].offset = YEAR
        self.write(n2, "old")
        cluster.clocks["n2"].offset = 0
        self.assert_service(cluster, "clock a year ahead")
        flushed = self.flush_later(n1)
        self.assertEqual(self.lost(n1), [])
        self.assert_gone(cluster, KEYS, flushed)
        self.write(n2, "new")
        self.assert_nothing_lost(cluster)

    @support.long
    def test_a_delayed_flush_holds_on_replicas_after_a_clock_jump_and_a_failover(self) -> None:
        cluster = self.cluster(arguments=("--reads", "nearest"))
        n1, n2, _ = cluster.nodes
        cluster.clocks["n2"].offset = YEAR
        self.write(n2, "old")
        cluster.clocks["n2"].offset = 0
        flushed = self.flush_later(n1)
        self.kill(cluster, n2)
        self.assert_service(cluster, "failover before a delayed flush")
        self.assert_gone(cluster, KEYS, flushed)

    def jump(self, seconds: int, fault: str) -> None:
        cluster = self.cluster()
        n1, n2, _ = cluster.nodes
        self.write(n1, "long", ttl=HOUR // 2)
        cluster.clocks["n2"].offset = seconds
        self.write(n2, "short", SHORT_KEYS, ttl=SHORT_SECONDS)
        written = time.monotonic()
        over = support.deadline(1)
        while not over():
            for node in cluster.nodes:
                self.assertEqual(len(recipes.read(node, KEYS)), len(KEYS), f"items expired early at {node.name}")
            time.sleep(0.1)
        cluster.clocks["n2"].offset = 0
        self.assert_service(cluster, fault)
        self.assert_gone(cluster, SHORT_KEYS, written)

    @support.long
    def test_expiry_is_unchanged_by_a_clock_that_is_an_hour_ahead_for_a_second(self) -> None:
        self.jump(HOUR, "clock an hour ahead")

    @support.long
    def test_expiry_is_unchanged_by_a_clock_that_is_an_hour_behind_for_a_second(self) -> None:
        self.jump(-HOUR, "clock an hour behind")

    @support.long
    def test_a_wrong_cluster_time_is_reported_until_the_advised_restart(self) -> None:
        cluster = self.cluster(start=False)
        for clock in cluster.clocks.values():
            clock.offset = 2 * HOUR
        cluster.start_all()
        cluster.wait_ready()
        cluster.wait_settled()
        for clock in cluster.clocks.values():
            clock.offset = 0

        def is_reported(command: str) -> bool:
            return "the cluster time is" in cluster.run(command, via="n1").stdout

        poll("the warning", time.monotonic() + 30, lambda: is_reported("status"))
        self.assertTrue(is_reported("doctor"))
        restart = cluster.run("restart", "--all", via="n1")
        self.assertEqual(restart.returncode, 0, restart.stderr)
        poll("the correction", time.monotonic() + 30, lambda: not is_reported("status"))

    def start_with_offset(self, seconds: int, fault: str) -> None:
        cluster = self.cluster()
        n1, n2, _ = cluster.nodes
        self.write(n1, "long", ttl=HOUR // 2)
        self.stop(cluster, n2)
        self.write(n1, "long", [f"later:{index}" for index in range(300)], ttl=HOUR // 2)
        cluster.clocks["n2"].offset = seconds
        self.start(cluster, n2)
        self.assert_service(cluster, fault)
        cluster.wait_settled()
        self.write(n2, "short", SHORT_KEYS, ttl=SHORT_SECONDS)
        written = time.monotonic()
        self.assert_nothing_lost(cluster)
        # Its replicas take over, and must agree on the expiry times.
        self.stop(cluster, n2)
        self.assert_gone(cluster, SHORT_KEYS, written)

    # The items must be read before they expire.
    @support.long
    @support.quiet
    def test_expiry_is_unchanged_by_a_node_that_starts_a_year_ahead(self) -> None:
        self.start_with_offset(YEAR, "start a year ahead")

    # The items must be read before they expire.
    @support.long
    @support.quiet
    def test_expiry_is_unchanged_by_a_node_that_starts_a_year_behind(self) -> None:
        self.start_with_offset(-YEAR, "start a year behind")


class LeaseTest(RecipeTest, NetworkTest):
    def assert_replies_not_stale(self, node: Node, client: recipes.Client, count: int) -> None:
        """A node without a lease closes the connection instead if an event-loop iteration takes long."""
        with contextlib.suppress(ConnectionError):
            for key, value in client.values(count):
                self.assert_not_stale(node, {key: value})

    def pause_with_frozen_clock(self, fault: str, *, receives: bool) -> None:
        """The wall clock goes on during the pause. With `receives`, packets from peers wait for the node afterwards."""
        cluster = self.cluster(own_clocks=True)
        paused, other = recipes.followers(cluster)
        others = [node for node in cluster.nodes if node is not paused]
        self.write(other, "old")
        keys = recipes.keys_of(paused, 60)
        client = recipes.Client(paused)
        self.addCleanup(client.close)
        client.ask(["version"])
        cluster.pause(paused.name)
        began = time.monotonic()
        if not receives:
            cluster.network.split([paused.name], [node.name for node in others])
        self.assert_service(cluster, "node paused", on=others)
        self.delete(other, keys)
        # These requests already wait when the node continues.
        client.send(f"get {key}" for key in keys)
        cluster.clocks[paused.name].freeze(time.monotonic() - began)
        cluster.resume(paused.name)
        self.assert_not_stale(paused, recipes.try_read(paused, keys))
        cluster.network.heal()
        healed = time.monotonic()
        self.assert_replies_not_stale(paused, client, len(keys))
        self.assert_service(cluster, fault, since=healed)
        self.assert_nothing_lost(cluster)

    def test_a_paused_machine_whose_monotonic_clock_froze_serves_no_deleted_key(self) -> None:
        self.pause_with_frozen_clock("paused machine with a frozen clock", receives=False)

    @support.long
    def test_a_paused_process_whose_monotonic_clock_froze_serves_no_deleted_key(self) -> None:
        self.pause_with_frozen_clock("paused process with a frozen clock", receives=True)

    @support.long
    def test_a_lease_ends_in_time_on_a_clock_that_is_slewed(self) -> None:
        cluster = self.cluster(own_clocks=True)
        slow, other = recipes.followers(cluster)
        self.write(other, "old")
        keys = recipes.keys_of(slow, 20)
        cluster.clocks[slow.name].slew(-SLEW_RATE)
        self.assert_steady(cluster, 1)
        client = recipes.Client(slow)
        self.addCleanup(client.close)
        cluster.network.split([slow.name], [node.name for node in running(cluster) if node is not slow])
        # Acknowledged as soon as the voters consider the lease over. The old primary must do so too.
        self.delete(other, keys)
        client.send(f"get {key}" for key in keys)
        self.assert_replies_not_stale(slow, client, len(keys))
        cluster.network.heal()
        self.assert_service(cluster, "partition with a slewed clock")
        self.assert_nothing_lost(cluster)
