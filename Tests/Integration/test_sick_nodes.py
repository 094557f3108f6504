"""A node that runs badly is quarantined and returns, without a stale value or a lost item."""

from __future__ import annotations

import contextlib
import subprocess
import time
from collections.abc import Iterator

import support
from harness import load, workload
from harness.checker import Checker
from harness.network import NetworkCluster
from harness.nodes import Cluster, http_get, poll
from harness.periodic import periodically
from support import NetworkTest, reports

HEALTHY, SICK = ["n1", "n2"], "n3"
BEGUN, ENDED = "a sick node was quarantined", "a quarantine has ended"
PATIENCE_SECONDS = 60.0
CALM_SECONDS = 15 * 60
# Well below a pause of the sick node and a retransmission timeout.
SLOW_SECONDS = 0.09


def log(cluster: Cluster) -> str:
    return cluster.log_tail("n1", 10_000)


def stutter(cluster: Cluster, name: str = SICK) -> contextlib.AbstractContextManager[None]:
    def pause() -> None:
        cluster.pause(name)
        time.sleep(0.35)
        cluster.resume(name)

    return periodically(0.05, pause)


@contextlib.contextmanager
def bad_network(cluster: NetworkCluster, names: list[str], **rule: float) -> Iterator[None]:
    """The rule applies to all packets to these nodes."""
    cluster.network.set(cluster.network.names, names, **rule)
    try:
        yield
    finally:
        cluster.network.heal()


def flap(cluster: NetworkCluster) -> contextlib.AbstractContextManager[None]:
    def unplug() -> None:
        cluster.network.split(HEALTHY, [SICK])
        time.sleep(1.2)
        cluster.network.heal()

    return periodically(3, unplug)


def quarantined(cluster: Cluster) -> list[str]:
    return [member["name"] for member in cluster.status("n1")["members"] if member.get("impairment") == "quarantined"]


def await_quarantine(cluster: Cluster, *names: str) -> None:
    until = time.monotonic() + PATIENCE_SECONDS
    poll(f"the quarantine of {names}", until, lambda: quarantined(cluster) == list(names), 0.3)


class SickNodeTest(NetworkTest):
    @contextlib.contextmanager
    def loaded(self, cluster: Cluster, ready: list[str] | None = None) -> Iterator[load.Load]:
        """Clients use the healthy nodes meanwhile. Then the nodes in `ready`, or all, must have every item."""
        checker, keys = self.filled(cluster, 2_000)
        addresses, sizes = self.addresses(cluster, *HEALTHY), workload.Uniform(100, 4_000)
        with load.Load(addresses, keys, checker, seed=support.seed, pause=0.01, sizes=sizes) as running:
            yield running
            cluster.wait_ready(ready)
            cluster.wait_settled(ready)
        self.assertEqual(running.broken, [])
        self.assertEqual(load.sweep(checker, self.addresses(cluster, *(ready or [])), keys).errors, 0)
        self.assert_true_to(checker, cluster)

    def quarantine(self, cluster: Cluster, fault: contextlib.AbstractContextManager[None], evidence: str) -> None:
        def is_fast() -> bool:
            running.take_longest()
            running.progress(300)
            return running.take_longest() < SLOW_SECONDS

        with self.loaded(cluster) as running:
            with fault:
                began = time.monotonic()
                until = began + PATIENCE_SECONDS
                poll("the quarantine", until, lambda: BEGUN in log(cluster))
                reports.append(f"quarantined after {time.monotonic() - began:.1f} s")
                self.assertRegex(log(cluster), f"{BEGUN}.*{evidence}")
                poll("fast answers", until, is_fast)
                poll("/readyz fails", until, lambda: http_get(cluster.node(SICK).admin, "/readyz")[0] == 503)
                self.assertNotIn(ENDED, log(cluster))
            poll("the return", time.monotonic() + PATIENCE_SECONDS, lambda: ENDED in log(cluster))
        self.assertEqual(log(cluster).count(BEGUN), 1)

    @support.long
    def test_a_node_that_stutters(self) -> None:
        cluster = self.cluster()
        self.quarantine(cluster, stutter(cluster), "was paused")

    @support.long
    def test_a_node_that_loses_packets(self) -> None:
        cluster = self.cluster()
        self.quarantine(cluster, bad_network(cluster, [SICK], loss=0.05), "packet loss")

    @support.long
    def test_a_node_that_loses_large_packets(self) -> None:
        cluster = self.cluster()
        self.quarantine(cluster, bad_network(cluster, [SICK], bytes_max=1_200), "large packets")

    @support.long
    def test_a_node_whose_port_flaps(self) -> None:
        cluster = self.cluster()
        self.quarantine(cluster, flap(cluster), "was unreachable")

    @support.long
    def test_two_nodes_of_five_that_stutter(self) -> None:
        cluster = self.cluster(5, replicas=2)
        with self.loaded(cluster):
            with stutter(cluster, "n4"), stutter(cluster, "n5"):
                await_quarantine(cluster, "n4", "n5")
            await_quarantine(cluster)

    @support.long
    def test_a_node_leaves_the_ring_if_its_items_fit(self) -> None:
        cluster = self.cluster(arguments=("--fill-delay", "2s"))
        with self.loaded(cluster), stutter(cluster):
            until = time.monotonic() + PATIENCE_SECONDS
            poll("a ring of two", until, lambda: cluster.status("n1")["ring"]["members"] == 2, 0.3)

    @support.long
    def test_a_quarantine_evicts_nothing_from_full_nodes(self) -> None:
        cluster = self.cluster(memory="32M", arguments=("--fill-delay", "2s"))
        keys = [f"key:{index}" for index in range(9_000)]
        checker = Checker(keys)
        load.fill(checker, self.addresses(cluster), keys, seed=support.seed, sizes=lambda _: 4_000)
        with load.Load(self.addresses(cluster, *HEALTHY), keys, checker, seed=support.seed, pause=0.01):
            with stutter(cluster):
                until = time.monotonic() + PATIENCE_SECONDS
                poll("the warning", until, lambda: "its slices lack a replica" in str(cluster.status("n1")), 0.3)
                self.assertEqual(cluster.status("n1")["ring"]["members"], 3)
            await_quarantine(cluster)
            cluster.wait_settled()
        self.assertEqual(load.sweep(checker, self.addresses(cluster), keys).errors, 0)
        self.assert_true_to(checker, cluster)

    @support.long
    def test_the_drain_of_a_node_that_loses_packets_ends(self) -> None:
        cluster = self.cluster(4)
        with self.loaded(cluster, ready=["n1", "n2", "n4"]), bad_network(cluster, [SICK], loss=0.05):
            await_quarantine(cluster, SICK)
            cluster.drain(SICK)

    @support.long
    def test_a_node_that_loses_large_packets_is_removed_as_its_drain_advises(self) -> None:
        cluster = self.cluster(4)
        with self.loaded(cluster, ready=["n1", "n2", "n4"]), bad_network(cluster, [SICK], bytes_max=1_200):
            await_quarantine(cluster, SICK)
            until = time.monotonic() + PATIENCE_SECONDS
            poll("no slices", until, lambda: cluster.member(SICK, via="n1")["copies"] == 0, 0.3)
            self.assertNotIn("henge forget", cluster.run("status", via="n1").stdout)
            refused = cluster.run("drain", SICK, via="n1", timeout=PATIENCE_SECONDS)
            self.assertNotEqual(refused.returncode, 0)
            self.assertRegex(refused.stderr, f"(?s){SICK} loses large packets.*stop its process.*henge forget {SICK}")
            cluster.stop(SICK, timeout=PATIENCE_SECONDS)
            until = time.monotonic() + PATIENCE_SECONDS
            poll("the removal", until, lambda: cluster.run("forget", SICK, via="n1").returncode == 0, 0.5)

    @support.long
    def test_repeated_planned_restarts_quarantine_nobody(self) -> None:
        cluster = self.cluster()
        with self.loaded(cluster):
            for _ in range(4):
                cluster.stop(SICK)
                cluster.start(SICK)
                cluster.wait_ready()
        self.assertNotIn(BEGUN, log(cluster))

    @support.long
    def test_distance_and_loss_at_all_nodes_quarantine_nobody(self) -> None:
        cluster = self.cluster()
        with self.loaded(cluster):
            for names, rule in (([SICK], {"delay": 0.04}), ([*HEALTHY, SICK], {"loss": 0.03})):
                with bad_network(cluster, names, **rule):
                    time.sleep(12)
        self.assertNotIn(BEGUN, log(cluster))

    @support.long
    def test_with_the_setting_off_status_only_warns(self) -> None:
        cluster = self.cluster(start=False)
        for node in cluster.nodes:
            node.arguments = (*node.arguments, "--quarantine", "false")
        cluster.start_all()
        cluster.wait_ready()
        with self.loaded(cluster), stutter(cluster):
            until = time.monotonic() + PATIENCE_SECONDS
            poll("the warning", until, lambda: "cluster.quarantine is false" in str(cluster.status("n1")), 0.5)
        self.assertNotIn(BEGUN, log(cluster))


class CalmTest(support.ClusterTest):
    @support.long
    def test_15_minutes_beside_a_busy_core_quarantine_nobody(self) -> None:
        cluster = self.cluster(5)
        checker, keys = self.filled(cluster, 2_000)
        with load.Load(self.addresses(cluster), keys, checker, seed=support.seed, pause=0.02) as running:
            subprocess.run(["timeout", str(CALM_SECONDS), "sh", "-c", "while :; do :; done"], check=False)
        self.report(running.counts, checker)
        self.assertNotIn(BEGUN, log(cluster))
        self.assert_true_to(checker, cluster)
