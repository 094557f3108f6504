"""What `status`, `doctor`, `top` and the nodes' settings mean for the clients of a gateway."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket
import struct

import support
from harness.gateways import WITHOUT_LOCAL_READS, Gateway, add_key
from harness.nodes import Cluster, generate_key
from test_gateway import Gateways, soon
from test_users import PASSWORD

DENIED = "SERVER_ERROR the gateway's key does not allow this"


def total(cluster: Cluster, prefix: str) -> float:
    """The sum over all running nodes and all series that begin so."""
    pages = [cluster.metrics(node.name) for node in cluster.nodes if node.running]
    return sum(value for page in pages for series, value in page.items() if series.startswith(prefix))


def report(cluster: Cluster, path: str) -> dict:
    """From the admin socket, which shows whole keys."""
    with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(20)
        connection.sock.connect(cluster.socket("n1").removeprefix("unix:"))
        connection.request("GET", f"/v1/{path}")
        return json.load(connection.getresponse())


def warns(cluster: Cluster, name: str, text: str) -> bool:
    return any(text in warning for warning in cluster.status(name).get("warnings", []))


def binary_flush(address: tuple[str, int]) -> tuple[int, bytes]:
    with socket.create_connection(address, 20) as connection, connection.makefile("rb") as replies:
        connection.sendall(struct.pack(">BB22x", 0x80, 8))
        status, length = struct.unpack(">6xHI12x", replies.read(24))
        return status, replies.read(length)


@support.long
class GatewayOperationsTest(Gateways):
    def setUp(self) -> None:
        super().setUp()
        self.keys = self.directory / "gateways"
        self.sealed = ("--cluster-key-file", str(generate_key(support.henge, self.directory / "cluster.key")))

    def test_traffic_through_a_gateway_is_counted_once(self) -> None:
        self.add_teams()
        key = add_key(support.henge, self.keys, "web", "--tenants", "shop")
        cluster = self.cluster(arguments=(*self.sealed, "--gateways-file", str(self.keys), "--reads", "nearest"))
        arguments = ["--gateway-key-file", str(key), "--users-file", str(self.file), "--workers", "2"]
        # Local reads are reported with the next request for a lease, so the last ones would be missing.
        gateway = self.enterContext(Gateway(cluster, arguments=arguments, launcher=WITHOUT_LOCAL_READS))
        shop, blog = (self.talk(gateway.client, (user, PASSWORD)) for user in ("shop", "blog"))

        def use() -> None:
            self.assertEqual(shop.set("cart:hot", "v"), "STORED")
            shop.ask("get cart:hot cart:none", end="END")
            shop.ask("mg cart:hot s")
            self.assertIn(DENIED, blog.ask("delete a"))

        def counts() -> list[float]:
            reads = 'requests_total{operation="read",status='
            names = (reads + '"hit"', reads + '"miss"', 'requests_total{operation="write"')
            names += ("request_errors_total", "request_duration_seconds_count")
            return [total(cluster, "henge_gateway_" + name) for name in names]

        for _ in range(100):
            use()
        soon("exact counts", lambda: counts() == [200, 100, 100, 100, 500])
        gateway.run("restart")
        use()
        soon("exact counts after a restart", lambda: counts() == [202, 101, 101, 101, 505])
        self.assertEqual(total(cluster, "memcached_commands_total") + total(cluster, "henge_request_"), 0)

        def is_shown() -> bool:
            use()
            rates, traffic = report(cluster, "overview").get("total", {}), report(cluster, "traffic")
            hot = [(row.get("tenant"), row["name"]) for row in traffic["hotKeys"]]
            has_rates = all(rates.get(name) for name in ("reads", "writes", "errors", "hitRatio", "p99"))
            return has_rates and ("shop", "cart:hot") in hot and traffic["tenants"][0]["reads"] > 0

        soon("rates, hot keys and tenants", is_shown)

    def test_a_node_that_refuses_gateways_is_named_and_denials_are_permanent(self) -> None:
        key = add_key(support.henge, self.keys, "web", "--rights", "read,write")
        mighty = add_key(support.henge, self.keys, "ops", "--rights", "read,write,flush,list")
        cluster = self.cluster(2, start=False, arguments=self.sealed)
        right = ("--gateways-file", str(self.keys), "--disable-flush-all", "--listings", "none")
        cluster.node("n1").arguments = right
        cluster.start_all()
        cluster.wait_ready()
        cluster.wait_settled()
        gateway = self.gateway(cluster, "--gateway-key-file", key)
        talk = self.talk(gateway.client)
        soon("a warning", lambda: warns(cluster, "n1", "gateways file on n2"))
        self.assertTrue(warns(cluster, "n1", "differ between this node and n2"))
        doctor = cluster.run("doctor", via="n1")
        self.assertEqual(doctor.returncode, 3)
        for text in ("n2's gateways file differs", "client.disable-flush-all=true", 'client.listings="none"'):
            self.assertIn(text, doctor.stdout)
        self.assertNotIn(key.read_text().strip(), doctor.stdout)
        soon("a log line", lambda: "refuses this gateway" in gateway.log.read_text())
        self.assertTrue(any(talk.set(f"key:{number}", "1") != "STORED" for number in range(40)))
        soon("a warning of timeouts at the other node", lambda: warns(cluster, "n2", "through a gateway timed out"))
        (line,) = (line for line in gateway.log.read_text().splitlines() if "refuses this gateway" in line)
        self.assertIn("n2", line)

        cluster.stop("n2")
        cluster.node("n2").arguments = right
        cluster.start("n2")
        cluster.wait_ready()
        cluster.wait_settled()
        self.assertEqual(cluster.run("doctor", via="n1").returncode, 0)
        soon("no warning", lambda: not warns(cluster, "n1", "differ"))
        for request in ("flush_all", "stats cachedump 1 0"):
            self.assertIn(DENIED, talk.ask(request))
        self.assertIn(DENIED, talk.ask("lru_crawler metadump all", end="'henge gateway-key list'"))
        status, text = binary_flush(gateway.client)
        self.assertEqual((status, text[:17]), (0x20, b"the gateway's key"))

        other = self.talk(self.gateway(cluster, "--gateway-key-file", mighty, name="g2").client)
        self.assertEqual(other.set("kept", "1"), "STORED")
        self.assertEqual(other.ask("flush_all"), "CLIENT_ERROR flush_all not allowed")
        self.assertEqual(other.ask("stats cachedump 1 0"), "CLIENT_ERROR stats cachedump not allowed")
        self.assertEqual(other.get("kept"), "1")
