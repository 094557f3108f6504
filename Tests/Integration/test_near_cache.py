"""The near cache of real gateways."""

from __future__ import annotations

import json
import subprocess
import sys

import pylibmc

import support
from documents import TOP
from harness import ports
from harness.gateways import WITHOUT_LOCAL_READS, Gateway
from harness.nodes import Cluster, http_get
from test_gateway import Gateways, soon

LARGE = "x" * 100_000
HITS = "henge_near_hits_total"


class NearCacheTest(Gateways):
    def gateway(self, cluster: Cluster, *arguments: object, name: str = "g1") -> Gateway:
        """One whose reads all go to a node."""
        return self.enterContext(Gateway(cluster, name, arguments=[*map(str, arguments)], launcher=WITHOUT_LOCAL_READS))

    def test_all_protocols_share_an_entry_and_see_every_change(self) -> None:
        cluster = self.cluster()
        gateway = self.gateway(cluster)
        text, direct = self.talk(gateway.client), self.talk(cluster.nodes[0].client)
        binary = pylibmc.Client([ports.text_of(gateway.client)], binary=True)
        self.addCleanup(binary.disconnect_all)
        changes = {"append k 0 0 1\r\ny": LARGE + "y", "md k x": "", "delete k": None, "touch k -1": None}
        for change, value in {**changes, "flush_all": None}.items():
            direct.set("k", LARGE)
            self.assertEqual([text.get("k"), text.get("k")], [LARGE, LARGE])
            self.assertEqual(binary.get_multi(["a", "k", "b"]), {"k": LARGE.encode()})
            self.assertEqual(text.ask("mg k v\r\nmn", end="MN"), f"VA {len(LARGE)}\r\n{LARGE}\r\nMN")
            direct.ask(change)
            self.assertEqual(text.get("k"), value, change)

        def agree() -> bool:
            saved = sum(cluster.metrics(name)["henge_gateway_saved_bytes_total"] for name in cluster.clients())
            return saved == gateway.metrics()["henge_near_saved_bytes_total"] >= 10 * len(LARGE)

        def totals() -> dict:
            return json.loads(http_get(cluster.nodes[0].admin, "/v1/overview")[1]).get("total", {})

        soon("the nodes and the gateway count the same bytes", agree)
        soon("the dashboard gets the rate", lambda: "nearSavedBytes" in totals())

    @support.long
    def test_it_works_again_after_restarts_and_can_be_turned_off(self) -> None:
        cluster = self.cluster(1)
        on, off = self.gateway(cluster, "--workers", 2), self.gateway(cluster, "--near-memory", 0, name="g2")
        talks = [self.talk(on.client), self.talk(off.client)]
        restarts = (
            lambda: None,
            lambda: cluster.run("restart", via="n1").check_returncode(),
            lambda: on.run("restart"),
        )
        for letter, restart in zip("abc", restarts, strict=True):
            self.assertEqual(talks[1].set("k", LARGE + letter), "STORED")
            restart()
            before = on.metrics()[HITS]
            self.assertEqual({talk.get("k") for talk in talks * 4}, {LARGE + letter})
            soon("hits are counted", lambda before=before: on.metrics()[HITS] >= before + 2)
        self.assertEqual([off.metrics()[name] for name in (HITS, "henge_near_limit_bytes")], [0, 0])

    # On busy cores a replica answers for a late primary, and reports its own reads for `mg` with `h`.
    @support.long
    @support.quiet
    def test_a_gateway_that_keeps_values_of_every_size_gives_the_replies_of_memcached(self) -> None:
        command = ["setpriv", "--pdeathsig", "INT", sys.executable, TOP / "Tests/Conformance/run.py"]
        command += ["--henge", support.henge, "--seed", str(support.seed)]
        command += ["--through", "gateway", "--generated", "1000"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=1800)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        support.reports.extend(line.strip() for line in done.stdout.splitlines()[-2:])
