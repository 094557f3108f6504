"""Machines that pause with all of their clocks stopped, and the defaults that follow from trust in the clock."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import time
from collections.abc import Callable

import recipes
import support
from harness import gateways
from harness.gateways import Gateway
from harness.network import NetworkCluster
from harness.nodes import Node, is_stopped, poll
from recipes import RecipeTest
from support import NetworkTest
from test_gateway import Gateways, soon
from test_local_reads import LOCAL

REPLICA_READS = "henge_copy_reads_total"
MIGRATION_SECONDS = (0.05, 0.2, 0.5)


class StoppedClockTest(RecipeTest, NetworkTest):
    def begin(self, clock: str, *, has_host_clock: bool = False) -> NetworkCluster:
        """Three nodes, and `self.host`, a machine for a gateway."""
        cluster = self.cluster(4, start=False, own_clocks=True)
        self.host, file = cluster.nodes.pop(), cluster.directory / "gateways"
        self.gateway_arguments = ("--gateway-key-file", str(gateways.add_key(support.henge, file, "web")))
        self.gateway_arguments += ("--clock", clock)
        recipes.set_seeds(cluster.nodes, cluster.nodes)
        for node in cluster.nodes:
            node.arguments = ("--gateways-file", str(file), "--clock", clock)
        for each in cluster.clocks.values() if has_host_clock else ():
            each.set_host_clock(works=True)
        support.start_settled(cluster)
        return cluster

    def gateway(self, cluster: NetworkCluster) -> Gateway:
        places, launcher = (self.host.client, self.host.admin), cluster.launcher(self.host)
        return self.enterContext(Gateway(cluster, arguments=self.gateway_arguments, places=places, launcher=launcher))

    def stale_after_pause(
        self,
        cluster: NetworkCluster,
        machine: Node,
        pid: int,
        keys: list[str],
        writer: Node,
        seconds: float,
        local_reads: Callable[[], float] | None = None,
    ) -> list[str]:
        """The keys that a machine still returns, although they were deleted while it was paused and cut off."""
        self.write(writer, "old", keys)
        reads = [f"get {key}" for key in keys]
        with contextlib.closing(recipes.Client(machine)) as client, contextlib.closing(recipes.Client(writer)) as other:
            # A key that has been written is held after a second, or after some refusals.
            is_warm, is_late, before = support.deadline(2.5), support.deadline(30), local_reads and local_reads()
            while not is_warm() or (local_reads and local_reads() == before):
                self.assertFalse(is_late(), f"{machine.name} reads nothing locally")
                client.send(reads)
                self.assertEqual(len(list(client.values(len(keys)))), len(keys))
                time.sleep(0.005)
            os.kill(pid, signal.SIGSTOP)
            poll("the pause", time.monotonic() + 10, lambda: is_stopped(pid), interval=0.001)
            began = time.monotonic()
            cluster.network.split([machine.name], [node.name for node in cluster.nodes if node is not machine])
            self.assertEqual(set(other.ask([f"delete {key}" for key in keys])), {"DELETED"})
            time.sleep(max(0, began + seconds - time.monotonic()))
            client.send(reads)
            cluster.clocks[machine.name].stop(time.monotonic() - began)
            os.kill(pid, signal.SIGCONT)
            # It gets time to answer before it can hear from any node.
            time.sleep(0.1)
            cluster.network.heal()
            stale = []
            # A node without a lease may close the connection instead.
            with contextlib.suppress(ConnectionError):
                stale.extend(key for key, _ in client.values(len(keys)))
        cluster.wait_settled()
        return stale

    def assert_migrations_are_safe(self, cluster: NetworkCluster, *, uses_leases: bool) -> None:
        gateway = self.gateway(cluster)
        for seconds in MIGRATION_SECONDS:
            paused, writer = recipes.followers(cluster)
            # The paused node is the replica of some, and lacks the others.
            keys = recipes.keys_of(writer, 12)
            for machine, pid in ((paused, paused.process.pid), (self.host, gateway.pid)):
                with self.subTest(machine=machine.name, seconds=seconds):
                    counter = (lambda: gateway.metrics()[LOCAL]) if uses_leases and machine is self.host else None
                    self.assertEqual(self.stale_after_pause(cluster, machine, pid, keys, writer, seconds, counter), [])
        pages = [cluster.metrics(name) for name in cluster.clients()]
        of_nodes = [sum(page.get(each, 0) for page in pages) for each in (REPLICA_READS, LOCAL)]
        self.assertEqual([count > 0 for count in (*of_nodes, gateway.metrics()[LOCAL])], [uses_leases] * 3)

    @support.long
    def test_with_an_untrusted_clock_no_replica_or_gateway_serves_a_deleted_key(self) -> None:
        self.assert_migrations_are_safe(self.begin("untrusted"), uses_leases=False)

    @support.long
    def test_with_a_clock_of_the_host_they_use_leases_and_serve_no_deleted_key(self) -> None:
        self.assert_migrations_are_safe(self.begin("auto", has_host_clock=True), uses_leases=True)

    @support.long
    def test_with_a_clock_of_the_host_a_primary_serves_no_deleted_key_after_three_seconds(self) -> None:
        cluster = self.begin("auto", has_host_clock=True)
        paused, writer = recipes.followers(cluster)
        keys = recipes.keys_of(paused, 12)
        self.assertEqual(self.stale_after_pause(cluster, paused, paused.process.pid, keys, writer, 3), [])

    @support.long
    def test_a_node_whose_host_clock_fails_serves_without_leases_and_says_so(self) -> None:
        cluster = self.begin("auto", has_host_clock=True)
        node = cluster.node("n2")
        self.write(node, "old")
        self.assertNotIn("withoutLocalReads", cluster.status("n2"))
        cluster.clocks["n2"].set_host_clock(works=False)
        soon("the report", lambda: "node n2: the host's clock device has stopped" in self.status_text(cluster))
        before = [cluster.metrics("n2")[name] for name in (REPLICA_READS, LOCAL)]
        for _ in range(5):
            self.assertEqual(len(recipes.read(node, recipes.KEYS)), len(recipes.KEYS))
        self.assertEqual([cluster.metrics("n2")[name] for name in (REPLICA_READS, LOCAL)], before)

    def status_text(self, cluster: NetworkCluster) -> str:
        return " ".join(cluster.run("status", via="n1").stdout.split())


class DefaultsTest(Gateways):
    def test_local_reads_are_on_at_loopback_and_status_and_doctor_name_the_exceptions(self) -> None:
        cluster = self.cluster(start=False, replicas=0)
        cluster.node("n3").arguments = ("--clock", "untrusted")
        support.start_settled(cluster)
        plain = self.gateway(cluster)
        doubtful = self.enterContext(
            Gateway(cluster, "g2", arguments=("--clock", "untrusted"), seeds=cluster.node("n2").cluster_address)
        )
        talks = [self.talk(each.client) for each in (plain, cluster.node("n1"), doubtful, cluster.node("n3"))]

        def are_local() -> bool:
            self.assertEqual({talk.get(f"key:{number}") for talk in talks for number in list(range(10)) * 3}, {None})
            return plain.metrics()[LOCAL] > 0 and cluster.metrics("n1")[LOCAL] > 0

        soon("local reads", are_local)
        self.assertEqual((doubtful.metrics()[LOCAL], cluster.metrics("n3").get(LOCAL, 0)), (0, 0))

        def named(report: dict) -> list[tuple[list[str], list[str], bool]]:
            gaps = report.get("withoutLocalReads", [])
            return [(gap["nodes"], gap["gateways"], "cluster.clock" in gap["cause"]) for gap in gaps]

        expected = [(["n3"], ["g2"], True)]
        soon("both in the status", lambda: named(cluster.status("n1")) == expected)
        self.assertEqual(named(json.loads(cluster.run("doctor", "-o", "json", via="n1").stdout)), expected)
        for command in ("status", "doctor"):
            done = cluster.run(command, via="n1")
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertIn("no local reads at node n3 and gateway g2", " ".join(done.stdout.split()))

    @support.long
    def test_no_restart_evicts_for_a_near_cache(self) -> None:
        file = self.directory / "henge.toml"
        file.write_text("[client]\nlocal-reads = false\n")
        cluster = self.cluster(2, replicas=0, memory="16M", arguments=("--config", str(file)))
        node, keys = cluster.node("n1"), [f"key:{number}" for number in range(4000)]

        def fill() -> list[str]:
            """Returns the keys that the full stores have."""
            recipes.ask(node, [recipes.set_command(key, os.urandom(5000).hex()) for key in keys], timeout=60)
            self.assertGreater(cluster.metrics("n1")["memcached_items_evicted_total"], 0)
            return present()

        def present() -> list[str]:
            replies = recipes.ask(node, [f"mg {key} u" for key in keys])
            return [key for key, reply in zip(keys, replies, strict=True) if reply == "HD"]

        def assert_restart_keeps(kept: list[str]) -> None:
            cluster.run("restart", "--all", via="n1").check_returncode()
            cluster.wait_settled()
            self.assertEqual(present(), kept)

        def causes() -> str:
            return " ".join(gap["cause"] for gap in cluster.status("n1").get("withoutLocalReads", []))

        whole = fill()
        file.write_text("")
        assert_restart_keeps(whole)
        soon("the full stores in the status", lambda: "no free memory" in causes())

        self.assertEqual(recipes.ask(node, ["flush_all"]), ["OK"])
        soon("room for the near caches", lambda: not causes())
        smaller = fill()
        self.assertLess(len(smaller), 0.97 * len(whole))
        assert_restart_keeps(smaller)
        soon("the near caches again", lambda: not causes())
