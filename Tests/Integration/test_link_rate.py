"""The rate limit of the network between nodes in namespaces, in virtual time."""

from __future__ import annotations

import unittest

from harness.proxy import LINK_QUEUE_SECONDS, Forwarder, Link

PACKET_BYTES = 1000


def packet_to(node: int) -> bytes:
    return (b"\x45" + bytes(8) + b"\x06" + bytes(6) + bytes([10, 77, 0, node + 1])).ljust(PACKET_BYTES, b"\0")


class LinkRateTest(unittest.TestCase):
    def delivered(self, *ways: tuple[int, int]) -> int:
        """The packets that arrive in a second, if each way offers 2,000 and a link carries 1,000."""
        forwarder = Forwarder(4, seed=1, link=Link(bytes_per_second=1000 * PACKET_BYTES))
        for step in range(2000):
            for source, destination in ways:
                self.assertEqual(forwarder.arrived(source, packet_to(destination), step / 2000), [])
        count = len(forwarder.due(1.0))
        forwarder.due(1.002 + LINK_QUEUE_SECONDS)
        self.assertIsNone(forwarder.next_due)
        return count

    def test_a_node_sends_and_receives_at_most_the_rate(self) -> None:
        for ways in ([(0, 1)], [(0, 1), (0, 2)], [(0, 2), (1, 2)]):
            self.assertAlmostEqual(self.delivered(*ways), 1000, delta=2, msg=ways)

    def test_other_nodes_and_the_way_back_have_their_own_rate(self) -> None:
        self.assertAlmostEqual(self.delivered((0, 1), (1, 0), (2, 3)), 3000, delta=6)
