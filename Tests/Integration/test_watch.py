"""`watch` at nodes and gateways. `WatchTests` has the format of each line."""

from __future__ import annotations

import json
import re
import subprocess

import pylibmc

import support
from harness import ports
from harness.gateways import add_key
from harness.nodes import Cluster, generate_key, http_get
from test_gateway import Gateways, soon
from test_upgrade import MixedTest
from test_users import PASSWORD, Talk, is_closed

LINE = re.compile(r"ts=\d+\.\d{6} gid=\d+ type=(\w+) key=(\S+) .*size=\d+\n")


class Watcher(Talk):
    def __init__(self, address: tuple[str, int], login: tuple[str, str] | None = None):
        super().__init__(address, login)
        self.lines = self.socket.makefile(newline="\n")
        self.socket.sendall(b"watch fetchers mutations deletions\r\n")
        self.reply = self.lines.readline()

    def close(self) -> None:
        self.lines.close()
        super().close()

    def take(self, count: int) -> list[str]:
        """The type and the key of the next lines, sorted."""
        return sorted(LINE.sub(r"\1 \2", self.lines.readline()) for _ in range(count))


class WatchTest(Gateways):
    def watch(self, address: tuple[str, int], user: str) -> Watcher:
        watcher = Watcher(address, (user, PASSWORD))
        self.addCleanup(watcher.close)
        self.assertEqual(watcher.reply, "OK\r\n")
        return watcher

    def check_stream(self, address: tuple[str, int], watcher: Watcher) -> None:
        """Clients on both workers, in all protocols, with keys of all nodes."""
        blog, text, meta = (self.talk(address, (user, PASSWORD)) for user in ("blog", "shop", "shop"))
        binary = pylibmc.Client([ports.text_of(address)], binary=True, username="shop", password=PASSWORD)
        self.addCleanup(binary.disconnect_all)
        for number in range(8):
            self.assertEqual(blog.set("secret", "1"), "STORED")
            self.assertEqual(text.ask(f"set k/{number} 0 90 1\r\nx"), "STORED")
            self.assertRegex(watcher.lines.readline(), rf"key=k%2F{number} status=stored cmd=set ttl=(89|90) .* size=1")
            self.assertEqual(binary.get(f"k/{number}"), b"x")
            self.assertEqual(meta.ask(f"md k/{number}"), "HD")
            self.assertEqual(watcher.take(2), [f"deleted k%2F{number}", f"item_get k%2F{number}"])

    def check_slow_watcher(self, cluster: Cluster, watcher: Watcher) -> None:
        """It gets each line or its count, once it reads."""
        client, asked = self.talk(cluster.nodes[0].client, ("shop", PASSWORD)), 0
        while cluster.metrics("n1")["henge_watch_skipped_lines_total"] == 0:
            self.assertLess(asked, 100_000)
            client.ask("get" + f" {'%' * 250}" * 200, end="END")
            asked += 200
        while asked > 0:
            line = watcher.lines.readline()
            asked -= 1 if LINE.fullmatch(line) else int(line.removeprefix("skipped="))
        self.assertEqual(asked, 0)

    @support.long
    def test_watchers_get_their_tenants_requests_across_idle_timeouts_and_restarts_until_a_stop(self) -> None:
        self.add_teams()
        options = ("--users-file", str(self.file), "--idle-timeout", "2s")
        cluster = self.cluster(2, start=False, memory="32M", workers=2, arguments=options)
        cluster.start_all()
        cluster.wait_ready(timeout=120)
        cluster.wait_settled()
        gateway = self.gateway(cluster, *options, "--workers", 2)
        node = cluster.nodes[0].client
        watchers = {address: self.watch(address, "shop") for address in (node, gateway.client)}
        for address, watcher in watchers.items():
            self.check_stream(address, watcher)
        self.check_slow_watcher(cluster, watchers[node])
        self.assertTrue(is_closed(self.talk(gateway.client, ("shop", PASSWORD)).socket, 20))

        self.assertEqual(cluster.run("restart", via="n1").returncode, 0)
        gateway.run("restart")
        soon("the node's watcher is back", lambda: cluster.metrics("n1")["henge_watchers"])
        soon("the gateway's watcher is back", lambda: gateway.metrics()["henge_watchers"])
        for address, watcher in watchers.items():
            self.check_stream(address, watcher)

        watchers[gateway.client].close()
        soon("the watcher is gone", lambda: gateway.metrics()["henge_watchers"] == 0)
        self.assertEqual(cluster.stop("n1"), 0)
        self.assertEqual(watchers[node].lines.read(), "")


class InspectionTest(Gateways):
    """`henge app watch` and `henge key` without a login at a node."""

    def henge(self, place: str, *words: str) -> subprocess.CompletedProcess[str]:
        command = [support.henge, *words, "-n", place]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60)

    def await_line(self, place: str, tenant: str, client: Talk, pattern: str) -> None:
        output, command = self.directory / "watch", [support.henge, "app", "watch", tenant, "-n", place]
        with output.open("w") as file:
            watch = self.enterContext(subprocess.Popen(command, stdout=file))
        self.addCleanup(watch.kill)
        soon(pattern, lambda: client.ask("set page:1 0 90 1\r\nx") and re.search(pattern, output.read_text()))
        watch.kill()

    def test_whoever_reaches_a_tenants_socket_inspects_that_tenant_and_no_other(self) -> None:
        file, path = self.directory / "gateways", self.directory / "shop.sock"
        key = add_key(support.henge, file, "web", "--tenants", "shop,blog")
        add_key(support.henge, file, "other", "--tenants", "wiki")
        cluster_key = generate_key(support.henge, self.directory / "cluster.key")
        cluster = self.cluster(1, arguments=("--cluster-key-file", str(cluster_key), "--gateways-file", str(file)))
        gateway = self.gateway(cluster, "--gateway-key-file", key, "--listen", f"shop={path}")
        own, admin = f"unix:{path}.inspect", f"unix:{gateway.socket}"
        self.assertEqual(path.with_name("shop.sock.inspect").stat().st_mode, path.stat().st_mode)

        client = self.talk(str(path))
        self.assertEqual((client.set("cart", "1"), client.ask("delete cart")), ("STORED", "DELETED"))
        for place, words in ((own, ()), (admin, ("--tenant", "shop"))):
            result = self.henge(place, "key", "cart", *words, "-o", "json")
            self.assertTrue(result.stdout, result.stderr)
            report = json.loads(result.stdout)
            self.assertEqual((report["tenant"], report["reason"]), ("shop", "deleted"))
        self.await_line(own, "shop", client, r"g1 +set +stored +1 +(89|90)s +\d+us +- +page:1\n")

        for place, tenant, cause in ((own, "blog", "only for shop"), (admin, "wiki", "may not read")):
            self.assertIn(cause, self.henge(place, "key", "cart", "--tenant", tenant).stderr)
            self.assertIn(cause, self.henge(place, "app", "watch", tenant).stderr)
        for words in (("app", "keys", "shop"), ("reload",)):
            self.assertIn("this is a gateway", self.henge(own, *words).stderr)
        self.assertEqual(http_get(gateway.admin, "/v1/key?key=cart&tenant=shop")[0], 401)

    def test_a_dash_names_the_items_without_a_tenant(self) -> None:
        cluster = self.cluster(1)
        client = self.talk(self.gateway(cluster).client)
        self.await_line(cluster.socket("n1"), "-", client, r"g1 +set +stored .* page:1\n")
        self.assertEqual(self.henge(cluster.socket("n1"), "app", "keys", "-").stdout, "page:1\n")


class WatchRollbackTest(MixedTest):
    @support.long
    def test_a_rollback_keeps_a_watcher(self) -> None:
        cluster = self.cluster(1, start=False, replicas=0)
        cluster.install("n1", self.old)
        self.start("n1")
        self.hot_restart("n1", self.new)
        watcher = Watcher(cluster.nodes[0].client)
        self.addCleanup(watcher.close)
        self.assertEqual(watcher.reply, "OK\r\n")
        self.hot_restart("n1", self.old)
        self.until("the watcher is back", lambda: cluster.metrics("n1")["henge_watchers"])
        client = Talk(cluster.nodes[0].client)
        self.addCleanup(client.close)
        self.assertEqual(client.ask("mg key"), "EN")
        self.assertEqual(watcher.take(1), ["item_get key"])
