"""`config get cluster`, whose list AWS's clients adopt only if its version has risen."""

from __future__ import annotations

import signal
import time

import support
from harness.nodes import poll
from test_users import Talk


@support.long
class DiscoveryTest(support.ClusterTest):
    def test_each_changed_list_has_a_higher_version(self) -> None:
        cluster = self.cluster(6)
        talk = Talk(cluster.node("n1").client)
        self.addCleanup(talk.close)
        seen: list[tuple[int, int]] = []

        def has(count: int) -> bool:
            version, members = talk.ask("config get cluster", "END").split("\r\n")[1].split("\n")[:2]
            if not seen or seen[-1][1] != len(members.split()):
                seen.append((int(version), len(members.split())))
            return seen[-1][1] == count

        poll("six members", time.monotonic() + 30, lambda: has(6))
        # In quick succession, so that some changes fall into one second.
        for count in (5, 4, 3):
            cluster.signal(f"n{count + 1}", signal.SIGTERM)
            poll(f"{count} members", time.monotonic() + 30, lambda count=count: has(count), 0.005)
        versions = [version for version, _ in seen]
        self.assertEqual(versions, sorted(set(versions)), seen)
