"""Wrong values without a lost write: an evicted item that returns, and an increment that counts twice."""

from __future__ import annotations

import collections
import itertools
import json
import signal
import socket
import time

import support
from harness import nodes
from harness.nodes import Cluster
from test_users import Talk

# Compressed, the values of these tests would not fill the memory.
PLAIN = ("--compression", "off")


@support.long
class WrongValueTest(support.ClusterTest):
    def talk(self, cluster: Cluster, name: str) -> Talk:
        talk = Talk(cluster.node(name).client)
        self.addCleanup(talk.close)
        return talk

    def replies(self, talk: Talk, request: str, keys: list[str]) -> dict[str, list[str]]:
        """Sends a meta command for each key, and groups the keys by the code of their reply."""
        grouped = collections.defaultdict(list)
        for start in range(0, len(keys), 100):
            batch = keys[start : start + 100]
            codes = talk.ask("\r\n".join([*map(request.format, batch), "mn"]), "MN").split("\r\n")[:-1]
            for key, code in zip(batch, codes, strict=True):
                grouped[code].append(key)
        return grouped

    def test_an_evicted_item_that_refused_a_replace_does_not_return_with_its_replica(self) -> None:
        cluster = self.cluster(memory="16M", workers=1, arguments=PLAIN)
        talk, store = self.talk(cluster, "n1"), "ms {} 1000\r\n" + "x" * 1000
        old = [f"old:{number}" for number in range(30_000)]
        self.replies(talk, store, old)
        present = self.replies(talk, "mg {} u", old)["HD"]
        cluster.pause("n2")
        self.replies(talk, store, [f"new:{number}" for number in range(3_000)])
        evicted = self.replies(talk, "mg {} u", present)["EN"]
        refused = self.replies(talk, "ms {} 1 MR\r\ny", evicted)["NS"]
        self.assertGreater(len(refused), 500)
        cluster.resume("n2")
        cluster.wait_ready()
        cluster.wait_settled()
        self.assertEqual(self.replies(talk, "mg {}", refused)["HD"], [])

    def test_evicted_items_do_not_return_with_a_stopped_node_whose_peer_has_restarted(self) -> None:
        cluster = self.cluster(memory="16M", workers=1, arguments=["--save-on-stop", "--fill-delay", "10m", *PLAIN])
        talk = self.talk(cluster, "n1")
        # Among keys with one prefix, the older are evicted first.
        keys = [f"item:{number}" for number in range(18_000)]
        old, new = keys[:3_000], keys[3_000:]
        self.replies(talk, "ms {} 2000\r\n" + "x" * 2000, old)
        cluster.stop("n3")
        self.replies(talk, "ms {} 2000\r\n" + "x" * 2000, new)
        self.replies(talk, "md {}", new)
        evicted = self.replies(talk, "mg {} u", old)["EN"]
        self.assertGreater(len(evicted), 500)
        cluster.stop("n2")
        for name in ("n2", "n3"):
            cluster.start(name)
        cluster.wait_ready()
        cluster.wait_settled()
        self.assertEqual(self.replies(self.talk(cluster, "n1"), "mg {}", evicted)["HD"], [])

    def keys_of_one_shard(self, cluster: Cluster) -> tuple[str, list[str]]:
        """Keys of n1's first shard of four: one whose replica is n2, and 100 of other slices whose replica is n3."""
        counter, others = "", {}
        for key in map("key:{}".format, itertools.count()):
            place = json.loads(nodes.http_get(cluster.node("n1").admin, f"/v1/key?key={key}")[1])
            owners = [owner["name"] for owner in place["owners"]] if place["slice"] < 4096 else []
            if owners == ["n1", "n2"]:
                counter = key
            elif owners == ["n1", "n3"] and len(others) < 100:
                others[place["slice"] % 1024] = key
            if counter and len(others) == 100:
                break
        return counter, list(others.values())

    @support.quiet
    def test_a_retry_that_waits_in_a_socket_until_its_outcome_is_forgotten_does_not_count_again(self) -> None:
        cluster = self.cluster(workers=1)
        counter, others = self.keys_of_one_shard(cluster)
        deletes = "".join(f"delete {key}\r\n" for key in others).encode()
        talk = self.talk(cluster, "n3")
        writers = [self.enterContext(socket.create_connection(cluster.node("n3").client, 10)) for _ in range(90)]
        self.assertEqual(talk.set(counter, "0"), "STORED")

        # The replica is the one to respond, so n3 repeats the increment after 250 ms.
        cluster.pause("n2")
        resume_at = time.monotonic() + 0.5
        talk.socket.sendall(f"incr {counter} 1\r\n".encode())
        for writer in writers[:15]:
            writer.sendall(deletes)
        self.assertTrue(writers[14].recv(1))
        # The retry waits behind enough writes to displace the first outcome from n1's 8,192.
        cluster.pause("n1")
        for writer in writers[15:]:
            writer.sendall(deletes)
        # The pause is the fault: longer than the retry's delay, and shorter than the fence delay.
        time.sleep(max(0, resume_at - time.monotonic()))
        for name in ("n1", "n2"):
            cluster.signal(name, signal.SIGCONT)
        reply = talk.ask(b"")
        self.assertTrue(reply == "1" or reply.startswith("SERVER_ERROR"), reply)
        self.assertIn(talk.get(counter), ("1",) if reply == "1" else ("0", "1", None))
