"""Injects each alert's fault into real nodes and checks that the alert fires, the runbook's commands print what it
shows, and its resolution clears the alert. With RECORD_RUNBOOKS=1, the output of this run is written to the runbooks.
"""

from __future__ import annotations

import contextlib
import os
import pathlib
import re
import socket
import tempfile
import time
import unittest
from typing import Iterator

import prometheus
import runbook
import support
from harness import clocks, disk
from harness.gateways import Gateway, add_key
from harness.nodes import Cluster, Node, generate_key
from runbook import Runbook
from support import NetworkTest, reports
from test_disks import SmallDisks
from test_tls import Authority
from test_users import Talk, edit
from watched import WatchedTest, flood, repeating, settings_file, shoppers, traffic

# One pattern per runbook command, for the part of its output that matters. Numbers and times vary between runs; the
# pattern must match both the recorded and the actual output.
ESSENTIALS = {
    "HengeDown": (r"down\W+no quorum: 1 of 3", r"^n2 .* down", r"down +n2"),
    "HengeSilent": (r"^henge: .*admin\.sock", r"Failed to connect", r"henge\.toml.*fill-dealy"),
    "HengeDegraded": (r"degraded\W+[\d,]+ slices", r"^n[23] .* failed", r"degraded.} 1"),
    "HengeAtRisk": (r"at risk\W+2 of 3 nodes left", r"^n2 .* alive +ok +ok", r"down +n3"),
    "HengeNodeMissing": (r"^n3 +down .*:11211", r"down +n3", r"^n3 .* down"),
    "HengeShortOfCopies": (r"under-replicated [1-9]", r"fill-delay.*3600s", r"^n3 .* down"),
    "HengeTaskStalled": (r"cannot\s+reach\s+n3", r"^n1 .*draining", r"^n3 .* down"),
    "HengeSlow": (r"^n1 .* ([5-9]\d|\d{3}) ?ms", r'"read",place="forwarded"} [1-9]', r'peer="n2"} [\d.]*[1-9]'),
    "HengeGatewayErrors": (r"1 gateway", r"denied_total [1-9]", r"links_limit [1-9]"),
    "HengeFalseMisses": (r"reads\s+miss\s+on\s+n1", r'"outage"} [1-9]', r"down +n[23]"),
    "HengeDeletesDropped": (r"dropped\s+on\s+n1", r"dropped_deletes_total [1-9]", r"buffer-memory.*4MiB"),
    "HengeClientsRefused": (r"closed\s+on\s+n1", r"rejected_total [1-9]", r"max_connections 20$"),
    "HengeApplicationUnhealthy": (r"blog\s+has\s+refused\s+logins", r"^127\.0\.0\.1 ", r'"refused_logins"} 1'),
    "HengeOpenMissesOverflow": (r"overflows\s+on\s+n1", r"dropped_total [1-9]", r" 0\.0 ?%.* page$"),
    "HengeHitRatioFell": (r" 0\.0 ?%.* cart$", r"no item", r"evicted_total 0"),
    "HengeEvictsYoungItems": (r"\dM +report$", r'le="300"} [1-9]', r"memory.*16MiB"),
    "HengeMemoryNearLimit": (r"allowed_bytes \d{8,9}$", r"memory.*16MiB", r"^n1 .* up"),
    "HengeClockOff": (r"behind n1's", r"clock_seconds \d{10}", r"^ok\W+healthy"),
    "HengeSealingRefused": (r'cause="malformed"} [1-9]', r"all 3 members have it", r"^ok\W+healthy"),
    "HengeSettingsDiffer": (r"here\s+fill-delay=60s", r'"60s" "3600s" "3600s"', r"fill-delay.*60s.*henge\.toml"),
    "HengeDiskFailed": (r"n1: cannot write the cluster log", r"/var/lib/henge/n1", r"100%"),
    "HengeDiskTierErrors": (r"^n1 .* failing$", r"write_errors_total [1-9]", r"disk\.path.*/mnt/ssd/henge"),
    "HengeDiskTierStalled": (r"has\s+stalled\s+on\s+n1", r'"full"} [1-9]', r"disk\.path.*/mnt/ssd/henge"),
    "HengeDiskTierUnreadable": (r"n1\s+had\s+unreadable", r"items_total [1-9]", r"disk\.path.*/mnt/ssd/henge"),
    "HengeDiskTierThrottles": (r"(requests|entries)_total [1-9]", r"^n1 .*M/\d+M$", r"\d[KM] +report$"),
    "HengeDiskTierWears": (r'"demotion"} [1-9]', r"\d[KM] +report$", r"disk\.write-budget"),
    "HengeNodeSick": (r"^n3 +up quarantined", r"quarantined +n3 +it has", r"^impairment: n3 is quarantined"),
    "HengeStandsStill": (r"paused for \d+ ms", r"^n1 .* up sick .*%", r"^after +at risk"),
    "HengeCertificateExpires": (r"/etc/henge/cache\.pem", r"notAfter=", r"expiry_seconds \d{10}"),
}


class RunbookFilesTest(unittest.TestCase):
    def test_each_alert_links_to_a_runbook_of_its_name_with_three_commands_and_their_output(self) -> None:
        alerts = prometheus.alerts()
        self.assertCountEqual(alerts, [path.stem for path in runbook.DIRECTORY.iterdir()])
        self.assertCountEqual(alerts, ESSENTIALS)
        followed = re.findall(r'self\.follow\("(\w+)"\)', pathlib.Path(__file__).read_text())
        self.assertCountEqual(alerts, followed, "each alert needs a test that injects its fault")
        overview = prometheus.RULES.with_name("README.md").read_text()
        for name, rule in alerts.items():
            book = Runbook(name)
            self.assertEqual(rule["annotations"]["runbook_url"], f"file:///usr/share/henge/runbooks/{name}.md")
            self.assertIn(f"(../runbooks/{name}.md)", overview)
            titles = re.findall(r"^#+ (.+)", book.path.read_text(), re.M)
            self.assertEqual(titles, [name, "Impact", "Diagnosis", "Resolution"])
            self.assertEqual([bool(output) for output in book.shown.values()], [True] * 3, name)


class FaultTest(WatchedTest):
    def setUp(self) -> None:
        self.followed: set[str] = set()

    def follow(self, alert: str) -> None:
        """Waits for the alert, then runs its runbook's commands."""
        prometheus.wait(f"{alert} fires", lambda: alert in self.prometheus.firing())
        self.followed.add(alert)
        book = Runbook(alert)
        essentials = dict(zip(book.shown, (re.compile(text, re.M) for text in ESSENTIALS[alert]), strict=True))
        printed = {command: self.output(command, essential) for command, essential in essentials.items()}
        if os.environ.get("RECORD_RUNBOOKS"):
            book.record(printed)
        for command, shown in book.shown.items():
            with self.subTest():
                self.assertRegex(printed[command], essentials[command], f"{alert}: {command}")
                outdated = f"{book.path.name} does not show what '{command}' prints:\n{printed[command]}"
                self.assertRegex(shown, essentials[command], outdated)
                if "| tail" not in command:
                    self.assertEqual(runbook.headings(shown), runbook.headings(printed[command]), outdated)

    def output(self, command: str, essential: re.Pattern[str]) -> str:
        """Shortened alerts can fire before a node's statistics update, so the command is retried for a while."""
        is_late = support.deadline(15)
        while True:
            output = runbook.typed(command, self.watched)
            if essential.search(output) or is_late():
                return output

    def assert_alerts_end(self) -> None:
        # After a restart some alerts are only suppressed, not resolved.
        self.prometheus.wait_turn()
        self.prometheus.wait_for("absent(henge:restarting)")
        names = ", ".join(sorted(self.followed))
        prometheus.wait(f"the end of {names}", lambda: not self.followed & self.prometheus.active())
        reports.append(f"fired, followed, ended: {names}")


class GatewayFaultTest(FaultTest):
    @support.long
    def test_runbook_of_a_gateway_whose_key_may_not_write(self) -> None:
        files = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-gateways-")))
        key = add_key(support.henge, files / "gateways", "web", "--rights", "read")
        cluster_key = generate_key(support.henge, files / "cluster.key")
        arguments = ("--cluster-key-file", str(cluster_key), "--gateways-file", str(files / "gateways"))
        cluster = self.watch(3, arguments=arguments)
        gateway = Gateway(cluster, arguments=("--gateway-key-file", str(key), "--cluster-name", "shop"))
        with gateway, shoppers(gateway):
            self.follow("HengeGatewayErrors")
        self.assert_alerts_end()


class ApplicationFaultTest(FaultTest):
    @support.long
    def test_runbook_of_a_deploy_with_a_wrong_password(self) -> None:
        users = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-users-"))) / "users"
        edit(users, "add", "blog", "--tenant", "blog")
        node = self.watch(3, arguments=("--users-file", str(users))).node("n1")

        def log_in(_: int) -> None:
            with contextlib.closing(Talk(node.client)) as talk:
                talk.log_in("blog", "outdated")

        with repeating(log_in, 0.5):
            self.follow("HengeApplicationUnhealthy")
        self.assert_alerts_end()


class NetworkFaultTest(FaultTest, NetworkTest):
    @support.long
    def test_runbooks_of_three_nodes_that_die_one_by_one(self) -> None:
        cluster = self.watch(3)
        self.filled(cluster, 2000)
        self.kill("n3")
        self.follow("HengeAtRisk")
        self.follow("HengeNodeMissing")
        self.follow("HengeShortOfCopies")
        self.kill("n2")
        self.follow("HengeDown")
        self.kill("n1")
        settings = settings_file(cluster.node("n1"))
        right = settings.read_text()
        settings.write_text(right.replace("delay", "dealy"))
        self.follow("HengeSilent")
        settings.write_text(right)
        self.start("n1", "n2", "n3")
        self.assert_alerts_end()

    @support.long
    def test_runbooks_of_clients_in_an_outage(self) -> None:
        cluster = self.watch(3, arguments=("--buffer-memory", "4M"))
        node = cluster.node("n1")
        self.kill("n2")
        self.kill("n3")
        with traffic(node, lambda client, turn: client.get("cart:1")):
            self.follow("HengeFalseMisses")
        self.kill("n1")
        (node.data / "kept-deletes").write_text("damaged")
        cluster.start("n1")
        self.follow("HengeDeletesDropped")
        self.start("n2", "n3")
        self.assert_alerts_end()

    @support.long
    def test_runbook_of_a_blocked_path_between_two_nodes(self) -> None:
        cluster = self.watch(3)
        self.filled(cluster, 2000)
        relay, target = ("n2", "n3") if cluster.status("n1")["leader"] == "n2" else ("n3", "n2")
        self.prevent_relay(relay, target)
        cluster.network.split(["n1"], [target])
        self.follow("HengeDegraded")
        cluster.network.heal()
        self.assert_alerts_end()

    @support.long
    def test_runbook_of_a_drain_without_a_taker(self) -> None:
        cluster = self.watch(5)
        self.filled(cluster, 2000)
        self.kill("n3")
        self.order("drain", "n1", "--detach")
        self.follow("HengeTaskStalled")
        cluster.start("n3")
        self.assertEqual(cluster.wait_exit("n1", prometheus.WAIT_SECONDS), 0)
        self.assert_alerts_end()

    @support.long
    def test_runbooks_of_a_neglected_node(self) -> None:
        cluster = self.watch(3, start=False, own_clocks=True)
        node = cluster.node("n1")
        authority = Authority(node.data.parent, "authority")
        certificate = str(authority.sign("cache", days=5, into="cache.pem"))
        node.arguments += ("--listen-tls", node.client[0], "--tls-certificate", certificate, "--tls-key", certificate)
        self.start("n1", "n2", "n3")
        self.filled(cluster, 2000)
        with self.stranger() as stranger, repeating(lambda _: stranger.sendto(b"hello?", node.cluster), 0.1):
            self.follow("HengeCertificateExpires")
            self.follow("HengeSealingRefused")
        authority.sign("cache", days=29, into="cache.pem")
        self.order("reload")
        self.set_fill_delay(node, "1m")
        self.follow("HengeSettingsDiffer")
        self.set_fill_delay(node, "1h")
        cluster.clocks["n1"].offset = 40
        self.follow("HengeClockOff")
        cluster.clocks["n1"].offset = 0
        self.assert_alerts_end()

    @support.long
    def test_runbooks_of_clients_that_miss_and_flood(self) -> None:
        node = self.watch(3, memory="16M").node("n1")
        with shoppers(node):
            self.prometheus.wait_for(prometheus.hastened("henge:hit_ratio:rate30m offset 1w"))
            with traffic(node, lambda client, turn: [client.get(f"cart:{index}") for index in range(5, 8)]):
                self.follow("HengeHitRatioFell")
            with flood(node):
                self.follow("HengeEvictsYoungItems")
            self.assert_alerts_end()

    @support.long
    def test_runbook_of_a_client_that_leaks_connections(self) -> None:
        node = self.watch(3, arguments=("--max-connections", "20")).node("n1")
        with contextlib.ExitStack() as leaked:
            with repeating(lambda _: leaked.enter_context(socket.create_connection(node.client, 5)), 0.1):
                self.follow("HengeClientsRefused")
        self.assert_alerts_end()

    @support.long
    def test_runbook_of_a_client_that_never_refills(self) -> None:
        node = self.watch(3, arguments=("--cache-aside", "page:", "--max-open-misses", "1024")).node("n1")
        with traffic(node, lambda client, turn: client.get_many([f"page:{turn}:{index}" for index in range(50)])):
            self.follow("HengeOpenMissesOverflow")
        self.assert_alerts_end()

    @support.long
    def test_runbooks_of_a_slow_link_and_a_process_that_is_held_up(self) -> None:
        # The shortened alert needs far more pauses than the real one, and so many would quarantine the node.
        cluster = self.watch(3, arguments=("--quarantine", "false"))
        with shoppers(cluster.node("n1")):
            cluster.network.set(["n1"], ["n2", "n3"], delay=0.06)
            self.follow("HengeSlow")
            cluster.network.heal()
            with repeating(lambda _: self.hold_up("n1"), 0.1):
                self.follow("HengeStandsStill")
            self.assert_alerts_end()

    def stranger(self) -> socket.socket:
        """A socket in the network between the nodes."""
        self.watched.network.enter("n2")
        try:
            return socket.socket(type=socket.SOCK_DGRAM)
        finally:
            self.watched.network.enter()

    def hold_up(self, name: str) -> None:
        """Long enough to count as a pause, but too short for the node to be fenced."""
        self.watched.pause(name)
        time.sleep(0.27)
        self.watched.resume(name)


class DiskTierFaultTest(FaultTest):
    """One disk is slowed down or broken by `faulty_writes.c`."""

    def watch_tiers(self, name: str = "n1", quarantine: str = "false") -> Node:
        cluster = self.watch(3, start=False, memory="32M")
        library = clocks.build(cluster.directory, pathlib.Path(__file__).resolve().with_name("faulty_writes.c"))
        for node in cluster.nodes:
            disk.add(node, "512M", *disk.PATIENT, "--quarantine", quarantine)
        self.delay_writes(0)
        node = cluster.node(name)
        node.environment |= {"LD_PRELOAD": str(library), "WRITE_DELAY_FILE": str(cluster.directory / "write-delay")}
        self.start("n1", "n2", "n3")
        return node

    def delay_writes(self, milliseconds: int) -> None:
        """With a negative number, they fail."""
        staged = self.watched.directory / "write-delay.new"
        staged.write_text(str(milliseconds))
        staged.replace(staged.with_suffix(""))

    @support.long
    def test_runbooks_of_a_disk_that_is_busy_then_slow_then_broken(self) -> None:
        with flood(self.watch_tiers()):
            self.follow("HengeDiskTierWears")
            self.delay_writes(600)
            self.follow("HengeDiskTierThrottles")
            self.delay_writes(3_600_000)
            self.follow("HengeDiskTierStalled")
            self.delay_writes(-1)
            self.follow("HengeDiskTierErrors")
            self.delay_writes(0)
        self.assert_alerts_end()

    @support.long
    def test_runbook_of_a_node_that_is_quarantined_for_its_disk(self) -> None:
        self.watch_tiers("n3", quarantine="true")
        self.delay_writes(-1)
        with flood(self.watched.node("n1")):
            self.follow("HengeNodeSick")
        self.delay_writes(0)
        self.assert_alerts_end()

    @support.long
    def test_runbook_of_an_overwritten_disk_file(self) -> None:
        node = self.watch_tiers()
        with flood(node):
            prometheus.wait("items on disk", lambda: disk.statistics(node.client)["extstore_objects_used"] > 400)
        with disk.file(node).open("r+b") as file:
            file.write(bytes(64 << 20))
            file.flush()
            os.fsync(file.fileno())
        with traffic(node, lambda client, turn: client.get(f"report:{turn % 1000}")):
            self.follow("HengeDiskTierUnreadable")
        self.assert_alerts_end()


class MachineFaultTest(FaultTest):
    def make(self, count: int, **options) -> Cluster:
        return SmallDisks(support.henge, count, **options)

    @support.long
    def test_runbooks_of_a_machine_without_room_in_memory_and_on_disk(self) -> None:
        cluster = self.watch(3, memory="16M")
        with flood(cluster.node("n1")):
            self.prometheus.wait_for("min(memcached_items_evicted_total) > 0")
            [(_, needed)] = self.prometheus.query("min(process_resident_memory_bytes)")
            with self.memory_limit(int(needed * 1.04)):
                self.restart("n1")
            self.follow("HengeMemoryNearLimit")
        filler = cluster.inside("n1") / "filler"
        with self.assertRaisesRegex(OSError, "No space left"):
            filler.write_bytes(bytes(16 << 20))
        # The cluster log grows when a member leaves or joins.
        self.kill("n3")
        self.start("n3")
        self.follow("HengeDiskFailed")
        filler.unlink()
        self.restart("n1")
        self.assert_alerts_end()

    @contextlib.contextmanager
    def memory_limit(self, size: int) -> Iterator[None]:
        """Nodes started in this context read this as memory.high, which is not enforced. As memory.max they refuse it."""
        root = "/sys/fs/cgroup"
        group = root + re.search(r"^0::(.*)", pathlib.Path("/proc/self/cgroup").read_text(), re.M)[1]
        self.watched.run_inside("mount", "-t", "tmpfs", "limits", root)
        self.watched.run_inside("sh", "-c", f'mkdir -p "$0" && echo {size} >"$0/memory.high"', group)
        yield
        self.watched.run_inside("umount", root)
