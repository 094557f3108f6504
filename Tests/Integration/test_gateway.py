"""`henge gateway`: what its clients see while nodes fail, and what the nodes let it do."""

from __future__ import annotations

import pathlib
import re
import select
import shutil
import signal
import socket
import ssl
import subprocess
import time
from collections.abc import Callable

import pylibmc

import steady
import support
from harness import load, ports
from harness.checker import Checker
from harness.gateways import Gateway, add_key
from harness.nodes import Cluster, generate_key, http_get, poll
from test_tls import Authority, SecuredTalk
from test_users import PASSWORD, Users, is_closed


def soon(what: str, check: Callable[[], object]) -> None:
    poll(what, time.monotonic() + 30, check)


class Gateways(Users):
    def gateway(self, cluster: Cluster, *arguments: object, name: str = "g1") -> Gateway:
        return self.enterContext(Gateway(cluster, name, arguments=list(map(str, arguments))))


class GatewayTest(Gateways):
    def test_all_three_protocols_reach_the_items_of_the_cluster(self) -> None:
        cluster = self.cluster()
        path = str(self.directory / "client.sock")
        gateway = self.gateway(cluster, "--unix-socket", path)
        text, local, direct = self.talk(gateway.client), self.talk(path), self.talk(cluster.nodes[0].client)
        binary = pylibmc.Client([ports.text_of(gateway.client)], binary=True)
        self.addCleanup(binary.disconnect_all)
        for key in (f"key:{number}" for number in range(30)):
            self.assertEqual(text.set(key, "1"), "STORED")
            self.assertEqual(binary.incr(key, 2), 3)
            self.assertEqual(local.ask(f"mg {key} s"), "HD s1")
            self.assertEqual(direct.get(key), "3")
            self.assertEqual(local.ask(f"md {key}"), "HD")
            self.assertIsNone(direct.get(key))
        large = {f"large:{number}": bytes([number]) * 900_000 for number in range(40)}
        self.assertEqual(binary.set_multi(large), [])
        self.assertEqual(binary.get_multi(list(large)), large)
        self.assertIn("STAT version", text.ask("stats", end="END"))
        self.assertEqual(text.ask("flush_all"), "OK")
        self.assertIsNone(direct.get("large:1"))
        self.assertEqual(gateway.metrics()['henge_gateway_state{state="serving"}'], 1)
        self.assertEqual(cluster.status("n1")["gateways"], 1)
        self.assertRegex(cluster.run("status", via="n2").stdout, "1 gateway")
        self.assertEqual(gateway.close(), 0)
        soon("no gateway is counted", lambda: not cluster.status("n1").get("gateways"))

    @support.long
    def test_a_request_on_a_unix_socket_wakes_the_worker_once_also_after_a_blocked_send(self) -> None:
        path = str(self.directory / "client.sock")
        gateway = self.gateway(self.cluster(1), "--unix-socket", path, "--workers", 1)
        tasks = pathlib.Path(f"/proc/{gateway.pid}/task").iterdir()
        (worker,) = (task for task in tasks if "worker" in (task / "comm").read_text())
        client = self.enterContext(socket.socket(socket.AF_UNIX))
        client.settimeout(30)
        client.connect(path)
        replies = self.enterContext(client.makefile("rb"))

        def wait_for_sleep() -> int:
            poll("a sleeping worker", time.monotonic() + 30, lambda: " S " in (worker / "stat").read_text(), 0.0001)
            return int(re.findall(r"\nvoluntary_ctxt_switches:\s*(\d+)", (worker / "status").read_text())[0])

        def wakeups() -> int:
            client.sendall(b"mn\r\n")
            select.select([client], [], [], 30)
            before = wait_for_sleep()
            self.assertEqual(replies.readline(), b"MN\r\n")
            return wait_for_sleep() - before

        # Timers wake the worker too, but seldom while a reply is being read.
        self.assertLess(sum(wakeups() > 0 for _ in range(100)), 50)
        value = b"v" * 900_000
        client.sendall(b"ms large 900000 q\r\n" + value + b"\r\nmg large v\r\n")
        self.assertEqual((replies.readline(), replies.readline()), (b"VA 900000\r\n", value + b"\r\n"))
        self.assertLess(sum(wakeups() > 0 for _ in range(100)), 50)

    def test_a_set_that_is_too_large_for_the_nodes_removes_the_old_value(self) -> None:
        talk = self.talk(self.gateway(self.cluster(1, replicas=0), "--max-item-size", "4M").client)
        self.assertEqual(talk.set("page", "old"), "STORED")
        self.assertEqual(talk.set("page", "x" * 3_000_000), "SERVER_ERROR object too large for cache")
        self.assertIsNone(talk.get("page"))

    @support.long
    def test_a_link_ends_when_its_gateway_calls_again_or_sends_a_frame_of_members(self) -> None:
        cluster = self.cluster(1, replicas=0)
        with socket.create_server(("127.0.0.1", 0)) as recorder:
            gateway = Gateway(cluster, seeds=ports.text_of(recorder.getsockname()))
            gateway.start()
            self.addCleanup(gateway.close)
            recorder.settimeout(20)
            hello = self.enterContext(recorder.accept()[0]).recv(4096)

        def call() -> socket.socket:
            link = self.enterContext(socket.create_connection(cluster.nodes[0].cluster, 20))
            link.sendall(hello)
            self.assertTrue(link.recv(4096))
            return link

        # Unread requests of the first link must not run after their retries on the second.
        first, second = call(), call()
        self.assertTrue(is_closed(first, 20))
        self.assertEqual(cluster.metrics("n1")["henge_gateway_links_refused_total"], 0)
        second.sendall(hello)
        self.assertTrue(is_closed(second, 20))
        self.assertEqual(cluster.metrics("n1")["henge_gateway_links_refused_total"], 1)

    def test_increments_take_effect_once_across_a_crash(self) -> None:
        cluster = self.cluster()
        talk = self.talk(self.gateway(cluster).client)
        keys = [f"counter:{number}" for number in range(50)]
        for key in keys:
            talk.set(key, "0")
        replies = self.enterContext(talk.socket.makefile())
        for number in range(1, 101):
            talk.socket.sendall("".join(f"incr {key} 1\r\n" for key in keys).encode())
            if number == 50:
                cluster.kill("n2")
            self.assertEqual([replies.readline().strip() for _ in keys], [str(number)] * len(keys))

    def test_without_nodes_reads_miss_and_writes_fail_on_open_connections(self) -> None:
        cluster = self.cluster(1, replicas=0)
        gateway = self.gateway(cluster)
        talk = self.talk(gateway.client)
        self.assertEqual(talk.set("a", "1"), "STORED")
        cluster.kill("n1")
        soon("the gateway is not ready", lambda: not gateway.is_ready())
        self.assertIn("no node is reachable", http_get(gateway.admin, "/readyz?verbose")[1])
        # Less than a request waits for a node.
        talk.socket.settimeout(4)
        self.assertIsNone(talk.get("a"))
        self.assertRegex(talk.set("a", "2"), "^SERVER_ERROR")
        cluster.start("n1")
        gateway.wait_ready()
        soon("a write on the same connection", lambda: talk.set("a", "3") == "STORED")

    @support.long
    def test_hot_restarts_of_the_gateway_and_of_nodes_cost_no_request(self) -> None:
        cluster = self.cluster()
        gateway = self.gateway(cluster)
        checker, keys = self.filled(cluster, 500)
        with load.Load({"g1": gateway.client}, keys, checker, seed=support.seed, threads=2, pause=0.002) as running:
            for node in cluster.nodes:
                gateway.run("restart")
                running.progress(100)
                self.assertEqual(cluster.run("restart", via=node.name).returncode, 0)
                running.progress(100)
        self.assertEqual(gateway.log.read_text().count("restarting"), 3)
        self.assertEqual((running.counts.errors, running.counts.moved), (0, 0), running.trouble)
        self.assert_true_to(checker, cluster)

    @support.long
    def test_a_hot_restart_keeps_a_client_that_has_not_read_its_values(self) -> None:
        gateway = self.gateway(self.cluster(1, replicas=0))
        talk, value = self.talk(gateway.client), "v" * 100_000
        keys = [f"key{number}" for number in range(300)]
        for key in keys:
            talk.set(key, value)
        talk.socket.sendall(f"get {' '.join(keys)}\r\nversion\r\n".encode())
        gateway.run("restart")
        with talk.socket.makefile("rb") as replies:
            while replies.readline().startswith(b"VALUE"):
                self.assertTrue(replies.readline() == f"{value}\r\n".encode())
            self.assertTrue(replies.readline().startswith(b"VERSION"))

    @support.long
    def test_gateways_follow_the_cluster_of_most_seeds(self) -> None:
        other, own = self.cluster(1, replicas=0), self.cluster(2)
        for cluster, name in ((other, "other"), (own, "own")):
            self.talk(cluster.nodes[0].client).set("where", name)
        seeds = ",".join(node.cluster_address for node in (*other.nodes, *own.nodes))
        gateways = [self.enterContext(Gateway(own, f"g{number}", seeds=seeds)) for number in range(3)]
        for gateway in gateways:
            gateway.run("restart")
            self.assertEqual(self.talk(gateway.client).get("where"), "own")
        for node in own.nodes:
            own.kill(node.name)
            shutil.rmtree(node.data)
        for gateway in gateways:
            soon("a warning", lambda log=gateway.log: "ignoring a node of another cluster" in log.read_text())
            self.assertNotIn("changed to another cluster", gateway.log.read_text())
        own.start_all()
        own.wait_ready()
        self.talk(own.nodes[0].client).set("where", "rebuilt")
        for gateway in gateways:
            talk = self.talk(gateway.client)
            soon("the rebuilt cluster serves", lambda talk=talk: talk.get("where") == "rebuilt")
            soon("a log line", lambda log=gateway.log: "changed to another cluster" in log.read_text())

    @support.long
    def test_a_restart_with_other_seeds_leaves_the_old_cluster(self) -> None:
        old, new = (self.cluster(1, replicas=0) for _ in range(2))
        self.talk(new.nodes[0].client).set("where", "new")
        settings = self.directory / "gateway.toml"
        settings.write_text(f'[cluster]\nseeds = ["{old.nodes[0].cluster_address}"]\n')
        gateway = self.enterContext(Gateway(old, arguments=["--config", str(settings)], seeds=None))
        talk = self.talk(gateway.client)
        self.assertEqual(talk.set("where", "old"), "STORED")
        settings.write_text(f'[cluster]\nseeds = ["{new.nodes[0].cluster_address}"]\n')
        gateway.run("restart")
        self.assertEqual(talk.get("where"), "new")

    def assert_no_trace(self, count: int) -> None:
        cluster = self.cluster()

        def count_events(name: str) -> int:
            """Without a node's notes of its own pauses, which a busy host causes, and those of gateways."""
            return sum(event["type"] != "stalled" and "gateway" not in event for event in cluster.events(name))

        def traces() -> list[object]:
            return [(cluster.metrics(name)["henge_log_index"], count_events(name)) for name in cluster.clients()]

        def is_quiet() -> bool:
            seen.append(traces())
            return seen[-20:] == [seen[-1]] * 20

        seen: list[object] = []
        soon("a cluster at rest", is_quiet)
        for number in range(count):
            with Gateway(cluster, f"g{number}") as gateway:
                self.assertEqual(self.talk(gateway.client).set(f"key:{number}", "1"), "STORED")
                gateway.process.send_signal(signal.SIGKILL if number % 2 else signal.SIGTERM)
        self.assertEqual(traces(), seen[-1])
        soon("no links", lambda: not any(cluster.metrics(name)["henge_gateway_links"] for name in cluster.clients()))

    @support.long
    def test_short_lived_gateways_leave_nothing_in_the_cluster_log(self) -> None:
        self.assert_no_trace(10)

    @support.long
    def test_a_thousand_gateways_leave_nothing_in_the_cluster_log(self) -> None:
        self.assert_no_trace(1000)

    @support.long
    @support.quiet
    def test_libraries_at_their_defaults_do_not_notice_the_loss_of_any_node(self) -> None:
        cluster = self.cluster(4)
        gateway = self.gateway(cluster)
        checker = Checker(keys := [f"key:{number}" for number in range(2000)])
        load.fill(checker, {"g1": gateway.client}, keys, seed=support.seed)

        def replace(name: str) -> None:
            cluster.kill(name)
            shutil.rmtree(cluster.node(name).data)

        def servers() -> list[int]:
            return [gateway.pid, *cluster.process_ids().values()]

        # The timeouts of gomemcache and Dalli are below the time that a write can wait; see docs/clients.md. Dalli
        # repeats the call, which must then succeed.
        with (
            steady.running([gateway.client], servers, allowed_timeouts=("write", "repeated")) as libraries,
            load.Load({"g1": gateway.client}, keys, checker, seed=support.seed, threads=1, pause=0.005) as running,
        ):
            for name in cluster.clients():
                for remove in (cluster.drain, cluster.stop, cluster.kill, replace):
                    remove(name)
                    running.progress(300)
                    cluster.start(name)
                    cluster.wait_ready(timeout=120)
                    cluster.wait_settled(timeout=120)
        self.report(running.counts, checker, "load")
        self.assertFalse(libraries.faults)
        self.assertEqual((running.counts.errors, running.counts.moved), (0, 0), running.trouble)
        self.assert_true_to(checker, cluster)


class GatewayKeyTest(Gateways):
    def setUp(self) -> None:
        super().setUp()
        self.add_teams()
        self.keys = self.directory / "gateways"
        self.shop_key = add_key(support.henge, self.keys, "shop", "--tenants", "shop")
        self.cluster_key = generate_key(support.henge, self.directory / "cluster.key")
        files = {"--cluster-key-file": self.cluster_key, "--gateways-file": self.keys, "--users-file": self.file}
        self.nodes = self.cluster(2, arguments=tuple(str(word) for pair in files.items() for word in pair))

    def test_the_nodes_keep_a_gateway_to_its_tenants_and_rights(self) -> None:
        blog = self.talk(self.nodes.nodes[0].client, ("blog", PASSWORD))
        self.assertEqual(blog.set("secret", "of the blog"), "STORED")
        authority, secure = Authority(self.directory, "authority"), ("127.0.0.1", ports.free(1)[0])
        pem = authority.sign("gateway")
        tls = ("--listen-tls", ports.text_of(secure), "--tls-certificate", pem, "--tls-key", pem)
        # Whoever controls the gateway's host can give it any users.
        gateway = self.gateway(self.nodes, "--gateway-key-file", self.shop_key, "--users-file", self.file, *tls)
        self.assertEqual(self.talk(gateway.client).ask("get secret"), "CLIENT_ERROR unauthenticated")
        shop = SecuredTalk(secure, ssl.create_default_context(cafile=authority.certificate), ("shop", PASSWORD))
        self.addCleanup(shop.close)
        self.assertEqual((shop.set("cart", "full"), shop.get("cart"), shop.get("secret")), ("STORED", "full", None))

        intruder = self.talk(gateway.client, ("blog", PASSWORD))
        self.assertIsNone(intruder.get("secret"))
        for request in ("delete secret", "set secret 0 0 1\r\nx", "flush_all"):
            self.assertRegex(intruder.ask(request), "^(CLIENT|SERVER)_ERROR", request)
        anonymous = self.talk(self.gateway(self.nodes, "--gateway-key-file", self.shop_key, name="g2").client)
        self.assertRegex(anonymous.ask("flush_all"), "^(CLIENT|SERVER)_ERROR")
        self.assertEqual(blog.get("secret"), "of the blog")

        key = add_key(support.henge, self.keys, "reports", "--tenants", "*", "--rights", "read")
        self.reload(self.nodes)
        reports = self.gateway(self.nodes, "--gateway-key-file", key, "--users-file", self.file, name="g3")
        reader = self.talk(reports.client, ("shop", PASSWORD))
        self.assertRegex(reader.ask("delete cart"), "^(CLIENT|SERVER)_ERROR")
        self.assertEqual(reader.get("cart"), "full")
        support.await_metric(
            lambda: sum(self.nodes.metrics(name)["henge_gateway_requests_denied_total"] for name in ("n1", "n2")),
            lambda count: count >= 5,
        )

    @support.long
    def test_a_key_is_rotated_on_open_connections_and_then_revoked(self) -> None:
        gateway = self.gateway(self.nodes, "--gateway-key-file", self.shop_key, "--users-file", self.file)
        talk = self.talk(gateway.client, ("shop", PASSWORD))
        self.assertEqual(talk.set("cart", "full"), "STORED")

        def edit(*arguments: str) -> str:
            command = [support.henge, "gateway-key", *arguments, "--gateways-file", str(self.keys)]
            return subprocess.run(command, capture_output=True, text=True, check=True).stdout

        old = edit("list").splitlines()[1].split()[1]
        self.shop_key.write_text(edit("add", "shop", "--tenants", "shop"))
        self.reload(self.nodes)
        gateway.run("reload")
        edit("remove", old)
        self.reload(self.nodes)
        self.assertEqual((talk.get("cart"), talk.set("cart", "empty")), ("full", "STORED"))

        edit("remove", "shop")
        self.reload(self.nodes)
        soon("the gateway is not ready", lambda: not gateway.is_ready())
        self.assertIsNone(talk.get("cart"))

    @support.long
    def test_a_gateway_key_admits_no_node_and_the_cluster_key_no_gateway(self) -> None:
        for name, arguments in (("g1", ()), ("g2", ("--gateway-key-file", str(self.cluster_key)))):
            gateway = Gateway(self.nodes, name, arguments=arguments)
            gateway.start()
            self.addCleanup(gateway.close)
            soon("a refusal", lambda log=gateway.log: "no node is reachable" in log.read_text())
            self.assertFalse(gateway.is_ready())
            socket.create_connection(gateway.client, 5).close()

        def refusals() -> float:
            metrics = self.nodes.metrics("n1")
            return sum(count for name, count in metrics.items() if name.startswith("henge_sealing_refused"))

        before = refusals()
        stranger = self.cluster(1, start=False, arguments=("--cluster-key-file", str(self.shop_key)))
        stranger.nodes[0].seeds = self.nodes.nodes[0].cluster_address
        stranger.nodes[0].name = "n3"
        stranger.start("n3")
        soon("the node is refused", lambda: refusals() > before)
        self.assertEqual([member["name"] for member in self.nodes.status("n1")["members"]], ["n1", "n2"])
