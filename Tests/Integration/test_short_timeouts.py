"""`client.write-timeout`, for proxies that eject a server which makes them wait."""

from __future__ import annotations

import time

import support
from harness import nodes
from harness.gateways import Gateway
from test_users import Talk

SHORT = ("--write-timeout", "30ms")


@support.long
class WriteTimeoutTest(support.ClusterTest):
    def test_a_write_does_not_wait_for_a_paused_primary_and_a_delete_is_still_carried_out(self) -> None:
        cluster = self.cluster(arguments=(*SHORT, "--fence-delay", "3s"))
        gateway = self.enterContext(Gateway(cluster, arguments=SHORT))
        talks = [Talk(address) for address in (cluster.node("n1").client, gateway.client)]
        candidates = (f"key:{number}" for number in range(200))
        keys = [key for key in candidates if nodes.placement(cluster.node("n1"), key)["holder"] == "n2"]

        def soon(what: str, check) -> None:
            nodes.poll(what, time.monotonic() + 30, check)

        for talk, key in zip(talks, keys, strict=False):
            self.addCleanup(talk.close)
            soon("a write within the timeout", lambda talk=talk, key=key: talk.set(key, "old") == "STORED")
        cluster.pause("n2")
        for talk, key in zip(talks, keys, strict=False):
            # Without the setting, both would succeed after the failover.
            self.assertRegex(talk.set(keys[-1], "new"), "^SERVER_ERROR")
            self.assertRegex(talk.ask(f"delete {key}"), "^SERVER_ERROR")
        cluster.resume("n2")
        for key in keys[:2]:
            soon("the delete takes effect", lambda key=key: talks[0].get(key) is None)
