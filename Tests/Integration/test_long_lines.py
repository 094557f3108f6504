"""Request lines with many keys, and lines beyond the limits."""

from __future__ import annotations

import concurrent.futures
import socket

import support
from harness.memory_watch import MIB, OVERHEAD_BYTES, MemoryWatch
from test_flush_prefix import names, store
from test_gateway import Gateways, soon
from test_users import PASSWORD, Users, is_closed

TOO_LONG = "CLIENT_ERROR line too long; send fewer or shorter arguments"


class DefaultLimitsTest(Gateways):
    @classmethod
    def setUpClass(cls) -> None:
        cls.shared = cls.shared_cluster()

    def test_gat_and_gats_touch_thousands_of_keys_at_a_node_and_a_gateway(self) -> None:
        cluster, keys = self.shared, names("a-key-of-some-length:", 10_000)
        node, gateway = self.talk(cluster.nodes[0].client), self.talk(self.gateway(cluster).client)
        store(node, keys)
        for talk, command, seconds in ((node, "gat", 1000), (gateway, "gats", 5000)):
            lines = talk.ask(f"{command} {seconds} {' '.join(keys)}", end="END").split("\r\n")
            self.assertEqual([line.split()[1] for line in lines[:-1:2]], keys)
            self.assertAlmostEqual(int(talk.ask(f"mg {keys[-1]} t").removeprefix("HD t")), seconds, delta=100)

    def test_a_line_without_an_end_does_not_keep_its_connection(self) -> None:
        endless = self.enterContext(socket.create_connection(self.shared.nodes[0].client, 20))

        def is_reset() -> bool:
            try:
                endless.sendall(b"x" * 3000)
            except ConnectionError:
                return True
            return False

        soon("the reset", is_reset)


@support.long
class LongLinesTest(Users):
    def test_a_client_that_is_still_sending_a_long_line_gets_its_error(self) -> None:
        self.edit("add", "shop")
        address = self.cluster(1, arguments=("--users-file", str(self.file))).nodes[0].client
        for login in (("shop", PASSWORD), None):
            for line in (b"delete " + b"k" * 3000, b"gat 0" + b" k" * (12 << 20)):
                talk = self.talk(address, login)
                self.assertEqual(talk.ask(line + b"\r\nversion\r\n"), TOO_LONG)
                self.assertTrue(is_closed(talk.socket, 10))

    def test_lines_beyond_the_buffer_memory_are_answered_for_several_clients_at_once(self) -> None:
        address = self.cluster(1, workers=1, arguments=("--buffer-memory", "4M")).nodes[0].client
        self.assertEqual(self.talk(address).set("last", "x"), "STORED")
        line = "get" + (" " + "k" * 199) * 20_000 + " last"
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            replies = pool.map(lambda talk: talk.ask(line, end="END"), [self.talk(address) for _ in range(4)])
        self.assertEqual(list(replies), ["VALUE last 0 1\r\nx\r\nEND"] * 4)

    def test_64_workers_with_a_longest_line_each_stay_within_the_overhead_of_the_sizing_page(self) -> None:
        workers = 64
        cluster = self.cluster(1, workers=workers, memory="64M")
        line = b"get" + (b" " + b"k" * 249) * 66_000
        # Connections are spread evenly over the workers.
        clients = [self.enterContext(socket.create_connection(cluster.nodes[0].client, 60)) for _ in range(workers)]

        def ask(client: socket.socket) -> bytes:
            client.sendall(line)
            client.sendall(b"\r\n")
            with client.makefile("rb") as replies:
                return replies.readline()

        with MemoryWatch(cluster.process_ids).running() as memory, concurrent.futures.ThreadPoolExecutor(64) as pool:
            self.assertEqual(list(pool.map(ask, clients)), [b"END\r\n"] * workers)
        support.reports.append(f"{memory.peak_bytes // MIB} MiB in all")
        self.assertLessEqual(memory.peak_bytes // MIB, OVERHEAD_BYTES // MIB + 12 * (workers - 4) + 16 * workers)
