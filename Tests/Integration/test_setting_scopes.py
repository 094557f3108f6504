"""Settings that must be equal on all nodes: what is compared."""

from __future__ import annotations

import re

import support
from released import interfaces
from test_upgrade import RollingTest

DIFFERENT = {
    "client.disable-flush-all": ("--disable-flush-all",),
    "client.disable-watch": ("--disable-watch",),
    "client.listings": ("--listings", "node"),
    "admin.prefix-separator": ("--prefix-separator", "/"),
    "admin.hide-keys": ("--admin-hide-keys",),
    "cluster.finalize-delay": ("--finalize-delay", "1h"),
    "cluster.forget-after": ("--forget-after", "1h"),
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
