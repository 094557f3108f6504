"""Reads do not wait for a failover."""

from __future__ import annotations

import support
from harness import impatient_readers
from harness.nodes import Cluster

# Grafana Mimir's default.
TIMEOUT_SECONDS = 0.2
METRIC = "henge_failover_reads_total"


class FailoverReadTest(support.ClusterTest):
    def assert_unnoticed(self, cluster: Cluster, fault: str, *, hits_leader: bool) -> None:
        leader = cluster.status("n1")["leader"]
        victim = next(node.name for node in cluster.nodes if (node.name == leader) == hits_leader)
        others = [node.name for node in cluster.nodes if node.name != victim]
        with impatient_readers.reading(list(cluster.clients(*others).values())) as reads:
            getattr(cluster, fault)(victim)
            reads.wait_for(700)
        support.reports.append(f"{fault} of {victim}: the slowest read took {max(reads.seconds) * 1000:.0f} ms")
        self.assertEqual(([seconds for seconds in reads.seconds if seconds > TIMEOUT_SECONDS], reads.misses), ([], 0))
        self.assertGreater(sum(cluster.metrics(name)[METRIC] for name in others), 0)

    def test_readers_with_a_short_timeout_do_not_notice_a_crash(self) -> None:
        self.assert_unnoticed(self.cluster(), "kill", hits_leader=False)

    def test_readers_of_replicas_do_not_notice_the_crash_of_the_leader(self) -> None:
        self.assert_unnoticed(self.cluster(arguments=("--reads", "nearest")), "kill", hits_leader=True)

    def test_readers_do_not_notice_a_pause_of_the_leader(self) -> None:
        self.assert_unnoticed(self.cluster(), "pause", hits_leader=True)

    @support.long
    def test_readers_do_not_notice_a_pause_with_two_replicas(self) -> None:
        self.assert_unnoticed(self.cluster(4, replicas=2), "pause", hits_leader=False)
