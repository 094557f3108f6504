"""States of real clusters: whether verdict, exit codes and alerts say what clients really meet."""

from __future__ import annotations

import concurrent.futures
import contextlib
import json
import socket
from typing import NamedTuple

import prometheus
import support
from harness.nodes import Node, http_get
from support import NetworkTest, reports
from watched import WatchedTest


class Row(NamedTuple):
    verdict: str
    exit: int
    strict_exit: int
    # Of the requests to the node that gave the verdict.
    answered: str
    # Of the whole cluster, once the state has lasted.
    alerts: str


STATES = {
    # Its port opens when it may serve, so that clients turn to another node at once.
    "young: n1 waits for its seeds": Row("changing", 0, 0, "port closed", ""),
    "three nodes at rest": Row("ok", 0, 0, "all", ""),
    "one stopped on purpose": Row("changing", 0, 0, "all", ""),
    "one drains": Row("changing", 0, 0, "all", ""),
    "one dead, its copies made anew": Row("ok", 0, 0, "all", "NodeMissing"),
    "a relay between two of three": Row("ok", 0, 0, "all", "NodeSick"),
    "one node alone": Row("at risk", 0, 3, "all", "AtRisk"),
    "one of three dead": Row("at risk", 0, 3, "all", "AtRisk NodeMissing ShortOfCopies"),
    "split, the larger side": Row("at risk", 0, 3, "all", "AtRisk Down NodeMissing ShortOfCopies"),
    # The third node is degraded too, because it knows of slices that cannot take writes.
    "no way between two of three": Row("degraded", 3, 3, "some", "Degraded ShortOfCopies"),
    "two of five dead at once": Row("at risk", 0, 3, "all", "AtRisk NodeMissing ShortOfCopies"),
    "split, the smaller side": Row("down", 3, 3, "none", "AtRisk Down NodeMissing ShortOfCopies"),
    "two of three dead": Row("down", 3, 3, "none", "Down NodeMissing ShortOfCopies"),
}
# These tell of the load and of the machine that runs the test, whatever the state is.
IGNORED_ALERTS = {"HengeSlow", "HengeStandsStill", "HengeHitRatioFell"}
LINE = "{:31} {:9} {:<5} {:<9} {:12} {}"
# So many that a tenth of the slices is not missed by chance.
KEYS = 128
# The time-out that clients are told to have.
PATIENCE_SECONDS = 2.0


def is_answered(node: Node, key: bytes) -> bool:
    """Whether the key is stored and read back. On a connection of its own: answers keep their order."""
    wanted = b"STORED\r\nVALUE %s 0 1\r\nx\r\nEND\r\n" % key
    with contextlib.suppress(TimeoutError), socket.create_connection(node.client, PATIENCE_SECONDS) as connection:
        connection.sendall(b"set %s 0 0 1\r\nx\r\nget %s\r\n" % (key, key))
        with connection.makefile("rb") as answers:
            return answers.read(len(wanted)) == wanted
    return False


def answered(node: Node) -> str:
    try:
        with concurrent.futures.ThreadPoolExecutor(KEYS) as pool:
            count = sum(pool.map(lambda index: is_answered(node, b"probe:%d" % index), range(KEYS)))
    except ConnectionRefusedError:
        return "port closed"
    return {0: "none", KEYS: "all"}.get(count, "some")


class StatesTest(WatchedTest, NetworkTest):
    def setUp(self) -> None:
        reports.append(LINE.format("STATE", "VERDICT", "EXIT", "--strict", "ANSWERED", "ALERTS"))

    @support.long
    def test_states_of_one_node(self) -> None:
        self.watch(1)
        self.assert_state("one node alone", "no replicas")

    @support.long
    def test_states_of_three_nodes_from_their_start_to_a_lost_majority(self) -> None:
        cluster = self.watch(3, start=False)
        self.prometheus.wait_for("up")
        cluster.start("n1")
        self.assert_state("young: n1 waits for its seeds", "not part of a cluster yet")
        self.start("n2", "n3")
        self.assert_state("three nodes at rest", "any 1 of 3 nodes may fail")

        leader = cluster.status("n1")["leader"]
        one, other = (node.name for node in cluster.nodes if node.name != leader)
        cluster.network.split([one], [other])
        self.assert_state("a relay between two of three", "fully replicated", via=one)
        cluster.network.heal()
        self.assert_state("three nodes at rest", "healthy", via=one)
        self.prevent_relay(leader, other)
        cluster.network.split([one], [other])
        self.assert_state("no way between two of three", "slices", via=one)
        cluster.network.split([leader], [other])
        self.assert_state("split, the larger side", "2 of 3 nodes left", via=one)
        self.assert_state("split, the smaller side", "no quorum", via=other)
        self.kill(other)
        self.assert_state("one of three dead", "one more failure would lose quorum", via=one)
        self.kill(leader)
        self.assert_state("two of three dead", "no quorum: 1 of 3", via=one)

    @support.long
    def test_states_of_five_nodes(self) -> None:
        cluster = self.watch(5)
        cluster.stop("n5")
        self.assert_state("one stopped on purpose", "n5 stopped, restart expected")
        self.start("n5")

        # A long way makes the drain last until it has been looked at.
        cluster.network.set(cluster.network.names, cluster.network.names, delay=0.03)
        self.order("drain", "n5", "--detach")
        self.assert_state("one drains", "n5 is draining")
        self.order("undrain", "n5")
        cluster.network.heal()
        cluster.wait_settled()

        self.kill("n4", "n5")
        self.assert_state("two of five dead at once", "3 of 5 nodes left")
        cluster.start("n4")
        cluster.wait_ready(["n4"])
        for node in cluster.nodes:
            self.set_fill_delay(node, "1s")
        self.order("brake", "release")
        self.assert_state("one dead, its copies made anew", "any 1 of 4 nodes may fail")

    def assert_state(self, state: str, words: str, via: str = "n1") -> None:
        """Waits for the verdict and the alerts. Clients get one try: what is said by then must be true."""
        wanted = STATES[state]
        prometheus.wait(state, lambda: self.has_verdict(via, wanted.verdict, words))
        self.prometheus.wait_turn()
        prometheus.wait(state, lambda: self.has_alerts(wanted.alerts))
        status = self.watched.run("status", "-o", "json", via=via)
        health = json.loads(status.stdout)["health"]
        strict = self.watched.run("status", "--strict", via=via)
        alerts = short_names(self.prometheus.firing())
        found = Row(health["level"], status.returncode, strict.returncode, answered(self.watched.node(via)), alerts)
        reports.extend([LINE.format(state, *found[:-1], alerts or "none"), f'    "{health["sentence"]}"'])
        self.assertEqual(found, wanted, state)
        code, said = http_get(self.watched.node(via).admin, "/readyz?verbose")
        self.assertEqual(code, 200 if wanted.answered in ("all", "some") else 503, f"{state}: {said}")

    def has_verdict(self, via: str, level: str, words: str) -> bool:
        health = self.watched.status(via)["health"]
        if health["level"] != level or words not in health["sentence"]:
            raise ValueError(f"{via} says {health}")
        return True

    def has_alerts(self, wanted: str) -> bool:
        """These fire, and no other is about to."""
        firing, active = short_names(self.prometheus.firing()), short_names(self.prometheus.active())
        if not wanted == firing == active:
            raise ValueError(f"of '{active}', '{firing}' fire")
        return True


def short_names(alerts: set[str]) -> str:
    return " ".join(sorted(name.removeprefix("Henge") for name in alerts - IGNORED_ALERTS))
