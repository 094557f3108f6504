"""Statistics, hosts and events by application, for tenants of hand-written files."""

from __future__ import annotations

import contextlib
import json
import subprocess
import time

import support
from harness import ports
from harness.gateways import Gateway, add_key
from harness.nodes import Cluster, generate_key, poll
from test_gateway import Gateways, soon
from test_gateway_operations import report, total
from test_users import PASSWORD


def details(cluster: Cluster, via: str, kind: str) -> list[str]:
    return [event["detail"] for event in cluster.events(via) if event["type"] == kind]


class TenantStatisticsTest(Gateways):
    def start(self, *arguments: str, **options) -> Cluster:
        self.key = add_key(
            support.henge, self.directory / "gateways", "web", "--tenants", "*", "--rights", "read,write,flush"
        )
        key = generate_key(support.henge, self.directory / "cluster.key")
        files = ("--cluster-key-file", str(key), "--gateways-file", str(self.directory / "gateways"))
        return self.cluster(arguments=(*files, *arguments), **options)

    def listeners(self, cluster: Cluster, name: str, tenants: list[str]) -> tuple[Gateway, dict[str, tuple[str, int]]]:
        places = {tenant: ("127.0.0.1", port) for tenant, port in zip(tenants, ports.free(len(tenants)), strict=True)}
        listen = ",".join(f"{tenant}={port}" for tenant, (_, port) in places.items())
        arguments = ("--gateway-key-file", self.key, "--workers", 1, "--listen", listen)
        return self.gateway(cluster, *arguments, name=name), places

    @support.long
    def test_any_node_shows_an_applications_hosts_requests_keys_and_flushes(self) -> None:
        self.add_teams()
        cluster = self.start("--users-file", str(self.file))
        # No file of the nodes names the wiki.
        gateway, places = self.listeners(cluster, "web1", ["shop", "wiki"])
        shop, wiki = self.talk(places["shop"]), self.talk(places["wiki"])
        direct = self.talk(cluster.node("n2").client, ("shop", PASSWORD))
        self.assertEqual((shop.ask("flush_all"), direct.ask("flush_all")), ("OK", "OK"))
        self.assertEqual((shop.set("cart", "v"), wiki.set("page", "v")), ("STORED", "STORED"))
        self.assertIn("too large", shop.set("export", "x" * 1_100_000))
        for _ in range(50):
            shop.ask("get cart none", end="END")
        direct.get("cart")
        names = [f'requests_total{{tenant="shop",result="{result}"' for result in ("hit", "miss", "write")]
        names += ['errors_total{tenant="shop"', 'flushes_total{tenant="shop"', 'connections{tenant="shop"']
        soon("exact counts", lambda: [total(cluster, "henge_tenant_" + name) for name in names] == [51, 50, 1, 1, 2, 2])
        hosts = json.loads(cluster.run("app", "show", "shop", "-o", "json", via="n1").stdout)["tenant"]["hosts"]
        self.assertEqual([(host["name"], "version" in host) for host in hosts], [("web1", True), ("127.0.0.1", False)])
        for name in ("n1", "n2", "n3"):
            self.assertEqual(cluster.run("app", "keys", "wiki", via=name).stdout, "page\n")

        command = [support.henge, "app", "watch", "shop", "-n", cluster.socket("n3")]
        output = self.directory / "watch"
        with output.open("w") as file, subprocess.Popen(command, stdout=file) as watch, contextlib.ExitStack() as stack:
            stack.callback(watch.kill)

            def is_seen() -> bool:
                for client, key in ((wiki, "page"), (shop, "cart"), (direct, "none")):
                    client.get(key)
                seen = {(*line.split()[1:5], line.split()[-1]) for line in output.read_text().split("\n")[:-1]}
                return seen == {("web1", "get", "found", "1", "cart"), ("127.0.0.1", "get", "not_found", "0", "none")}

            soon("the shop's requests, and no others", is_seen)

        gateway.close()
        soon("the gateway's stop", lambda: details(cluster, "n1", "gateway-stopped"))
        self.assertIn("gateway of shop, wiki on web1", details(cluster, "n1", "gateway-started")[0])
        flushes = ["flush_all of shop from web1", "flush_all of shop from 127.0.0.1 by shop"]
        soon(
            "a copy on disk",
            lambda: all(text.encode() in (cluster.node("n1").data / "events").read_bytes() for text in flushes),
        )
        for name in ("n1", "n2", "n3"):
            cluster.kill(name)
        cluster.start("n1")
        soon("the flushes at a node without a quorum", lambda: details(cluster, "n1", "flush") == flushes)

    @support.long
    def test_the_history_outlasts_a_node_and_only_a_crashed_gateway_is_lost(self) -> None:
        cluster = self.start()
        (crashed, _), (restarted, places) = (self.listeners(cluster, name, ["shop"]) for name in ("web1", "web2"))
        shop = self.talk(places["shop"])
        shop.set("cart", "v")
        soon("both starts", lambda: len(details(cluster, "n1", "gateway-started")) == 2)
        crashed.process.kill()
        soon("the loss", lambda: details(cluster, "n1", "gateway-lost"))
        restarted.run("restart")

        def ratios() -> list[float]:
            shop.ask("get cart none", end="END")
            samples = report(cluster, "history?tenant=shop").get("samples", [])
            return [sample["rates"]["hitRatio"] for sample in samples if "hitRatio" in sample["rates"]]

        soon("a sample of the shop", ratios)
        whole = [sample for sample in report(cluster, "history")["samples"] if sample["told"] == 3][0]
        # The gateway turns to another node at least once.
        for name in ("n1", "n2"):
            self.assertEqual(cluster.run("restart", via=name).returncode, 0)
            cluster.wait_settled()
        cluster.kill("n3")
        soon("n3 down", lambda: cluster.member("n3", "n1")["liveness"] == "down")
        self.assertIn(whole, report(cluster, "history")["samples"])
        self.assertEqual(ratios()[0], 0.5)
        (lost,) = details(cluster, "n2", "gateway-lost")
        self.assertIn("web1", lost)

    @support.long
    def test_100_applications_50_gateways_and_16_workers_and_nothing_grows(self) -> None:
        tenants = [f"app{number}" for number in range(100)]
        self.file.write_text("".join(f"{tenant} {tenant} read,write -\n" for tenant in tenants))
        cluster = self.start("--users-file", str(self.file), workers=16)
        clients = {}
        for number in range(50):
            _, places = self.listeners(cluster, f"web{number}", [tenants[(2 * number + n) % 100] for n in range(4)])
            clients |= {(number, tenant): self.talk(place) for tenant, place in places.items()}

        def until(what: str, check) -> None:
            poll(what, time.monotonic() + 120, check, interval=1)

        def use(turn: int) -> None:
            for (number, _), client in clients.items():
                self.assertEqual(client.set(f"key{turn}:{number}", "v"), "STORED")
                client.ask(f"get key{turn}:{number} none{turn}", end="END")

        def series() -> list[set[str]]:
            return [{name for name in cluster.metrics(node.name, 20) if "_tenant_" in name} for node in cluster.nodes]

        before = series()
        # A tenant has 43 series of statistics, and one for each of the four causes of bad health.
        self.assertLess(len(before[0]), 100 * 48)
        for turn in range(5):
            use(turn)
        until("exact counts", lambda: total(cluster, "henge_tenant_requests_total") == 5 * 3 * len(clients))

        def is_complete() -> bool:
            rows = report(cluster, "tenants")["tenants"]
            return [(len(row["hostNames"]), row["connections"], row["items"]) for row in rows] == [(2, 2, 20)] * 100

        until("a row for each application", is_complete)
        until("an event for each gateway", lambda: len(details(cluster, "n3", "gateway-started")) == 50)
        until(
            "a history",
            lambda: any(one["rates"]["reads"] for one in report(cluster, "history?tenant=app99")["samples"]),
        )
        self.assertEqual(len(cluster.run("app", "keys", "app99", via="n2").stdout.split()), 10)
        self.assertIn("10/100", cluster.run("top", via="n2").stdout)

        # Each flush has another prefix, so none is a repeat.
        self.assertEqual(clients[0, "app0"].ask("flush_all"), "OK")
        for number in range(300):
            done = cluster.run("flush", "--tenant", "app1", "--prefix", f"p{number}:", "--yes", via="n1")
            self.assertEqual(done.returncode, 0, done.stderr)
        for node in cluster.nodes:
            flushes = details(cluster, node.name, "flush")
            self.assertEqual((len(flushes), flushes[0]), (257, "flush_all of app0 from web0"))
            self.assertLess((node.data / "events").stat().st_size, 1 << 20)
        self.assertEqual(series(), before)
        self.assertEqual((details(cluster, "n1", "gateway-lost"), total(cluster, "henge_tenant_overflows")), ([], 0))
