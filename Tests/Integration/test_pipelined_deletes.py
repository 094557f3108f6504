"""The deletes that a client has pipelined are carried out although it times out and closes."""

from __future__ import annotations

import fcntl
import socket
import ssl
import termios
import time

import support
from harness import nodes, ports
from harness.gateways import Gateway
from protocol_clients import Binary
from test_outages import PATIENCE_SECONDS, OutageTest
from test_tls import Authority

# More than a worker reads at once.
COUNT = 1500
KEY_BYTES = 40
DELETES = {
    "text": lambda key: b"delete %s\r\n" % key,
    "meta": lambda key: b"md %s\r\n" % key,
    "binary": lambda key: Binary.HEADER.pack(0x80, Binary.DELETE, len(key), 0, 0, 0, len(key), 0, 0) + key,
}


def keys(prefix):
    return [f"{prefix}:{number}:".ljust(KEY_BYTES, "k").encode() for number in range(COUNT)]


class PipelinedDeleteTest(OutageTest):
    def setUp(self):
        # The failover outlasts the clients' patience on a busy machine too.
        self.nodes = self.cluster(start=False, memory="32M", workers=1, arguments=("--fence-delay", "2s"))
        self.authority = Authority(self.nodes.directory, "authority")
        certificate, node = str(self.authority.sign("henge")), self.nodes.node("n1")
        self.secured = ("127.0.0.1", ports.free(1)[0])
        node.arguments = [*node.arguments, "--listen-tls", f"127.0.0.1:{self.secured[1]}"]
        node.arguments += ["--tls-certificate", certificate, "--tls-key", certificate]
        self.nodes.start_all()
        self.gateway = self.enterContext(Gateway(self.nodes))
        self.wait_serving(self.nodes, node.client, self.gateway.client)

    def connect(self, entry):
        address = {"node": self.nodes.node("n1").client, "tls": self.secured, "gateway": self.gateway.client}[entry]
        connection = socket.create_connection(address, timeout=20)
        if entry == "tls":
            context = ssl.create_default_context(cafile=str(self.authority.certificate))
            connection = context.wrap_socket(connection, server_hostname="localhost")
        return self.enterContext(connection)

    def count(self, names):
        with socket.create_connection(self.nodes.node("n2").client, timeout=20) as connection:
            connection.sendall(b"".join(b"mg %s\r\n" % key for key in names))
            with connection.makefile("rb") as replies:
                return sum(replies.readline() == b"HD\r\n" for _ in names)

    def check(self, clients, meanwhile=lambda: None):
        batches = {client: keys(":".join(client)) for client in clients}
        with self.connect("node") as connection, connection.makefile("rb") as replies:
            for names in batches.values():
                connection.sendall(b"".join(b"set %s 0 0 1\r\nx\r\n" % key for key in names))
                self.assertEqual({replies.readline() for _ in names}, {b"STORED\r\n"})
        connections = {client: self.connect(client[0]) for client in clients}
        # A kept delete spares an item that is hardly older.
        time.sleep(0.5)
        self.nodes.pause("n3")
        for client, connection in connections.items():
            connection.sendall(b"".join(map(DELETES[client[1]], batches[client])))

        def have_arrived():
            return not any(any(fcntl.ioctl(each, termios.TIOCOUTQ, bytes(4))) for each in connections.values())

        nodes.poll("the deletes' arrival", time.monotonic() + 20, have_arrived, 0.01)
        for connection in connections.values():
            connection.close()
        meanwhile()
        self.nodes.resume("n3")
        self.wait_serving(self.nodes, self.nodes.node("n2").client)
        is_over = support.deadline(PATIENCE_SECONDS / 4)
        while left := {client: count for client, names in batches.items() if (count := self.count(names))}:
            self.assertFalse(is_over(), left)
            time.sleep(0.2)

    def test_in_each_protocol_at_a_node_and_a_gateway_and_with_tls(self):
        self.check([("node", "text"), ("gateway", "meta"), ("tls", "binary")])

    @support.long
    def test_across_a_hot_restart_of_the_gateway(self):
        def restart():
            self.gateway.run("restart", "--detach")
            nodes.poll("the restart", time.monotonic() + 60, lambda: "took over from" in self.gateway.log.read_text())

        self.check([("gateway", protocol) for protocol in DELETES], restart)
