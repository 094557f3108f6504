"""Local reads and responses of replicas beside the previous release."""

from __future__ import annotations

import contextlib

import support
from harness.gateways import Gateway
from test_gateway_writes import CheckedWriter
from test_local_reads import LOCAL
from test_local_reads_at_nodes import AT_ONCE
from test_upgrade import NAMES, NEWEST, MixedTest
from test_users import Talk


class ReadsUpgradeTest(MixedTest):
    def assert_prompt_writes(self, gateway: Gateway, title: str) -> None:
        with contextlib.closing(Talk(gateway.client)) as talk:
            writer = CheckedWriter([talk], [gateway.pid, *self.nodes.process_ids().values()])
            self.assertEqual(writer.slow_writes(title, 1000), [])

    def await_local_reads(self, gateway: Gateway) -> None:
        before = gateway.metrics()[LOCAL]
        self.until("local reads", lambda: gateway.metrics()[LOCAL] > before + 100)

    @support.long
    def test_a_gateway_of_the_release_works_with_new_nodes_that_read_locally(self) -> None:
        cluster = self.cluster(arguments=AT_ONCE)
        self.wait_at(NEWEST)
        gateway = self.enterContext(cluster.gateway(self.old))
        self.assert_prompt_writes(gateway, "the released gateway")
        with self.verified_load(300, gateways=[gateway]) as running:
            self.until("local reads", lambda: cluster.metrics("n1")[LOCAL] > 100)
            self.hot_restart("n2", self.new)
            running.progress(2000)
        self.assertEqual(sum(cluster.metrics(name)["henge_gateway_links_refused_total"] for name in NAMES), 0)

    @support.long
    def test_a_new_gateway_reads_locally_from_nodes_of_the_release_and_through_their_upgrade(self) -> None:
        cluster = self.cluster(start=False)
        for name in NAMES:
            cluster.install(name, self.old)
        self.start(*NAMES)
        with cluster.gateway(self.new) as gateway:
            self.assert_prompt_writes(gateway, "with the defaults")
        gateway = self.enterContext(cluster.gateway(self.new, *AT_ONCE))
        self.assert_prompt_writes(gateway, "with local reads")
        with self.verified_load(300, gateways=[gateway]) as running:
            for name in NAMES:
                self.await_local_reads(gateway)
                running.progress(2000)
                self.assertEqual(cluster.metrics(name)["henge_gateway_links_refused_total"], 0)
                self.hot_restart(name, self.new)
            running.progress(2000)
            self.await_local_reads(gateway)
            self.finalize()
            self.await_local_reads(gateway)
        self.assert_prompt_writes(gateway, "after finalization")
