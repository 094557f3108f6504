"""Session ids stay secret from all who may not read values: at the admin port, and in `watch`."""

from __future__ import annotations

import http.client
import json
import subprocess
import time

import support
from harness import nodes
from harness.gateways import add_key
from harness.nodes import Cluster, Node, generate_key
from test_gateway import Gateways
from test_gateway_operations import report
from test_users import PASSWORD
from test_watch import Watcher

# Each key with its id.
SESSIONS = {
    key.format(secret): secret
    for key, secret in (
        ("shop:_session_id:{}", "qrstuvwx"),
        (":1:django.contrib.sessions.cached_db{}", "hjkmnpqr"),
        ("memc.sess.{}:lock", "wxzvbnmq"),
        ("login/{}", "zzyyxxww"),
        ("{}", "0f3a9c1e77b2d4485a6e90cb1d2f3e4a"),
        ("{}", "Xy_3-k9Qw-Lm0_ZpT7-aB"),
        ("cart:{}", "7c9e6679-7425-40de-944b-e07fc1f90ae7"),
    )
}
OWN_PREFIX = ("--sessions", "login/")


class AdminPortTest(Gateways):
    def token(self, role: str) -> str:
        command = [support.henge, "token", "add", role, "--role", role, "--tokens-file", self.directory / "tokens"]
        return subprocess.check_output(command, text=True, stderr=subprocess.DEVNULL).strip()

    def request(self, node: Node, path: str, token: str = "", body: object = None) -> http.client.HTTPResponse:
        connection = http.client.HTTPConnection(*node.admin, timeout=30)
        self.addCleanup(connection.close)
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
        connection.request("POST" if body else "GET", path, json.dumps(body) if body else None, headers)
        return connection.getresponse()

    def text(self, node: Node, path: str, token: str = "") -> str:
        response = self.request(node, path, token)
        self.assertEqual(response.status, 200, path)
        if path == "/v1/live":
            next(line for line in response if line == b"event: traffic\n")
            return response.readline().decode()
        return response.read().decode()

    def use_sessions(self, cluster: Cluster, login: tuple[str, str] | None = None) -> None:
        """Until all are hot keys."""
        client, keys = self.talk(cluster.nodes[0].client, login), [*SESSIONS, "product:42"]
        for key in keys:
            self.assertEqual(client.set(key, "1"), "STORED")

        def are_hot() -> bool:
            for key in keys:
                client.ask("get" + f" {key}" * 50, end="END")
            return {row["name"] for row in report(cluster, "traffic")["hotKeys"]} >= set(keys)

        nodes.poll("the hot keys", time.monotonic() + 60, are_hot)

    def assert_secret(self, text: str) -> None:
        self.assertEqual([secret for secret in SESSIONS.values() if secret in text], [], text)

    def test_only_the_role_admin_sees_ids_and_key_names_need_a_token(self) -> None:
        tokens = {role: self.token(role) for role in ("read", "operate", "admin")}
        self.edit("add", "shop")
        files = ("--users-file", str(self.file), "--tokens-file", str(self.directory / "tokens"))
        cluster = self.cluster(2, memory="32M", arguments=(*files, *OWN_PREFIX))
        self.use_sessions(cluster, ("shop", PASSWORD))
        first, second = cluster.nodes
        self.assertIn("_session_id:qrstuvwx", self.text(second, "/v1/traffic", tokens["admin"]))
        for path in ("/v1/traffic", "/v1/memory", "/v1/traffic?node=n1", "/v1/memory?node=n1", "/v1/live"):
            for node, role in ((first, "read"), (second, "operate")):
                self.assert_secret(self.text(node, path, tokens[role]))
            if path != "/v1/live":
                self.assertEqual(self.request(second, path).status, 401)
        names = {row["name"] for row in json.loads(self.text(second, "/v1/traffic", tokens["read"]))["hotKeys"]}
        self.assertLessEqual({"product:#", "shop:_session_id:#", "#", "cart:#"}, {name[:-8] for name in names})
        # The counts of longer and longer prefixes would spell out an id.
        for role, body, is_allowed in (
            ("read", {"prefixes": ["shop:_session_id:"]}, True),
            ("read", {"prefixes": ["shop:_session_id:q"]}, False),
            ("read", {"except": ["shop:_session_id:q"]}, False),
            ("read", {"prefixes": ["0f3a9c1e"]}, False),
            ("admin", {"prefixes": ["shop:_session_id:q"]}, True),
        ):
            self.assertEqual(self.request(first, "/v1/flush/estimate", tokens[role], body).status == 200, is_allowed)

    @support.long
    def test_an_open_node_masks_ids_and_hides_all_keys_from_its_first_users_file_on(self) -> None:
        settings = self.directory / "henge.toml"
        settings.write_text("")
        cluster = self.cluster(1, arguments=("--config", str(settings), *OWN_PREFIX))
        self.use_sessions(cluster)
        text = self.text(cluster.nodes[0], "/v1/traffic")
        self.assert_secret(text)
        self.assertIn("product:#", text)
        self.edit("add", "shop")
        settings.write_text(f'client.users-file = "{self.file}"')
        self.assertEqual(cluster.run("reload", via="n1").returncode, 0)
        self.assertEqual(self.request(cluster.nodes[0], "/v1/traffic").status, 401)

    @support.long
    def test_a_cluster_key_hides_key_names(self) -> None:
        key = generate_key(support.henge, self.directory / "cluster.key")
        cluster = self.cluster(1, arguments=("--cluster-key-file", str(key)))
        self.assertEqual(self.request(cluster.nodes[0], "/v1/traffic").status, 401)


@support.long
class ProtocolTest(Gateways):
    def watch(self, address: tuple[str, int], login: tuple[str, str] | None = None) -> Watcher:
        watcher = Watcher(address, login)
        self.addCleanup(watcher.close)
        return watcher

    def test_watch_masks_ids_and_needs_the_rights_of_the_gateways_key(self) -> None:
        file = self.directory / "gateways"
        allowed = "read,write,list"
        keys = {each: add_key(support.henge, file, "web", "--rights", each) for each in (allowed, "read,write", "list")}
        key = generate_key(support.henge, self.directory / "cluster.key")
        cluster = self.cluster(1, arguments=("--cluster-key-file", str(key), "--gateways-file", str(file), *OWN_PREFIX))
        gateways = {
            rights: self.gateway(cluster, "--gateway-key-file", path, name=f"g{number}").client
            for number, (rights, path) in enumerate(keys.items())
        }
        for address, prefix in ((cluster.nodes[0].client, "login/"), (gateways[allowed], "login/")):
            watcher, client = self.watch(address), self.talk(address)
            self.assertEqual(watcher.reply, "OK\r\n")
            for name in ("shop:_session_id:secret", f"{prefix}secret", "product"):
                self.assertEqual(client.set(name, "1"), "STORED")
            shown = [prefix.replace("/", "%2F") + "...", "product", "shop%3A_session_id%3A..."]
            self.assertEqual(watcher.take(3), [f"item_store {name}" for name in shown])
            self.assertIn("_session_id%3Asecret", client.ask("lru_crawler metadump all", end="END"))
        self.assertEqual(self.watch(gateways["read,write"]).reply, "OK\r\n")
        self.assertIn("the gateway's key does not allow this", self.talk(gateways["list"]).ask("watch"))
        for address in (gateways["read,write"], gateways["list"]):
            client = self.talk(address)
            self.assertIn("the gateway's key does not allow this", client.ask("stats cachedump 1 0"))
            self.assertIn("VERSION", client.ask("version"))

    def test_a_user_who_may_not_read_sees_no_keys(self) -> None:
        self.edit("add", "monitor", "--rights", "list")
        cluster = self.cluster(1, arguments=("--users-file", str(self.file)))
        client = self.talk(cluster.nodes[0].client, ("monitor", PASSWORD))
        for request in ("watch", "lru_crawler metadump all", "lru_crawler mgdump all", "stats cachedump 1 0"):
            self.assertIn("not allowed", client.ask(request))
