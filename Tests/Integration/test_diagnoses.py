"""What `status` and `doctor` say of starved, delayed and dead nodes is true."""

from __future__ import annotations

import contextlib
import json
import re
import socket
import time

import support
from harness.nodes import Cluster, poll
from harness.periodic import periodically
from support import ClusterTest, NetworkTest, reports

PATIENCE_SECONDS = 60.0


def soon(what, check):
    return poll(what, time.monotonic() + PATIENCE_SECONDS, check, 0.2)


def warnings(cluster: Cluster) -> str:
    return "\n".join(cluster.status("n1").get("warnings", []))


def findings(cluster: Cluster, via: str = "n1") -> str:
    report = json.loads(cluster.run("doctor", "-o", "json", via=via).stdout)
    return "\n".join(finding["text"] for finding in report["findings"])


def starved(cluster: Cluster, name: str, running: float, paused: float):
    def pause() -> None:
        cluster.pause(name)
        time.sleep(paused)
        cluster.resume(name)

    return periodically(running, pause)


class DelayTest(NetworkTest):
    @support.long
    def test_a_delayed_node_is_named_and_neither_quarantined_nor_blamed_on_the_mtu(self) -> None:
        cluster = self.cluster()
        cluster.network.set(["n1", "n2"], ["n3"], delay=0.15)
        cluster.network.set(["n3"], ["n1", "n2"], delay=0.15)
        soon("the warning", lambda: "n3 answers slowly" in warnings(cluster))
        self.assertIn("too far apart", warnings(cluster))
        self.assertGreaterEqual(cluster.member("n3", via="n1")["roundTripMicroseconds"], 300_000)
        self.assertRegex(cluster.run("status", "-o", "wide", via="n1").stdout, r"(?m)RTT$(.|\n)*^n3 .* \d{3}ms$")
        for via, words in (("n1", "n3 answers slowly"), ("n3", "round trips from n3 to all other members")):
            found = findings(cluster, via)
            self.assertIn(words, found)
            self.assertNotRegex(found, "MTU|open TCP|open UDP|quarantined")
        cluster.network.heal()
        soon("the end of the warning", lambda: "slowly" not in warnings(cluster))


class StarvationTest(ClusterTest):
    @support.long
    def test_starved_nodes_announce_no_lost_log_and_report_their_pauses(self) -> None:
        cluster = self.cluster(4)
        said = set()
        with contextlib.ExitStack() as stack:
            for index, node in enumerate(cluster.nodes):
                stack.enter_context(starved(cluster, node.name, 0.15, 0.65 + 0.07 * index))
            is_over = support.deadline(20)
            while not is_over():
                said.update(str(cluster.status(node.name, timeout=30)["health"]) for node in cluster.nodes)
        self.assertEqual([text for text in said if re.search("lost their|empty cache", text)], [])
        self.assertTrue(any("this node was paused" in text for text in said), said)

    @support.long
    def test_the_doctor_blames_no_mtu_or_firewall_for_starved_nodes(self) -> None:
        cluster = self.cluster(5, replicas=2)
        with starved(cluster, "n4", 0.05, 0.3), starved(cluster, "n5", 0.05, 0.33):
            for _ in range(3):
                self.assertNotRegex(findings(cluster), "MTU|: open TCP")


def overfill(cluster: Cluster) -> None:
    with socket.create_connection(cluster.node("n1").client) as client, client.makefile("rb") as replies:
        for number in range(8_000):
            client.sendall(b"set k%d 0 0 8000\r\n%s\r\n" % (number, b"v" * 8000))
            assert replies.readline() == b"STORED\r\n"


class RereplicationTest(ClusterTest):
    @support.long
    def test_full_nodes_evict_nothing_after_the_default_delay_until_the_member_is_forgotten(self) -> None:
        cluster = self.cluster(memory="32M", arguments=("--compression", "off"))
        overfill(cluster)
        cluster.kill("n3")
        soon("the forecast", lambda: re.search(r"in \d+ s copies only what fits", warnings(cluster)))
        before = cluster.member("n1", via="n1")["items"]
        soon("the end of the delay", lambda: re.search(r"limited to what fits.* in 86[0-5] s", warnings(cluster)))
        self.assertRegex(cluster.run("doctor", via="n1").stdout, "warning: .*limited to what fits")
        self.assertEqual(cluster.status("n1")["ring"]["members"], 3)
        self.assertEqual(cluster.member("n1", via="n1")["items"], before)
        cluster.run("forget", "n3", "--yes", via="n1")
        soon("all replicas", lambda: cluster.member("n1", via="n1")["copies"] == 16_384)
        self.assertNotIn("evict", warnings(cluster))

    @support.long
    def test_status_and_the_events_say_what_rereplication_into_full_nodes_costs(self) -> None:
        cluster = self.cluster(memory="32M", arguments=("--fill-delay", "10s", "--compression", "off"))
        overfill(cluster)
        self.assertNotIn("evict", warnings(cluster))
        before = sum(member["items"] for member in cluster.status("n1")["members"]) / 2
        cluster.kill("n3")
        warning = soon("the warning", lambda: re.search(r"n3 in \d+ s will evict about (\d+)%", warnings(cluster)))
        events = soon("the event", lambda: [each for each in cluster.events("n1") if each["type"] == "evicting"])
        self.assertRegex(events[0]["detail"], r"slices of n3 evicts about \d+% of the items")

        def is_copied() -> bool:
            status = cluster.status("n1")
            slices = status["ring"]["slices"]
            return slices["settled"] == slices["total"] == status["members"][0]["copies"]

        soon("all replicas", is_copied)
        evicted = 100 - 100 * cluster.member("n1", via="n1")["items"] / before
        reports.append(f"announced {warning[1]}%, evicted {evicted:.0f}%")
        self.assertAlmostEqual(int(warning[1]), evicted, delta=10)
        self.assertNotIn("will evict", warnings(cluster))
