"""Local reads, responses of replicas and the default of `cluster.reads` beside the previous release."""

from __future__ import annotations

import contextlib
import json
import re

import support
from harness.gateways import Gateway
from test_default_reads import REPLICA_READS
from test_gateway_writes import CheckedWriter
from test_local_reads import LOCAL
from test_local_reads_at_nodes import AT_ONCE
from test_upgrade import NAMES, NEWEST, PREVIOUS, MixedTest
from test_users import Talk


class ReadsUpgradeTest(MixedTest):
    def assert_prompt_writes(self, gateway: Gateway, title: str) -> None:
        with contextlib.closing(Talk(gateway.client)) as talk:
            writer = CheckedWriter([talk], [gateway.pid, *self.nodes.process_ids().values()])
            self.assertEqual(writer.slow_writes(title, 1000), [])

    @support.long
    def test_a_gateway_of_the_release_works_with_new_nodes_that_read_locally(self) -> None:
        cluster = self.cluster(arguments=AT_ONCE)
        self.wait_at(NEWEST)
        gateway = self.enterContext(cluster.gateway(self.old))
        self.assert_prompt_writes(gateway, "the released gateway")
        with self.verified_load(300, gateway=gateway) as running:
            self.until("local reads", lambda: cluster.metrics("n1")[LOCAL] > 100)
            self.hot_restart("n2", self.new)
            running.progress(2000)
        self.assertEqual(sum(cluster.metrics(name)["henge_gateway_links_refused_total"] for name in NAMES), 0)

    @support.long
    def test_a_new_gateway_works_with_nodes_of_the_release_and_reads_locally_after_finalization(self) -> None:
        cluster = self.cluster(start=False)
        for name in NAMES:
            cluster.install(name, self.old)
        self.start(*NAMES)
        with cluster.gateway(self.new) as gateway:
            self.assert_prompt_writes(gateway, "without local reads")
        gateway = self.enterContext(cluster.gateway(self.new, *AT_ONCE))
        self.assert_prompt_writes(gateway, "with local reads")
        with self.verified_load(300, gateway=gateway) as running:
            for name in NAMES:
                running.progress(2000)
                self.assertEqual(cluster.metrics(name)["henge_gateway_links_refused_total"], 0)
                self.hot_restart(name, self.new)
            running.progress(2000)
            self.assertEqual(gateway.metrics()[LOCAL], 0)
            self.finalize()
            self.until("local reads", lambda: gateway.metrics()[LOCAL] > 100)
        self.assert_prompt_writes(gateway, "after finalization")

    @support.long
    def test_mixed_values_of_cluster_reads_raise_no_warning_in_an_upgrade(self) -> None:
        """n1 has the release's default, n2 the release with `nearest`, and n3 the present default and local reads."""
        cluster = self.cluster(start=False)
        cluster.install("n1", self.old)
        cluster.install("n2", self.old)
        cluster.configure("n2", reads="nearest")
        cluster.node("n3").arguments = AT_ONCE
        self.start(*NAMES)
        self.wait_at(PREVIOUS)
        with self.verified_load(300):
            self.until("replicas answer", lambda: all(cluster.metrics(name)[REPLICA_READS] for name in ("n2", "n3")))
        self.assertEqual(cluster.metrics("n3")[LOCAL], 0)
        for name in NAMES:
            for program in (self.old, self.new):
                # To a node of the release, another program version is a problem in itself.
                checks = self.henge("doctor", via=name, program=program, code=0 if name == "n3" else 3)
                self.assertLessEqual(set(re.findall(r"\bt?here ([\w.-]+)=", checks)), {"version"})
                for shown in (checks, self.henge("status", via=name, program=program)):
                    self.assertNotRegex(shown, r"cluster\.reads|reads=|--reads|nearest")
                self.assertIn("cluster.reads", self.henge("config", "diff", via=name, program=program))
            self.assertNotIn("reads", json.dumps(cluster.status(name).get("warnings", [])))
