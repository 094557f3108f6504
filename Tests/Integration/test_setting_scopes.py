"""Settings that must be equal on all nodes: what is compared, and how they pass between releases."""

from __future__ import annotations

import re

import support
from harness.gateways import add_key
from released import directories, interfaces
from test_upgrade import NAMES, RollingTest, released_program
from test_users import Talk

DIFFERENT = {
    "client.disable-flush-all": ("--disable-flush-all",),
    "client.disable-watch": ("--disable-watch",),
    "client.listings": ("--listings", "node"),
    "admin.prefix-separator": ("--prefix-separator", "/"),
    "admin.hide-keys": ("--admin-hide-keys",),
    "cluster.finalize-delay": ("--finalize-delay", "1h"),
    "cluster.quarantine": ("--quarantine", "false"),
    "store.save-on-stop": ("--save-on-stop",),
    "client.backlog": ("--backlog", "77"),
    "store.compression": ("--compression", "lz4"),
}


class ClusterSettingsTest(RollingTest):
    def shown(self, command: str, via: str = "n1") -> str:
        return " ".join(self.nodes.run(command, via=via).stdout.split())

    def test_doctor_compares_what_the_reference_calls_cluster_wide(self) -> None:
        page = interfaces.output(support.henge, "manual", "--markdown", "configuration")
        scopes = dict(re.findall(r"(?s)### `(.*?)`.*?\| (yes|no) \|\n", page))
        documented = [key for key in DIFFERENT if scopes[key] == "yes"]
        self.assertEqual(documented, list(DIFFERENT)[:-2])
        self.cluster(2, start=False).node("n2").arguments = sum(DIFFERENT.values(), ())
        self.start("n1", "n2")

        def compared() -> list[str]:
            report = self.shown("doctor")
            return [key for key in DIFFERENT if key in report]

        self.assertEqual(self.until("a finding", compared), documented)

    @support.long
    def test_new_settings_wait_for_finalization_and_spare_an_old_gateway(self) -> None:
        cluster = self.cluster(start=False, arguments=("--cache-aside", "page:"))
        # At cluster version 3.
        directories.restore("0.4", cluster)
        key = add_key(support.henge, cluster.directory / "gateways", "web")
        new = ("--cache-aside-hold-off", "2s", "--cache-aside-observe", "*", "--cache-aside-except", "lock:")
        for node in cluster.nodes:
            node.arguments += ("--gateways-file", str(cluster.directory / "gateways"))
        for node in cluster.nodes[1:]:
            node.arguments += new
        self.start(*NAMES)
        self.until("the warning", lambda: "need cluster version 4" in self.shown("status", "n2"))
        for name in NAMES:
            self.assertNotRegex(self.shown("status", name), "differ|is configured with")
        cluster.node("n1").arguments += new
        self.restart("n1")
        self.henge("upgrade", "finalize", "--yes")
        for node in cluster.nodes:
            self.until("the hold-off", lambda log=node.log: "cache-aside.hold-off=2000ms" in log.read_text())
            self.assertNotIn("settings differ", node.log.read_text())
        with cluster.gateway(released_program("0.4"), "--gateway-key-file", str(key)) as gateway:
            talk = Talk(gateway.client)
            self.addCleanup(talk.close)
            self.until("a write", lambda: talk.set("page:1", "x") == "STORED")
