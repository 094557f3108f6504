"""An application's health names its faults and hosts, and no application can take all connections."""

from __future__ import annotations

import contextlib
import os
import subprocess
import time
from unittest import mock

import support
from harness.gateways import Gateway
from harness.nodes import Cluster, poll
from support import reports
from test_gateway import Gateways, soon
from test_gateway_operations import report, warns
from test_users import PASSWORD, Talk, is_closed
from watched import WatchedTest, repeating, shoppers

NOTICE_SECONDS = 15
REFUSAL = "ERROR Too many open connections"


def faults(cluster: Cluster) -> set[tuple[str, str, str]]:
    """Each as application, cause and host."""
    rows = report(cluster, "tenants")["tenants"]
    return {(row["name"], one["cause"], host) for row in rows for one in row.get("faults", []) for host in one["hosts"]}


class TenantHealthTest(Gateways):
    def setUp(self) -> None:
        super().setUp()
        self.add_teams()
        self.users = ("--users-file", str(self.file))

    def assert_noticed(self, cluster: Cluster, text: str) -> None:
        """Every node warns of a fault that has just begun."""
        began = time.monotonic()
        poll(text, began + NOTICE_SECONDS, lambda: all(warns(cluster, node.name, text) for node in cluster.nodes), 0.2)
        reports.append(f"{time.monotonic() - began:.1f} s until '{text}'")

    def log_in(self, address: tuple[str, int], user: str, password: str = PASSWORD) -> str:
        with contextlib.closing(Talk(address)) as talk:
            return talk.log_in(user, password)

    @support.long
    def test_every_node_names_refused_logins_and_errors_with_their_hosts(self) -> None:
        cluster = self.cluster(arguments=(*self.users, "--max-item-size", "2K"))
        gateway, node = self.gateway(cluster, *self.users, name="web1"), cluster.node("n3")
        shop = self.talk(node.client, ("shop", PASSWORD))
        with repeating(lambda _: self.log_in(gateway.client, "blog", "outdated"), 0.5):
            self.assert_noticed(cluster, "application blog has refused logins from web1")
            with repeating(lambda _: shop.set("export", "x" * 3000), 0.5):
                self.assert_noticed(cluster, "application shop has errors on 127.0.0.1")
            self.assertEqual(faults(cluster), {("blog", "refused_logins", "web1"), ("shop", "errors", "127.0.0.1")})
            self.assertEqual(cluster.metrics("n1")['henge_tenant_unhealthy{tenant="blog",cause="refused_logins"}'], 1)
            for command in (["status", "--strict"], ["doctor"], ["app", "show", "blog"]):
                done = cluster.run(*command, via="n1")
                self.assertEqual(done.returncode, 0, done.stdout)
                self.assertIn("blog has refused logins from web1", done.stdout)
            doctor = [support.henge, "doctor", "-n", f"unix:{gateway.socket}"]
            self.assertIn("blog has refused logins", subprocess.run(doctor, capture_output=True, text=True).stdout)
        soon("the end of the faults", lambda: not faults(cluster))

    def test_the_warnings_of_the_cluster_come_before_those_of_applications(self) -> None:
        with mock.patch.dict(os.environ, HENGE_ZONE=""):
            cluster = self.cluster(1, arguments=self.users)
        with repeating(lambda _: self.log_in(cluster.node("n1").client, "blog", "outdated"), 0.5):
            self.assert_noticed(cluster, "application blog has refused logins")
            self.assertRegex("\n".join(cluster.status("n1")["warnings"]), r"(?s)no zone.*application blog")

    @support.long
    def test_a_crashed_gateway_is_lost_until_another_has_its_name(self) -> None:
        cluster = self.cluster(arguments=self.users)
        crashed = self.gateway(cluster, *self.users, name="web1")
        soon("its report", lambda: any(event["type"] == "gateway-started" for event in cluster.events("n1")))
        crashed.process.kill()
        self.assert_noticed(cluster, "application shop has lost web1")
        self.assertRegex(cluster.run("app", "show", "shop", via="n2").stdout, r"(?m)^web1 .* lost")
        self.assertEqual(cluster.run("restart", via="n1").returncode, 0)
        soon("the loss after a restart", lambda: ("shop", "lost_host", "web1") in faults(cluster))
        self.gateway(cluster, *self.users, name="web1")
        soon("its return", lambda: not faults(cluster))

    def test_an_application_may_use_all_connections_until_another_needs_its_share(self) -> None:
        cluster = self.cluster(1, workers=2, arguments=(*self.users, "--max-connections", "20"))
        address = cluster.node("n1").client
        leaked = [self.talk(address, ("shop", PASSWORD)) for _ in range(20)]
        self.assertEqual(self.log_in(address, "shop"), REFUSAL)
        blogs = [self.talk(address, ("blog", PASSWORD)) for _ in range(10)]
        self.assertEqual([self.log_in(address, user) for user in ("blog", "shop")], [REFUSAL] * 2)
        self.assertEqual({blog.set("post", "v") for blog in blogs}, {"STORED"})
        soon("ten closed", lambda: sum(is_closed(talk.socket, 0.01) for talk in leaked) == 10)
        self.assert_noticed(cluster, "application shop has refused connections from 127.0.0.1")
        blogs.pop().close()
        soon("room for the shop", lambda: self.log_in(address, "shop") == "STORED")


class PlannedChangeTest(Gateways, WatchedTest):
    @support.long
    @support.quiet
    def test_a_deploy_that_replaces_all_hosts_and_a_rolling_restart_fire_no_alert(self) -> None:
        self.file.write_text("default shop read,write -\n")
        users = ("--users-file", str(self.file))
        cluster = self.watch(3, patience=2, arguments=users)

        def host(name: str) -> tuple[Gateway, contextlib.ExitStack]:
            stack = self.enterContext(contextlib.ExitStack())
            gateway = stack.enter_context(Gateway(cluster, name, arguments=(*users, "--cluster-name", "shop")))
            stack.enter_context(shoppers(gateway))
            soon(f"a report of {name}", lambda: name in report(cluster, "tenants")["tenants"][0]["hostNames"])
            return gateway, stack

        old, new = [host(f"old{number}") for number in range(3)], []
        for number, (_, stack) in enumerate(old):
            new.append(host(f"new{number}"))
            stack.close()
        for node in cluster.nodes:
            self.restart(node.name)
        self.prometheus.wait_turn()
        self.prometheus.wait_for("absent(henge:restarting) and absent(ALERTS)")
        self.assertEqual(self.prometheus.ever_fired(), set())
        self.assertEqual(self.prometheus.query("max(max_over_time(henge_tenant_unhealthy[1h]))"), [({}, 0)])

        # By the time that a crash is noticed, a stop that was taken for one would be too.
        new[0][0].process.kill()
        soon("the alert", lambda: "HengeApplicationUnhealthy" in self.prometheus.firing())
        self.assertEqual(faults(cluster), {("shop", "lost_host", "new0")})
