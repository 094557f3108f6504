"""A limit that turns clients away shows in the log and in the status."""

from __future__ import annotations

import socket

import support
from harness.gateways import Gateway
from harness.nodes import Cluster, Node
from test_gateway import soon
from test_gateway_operations import warns
from test_hot_restart import HotRestarts

LIMITS = ("--max-connections", "3", "--max-item-size", "2K")


@support.long
class RefusalTest(HotRestarts):
    def assert_refusals_show(self, cluster: Cluster, server: Node | Gateway) -> None:
        self.assertFalse(warns(cluster, "n1", "connections were refused"))
        self.assertIn("too large", self.talk(server.client).set("key", "x" * 3000))
        for _ in range(20):
            self.enterContext(socket.create_connection(server.client, 5))
        soon("the warning", lambda: warns(cluster, "n1", f"{server.name} in the last minute"))
        for remedy in ("raise client.max-connections", "raise store.max-item-size"):
            soon(f"one line with '{remedy}'", lambda remedy=remedy: server.log.read_text().count(remedy) == 1)

    def test_a_node_reports_its_limits(self) -> None:
        cluster = self.cluster(2, arguments=LIMITS)
        self.assert_refusals_show(cluster, cluster.node("n2"))

    def test_a_gateway_reports_its_limits(self) -> None:
        cluster = self.cluster(1)
        self.assert_refusals_show(cluster, self.enterContext(Gateway(cluster, arguments=LIMITS)))
