"""Flushes by prefix on real nodes: through a gateway, after a crash and restarts, on disk, with many workers."""

from __future__ import annotations

import concurrent.futures
import json
import pathlib
import signal
import threading

import support
from harness import disk
from harness.nodes import Cluster
from test_gateway import Gateways, soon
from test_users import PASSWORD, Talk

RULES = "henge_flush_rules"


def names(prefix: str, count: int = 100) -> list[str]:
    return [f"{prefix}{number}" for number in range(count)]


def store(talk: Talk, keys: list[str], value: str = "old") -> None:
    for start in range(0, len(keys), 50):
        sets = "".join(f"ms {key} {len(value)} q\r\n{value}\r\n" for key in keys[start : start + 50])
        assert talk.ask(f"{sets}mn", end="MN") == "MN"


def found(talk: Talk, keys: list[str]) -> list[str]:
    batches = (" ".join(keys[start : start + 50]) for start in range(0, len(keys), 50))
    lines = (line for batch in batches for line in talk.ask(f"get {batch}", end="END").split("\r\n"))
    return [line.split()[1] for line in lines if line.startswith("VALUE ")]


class FlushPrefixTest(Gateways):
    def flush(self, cluster: Cluster, *options: str, via: str = "n1") -> str:
        done = cluster.run("flush", "--yes", *options, via=via)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return " ".join(done.stdout.split())

    def await_sweep(self, cluster: Cluster) -> None:
        soon("the sweep", lambda: not any(cluster.metrics(name)[RULES] for name in cluster.clients()))

    def settle(self, cluster: Cluster) -> None:
        cluster.wait_ready(timeout=120)
        cluster.wait_settled(timeout=240)

    def test_flushed_items_are_gone_from_near_caches_refills_and_replicas(self) -> None:
        cluster = self.cluster(arguments=("--cache-aside", "row:,user:"))
        gateway = self.gateway(cluster)
        talk, late, other = (self.talk(gateway.client) for _ in range(3))
        flushed, kept = names("page:"), names("page:keep:") + names("pag")
        store(talk, flushed + kept)
        large = "x" * 100_000
        talk.set("page:large", large)
        self.assertEqual([talk.get("page:large") for _ in range(3)], [large] * 3)
        soon("near hits", lambda: sum(map(gateway.metrics().get, ("henge_near_hits_total", "henge_local_reads_total"))))
        self.assertEqual((late.get("row:1"), other.get("user:1")), (None, None))

        self.flush(cluster, "--prefix", "page:", "--prefix", "row:", "--except", "page:keep:")
        self.assertEqual(found(talk, [*flushed, "page:large", *kept]), kept)
        self.assertEqual((late.set("row:1", "stale"), other.set("user:1", "fresh")), ("STORED", "STORED"))
        self.assertEqual(found(talk, ["row:1", "user:1"]), ["user:1"])

        store(talk, flushed[:10], "new")
        cluster.kill("n1")
        self.assertEqual(found(talk, flushed + kept), flushed[:10] + kept)

    def test_a_client_flushes_its_prefixes_through_a_gateway_and_after_a_crash(self) -> None:
        cluster = self.cluster()
        gateway = self.gateway(cluster)
        talk, at_node = self.talk(gateway.client), self.talk(cluster.node("n2").client)
        kept = [*names("user:3:"), "user:1:memc.sess.key.1"]
        keys = [*names("user:1:"), *names("user:2:"), *kept]
        store(talk, keys)
        # The gateway may answer repeated reads by itself.
        for _ in range(3):
            self.assertEqual(found(talk, keys), keys)
        at_node.socket.sendall(b"flush_prefix user:2:\r\n")
        self.assertEqual((talk.ask("flush_prefix user:1:"), at_node.ask(b"")), ("OK", "OK"))
        self.assertEqual(found(talk, keys), kept)
        text = f"flush_prefix with prefix 'user:1:' except sessions from {gateway.name}"
        soon("the event", lambda: text in [event.get("detail") for event in cluster.events("n2")])

        cluster.kill("n1")
        soon("a flush of sessions", lambda: talk.ask("flush_prefix user:1:memc.sess.") == "OK")
        self.assertEqual(found(talk, keys), kept[:-1])

    def test_many_prefixes_make_few_events_and_all_are_counted_and_explained(self) -> None:
        self.add_teams()
        cluster = self.cluster(1, replicas=0, arguments=("--users-file", str(self.file)))
        talks = [self.talk(cluster.nodes[0].client, ("shop", PASSWORD)) for _ in range(20)]
        session = "memc.sess.key.1"
        store(talks[0], [session])
        for batch in range(5):
            for number, talk in enumerate(talks):
                talk.socket.sendall(f"flush_prefix user:{batch}:{number}:\r\n".encode())
            self.assertEqual({talk.ask(b"") for talk in talks}, {"OK"})
        self.assertEqual(talks[0].ask("flush_prefix memc.sess."), "OK")
        soon("the count", lambda: cluster.metrics("n1").get('henge_tenant_flushes_total{tenant="shop"}') == 101)
        report = json.loads(cluster.run("key", session, "--tenant", "shop", "-o", "json", via="n1").stdout)
        self.assertIn("flush_prefix of shop with prefix '...' from 127.0.0.1", report["explanation"])
        self.assertLess(sum(event["type"] == "flush" for event in cluster.events("n1")), 40)
        self.assertLess(cluster.nodes[0].log.read_text().count("items were flushed"), 40)

    @support.long
    def test_a_client_needs_the_right_and_reaches_only_its_tenant(self) -> None:
        self.add_teams()
        self.edit("add", "guest", "--tenant", "shop", "--rights", "read,write")
        cluster = self.cluster(1, replicas=0, arguments=("--users-file", str(self.file)))
        shop, blog, guest = (self.talk(cluster.nodes[0].client, (user, PASSWORD)) for user in ("shop", "blog", "guest"))
        pages = names("page:")
        for talk in (shop, blog):
            store(talk, pages)
        for talk, command in ((guest, "flush_prefix page:"), (shop, "flush_prefix "), (shop, "flush_prefix page:*")):
            self.assertRegex(talk.ask(command), "^CLIENT_ERROR")
        self.assertEqual(found(shop, pages), pages)
        self.assertEqual(shop.ask("flush_prefix page:"), "OK")
        self.assertEqual((found(shop, pages), found(blog, pages)), ([], pages))

    @support.long
    def test_a_dry_run_counts_and_a_flush_keeps_to_its_tenant_and_spares_sessions(self) -> None:
        self.add_teams()
        cluster = self.cluster(1, replicas=0, arguments=("--users-file", str(self.file)))
        shop, blog = (self.talk(cluster.nodes[0].client, (user, PASSWORD)) for user in ("shop", "blog"))
        pages, others, sessions = names("page:"), names("other:", 50), ["memc.sess.key.1", "app:_session_id:2"]
        for talk in (shop, blog):
            store(talk, pages + others + sessions)
        self.assertIn("about 200 of 304", self.flush(cluster, "--prefix", "page:", "--dry-run"))
        self.assertIn("about 100 of 152", self.flush(cluster, "--prefix", "page:", "--tenant", "shop", "--dry-run"))
        self.assertIn("did you mean", cluster.run("flush", "-y", "--prefix", "p", "--tenant", "shp", via="n1").stderr)
        self.assertEqual(found(shop, pages), pages)

        self.flush(cluster, "--prefix", "page:", "--tenant", "shop")
        self.assertEqual((found(shop, pages + others), found(blog, pages)), (others, pages))
        self.flush(cluster, "--except-sessions")
        self.assertEqual([found(talk, pages + others + sessions) for talk in (shop, blog)], [sessions] * 2)
        self.await_sweep(cluster)
        self.assertIn("STAT curr_items 2\r\n", shop.ask("stats", end="END"))

    @support.long
    def test_a_flush_with_the_most_prefixes_costs_an_empty_node_little(self) -> None:
        cluster = self.cluster(1, replicas=0)

        def ticks() -> int:
            fields = pathlib.Path(f"/proc/{cluster.process_ids()['n1']}/stat").read_text().split()
            return int(fields[13]) + int(fields[14])

        before = ticks()
        self.flush(cluster, *(f"--prefix={number:02}{'x' * 60}" for number in range(64)))
        self.assertLess(ticks() - before, 40, "hundredths of a second")

    @support.long
    def test_clients_that_flush_all_the_time_outlast_a_rolling_restart(self) -> None:
        cluster = self.cluster()
        addresses = [node.client for node in cluster.nodes] + [self.gateway(cluster).client]
        talks = [self.talk(address) for address in addresses for _ in range(3)]
        is_over, rounds = threading.Event(), [0] * len(talks)

        def flush(number: int) -> None:
            talk, key = talks[number], f"user:{number}:page"
            while not is_over.is_set():
                replies = talk.set(key, "old"), talk.ask(f"flush_prefix user:{number}:"), talk.get(key)
                self.assertEqual(replies, ("STORED", "OK", None), f"client {number}")
                rounds[number] += 1

        with concurrent.futures.ThreadPoolExecutor(len(talks)) as pool:
            flushers = [pool.submit(flush, number) for number in range(len(talks))]
            try:
                soon("enough flushes to be paced", lambda: min(rounds) > 5)
                done = cluster.run("restart", "--all", via="n1")
            finally:
                is_over.set()
        for flusher in flushers:
            flusher.result()
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def on_disk(self, count: int, keys: list[str]) -> Cluster:
        cluster = self.cluster(count, start=False, memory="32M", replicas=min(1, count - 1), seeds=count > 1)
        for node in cluster.nodes:
            disk.add(node, "256M", *disk.PATIENT, "--save-on-stop", forced=True)
        cluster.start_all()
        self.settle(cluster)
        store(self.talk(cluster.nodes[0].client), keys, "x" * 4000)
        copies = len(keys) * min(2, count)
        soon("all items are on disk", lambda: disk.cluster_total(cluster, "henge_disk_items") == copies)
        return cluster

    @support.long
    def test_items_on_disk_stay_flushed_across_a_hot_restart_and_a_saved_store(self) -> None:
        first, second, kept = names("a:", 500), names("b:", 500), names("c:", 500)
        cluster = self.on_disk(1, first + second + kept)
        self.assertIn("up to 1,500", self.flush(cluster, "--prefix", "a:", "--dry-run"))
        self.flush(cluster, "--prefix", "a:")
        self.assertEqual(cluster.run("restart", via="n1").returncode, 0)
        self.assertEqual(found(self.talk(cluster.nodes[0].client), first[:100]), [])
        self.flush(cluster, "--prefix", "b:")
        self.assertEqual(cluster.stop("n1"), 0)
        cluster.start("n1")
        self.settle(cluster)
        talk = self.talk(cluster.nodes[0].client)
        self.assertEqual(found(talk, second[:100]), [])
        # The sweep removes the items that nobody has read.
        self.await_sweep(cluster)
        self.assertIn(f"STAT curr_items {len(kept)}\r\n", talk.ask("stats", end="END"))
        self.assertEqual(found(talk, first + second + kept), kept)

    @support.long
    def test_a_node_that_missed_the_flush_does_not_bring_its_items_on_disk_back(self) -> None:
        flushed, kept = names("a:", 2000), names("b:", 2000)
        cluster = self.on_disk(3, flushed + kept)
        cluster.signal("n3", signal.SIGTERM)
        self.assertEqual(cluster.wait_exit("n3", 120), 0)
        self.flush(cluster, "--prefix", "a:")
        cluster.start("n3")
        self.settle(cluster)
        self.assertEqual(found(self.talk(cluster.node("n3").client), flushed + kept), kept)
        self.await_sweep(cluster)
        self.assertGreater(disk.cluster_total(cluster, "henge_flush_sweep_reads_total"), 0)

    @support.long
    def test_with_16_workers_no_read_gets_an_old_item_and_no_other_key_misses(self) -> None:
        cluster = self.cluster(workers=16)
        talks = [self.talk(node.client) for node in cluster.nodes for _ in range(4)]
        kept = names("kept:", 500)
        store(talks[0], kept)
        is_over, missing = threading.Event(), []

        def read(talk: Talk) -> None:
            while not is_over.wait(0.02):
                missing.append(len(kept) - len(found(talk, kept)))

        reader = threading.Thread(target=read, args=(self.talk(cluster.nodes[1].client),))
        reader.start()
        self.addCleanup(reader.join)
        self.addCleanup(is_over.set)
        # More flushes than a slice takes rules.
        for number, talk in enumerate(talks):
            keys = names(f"round{number}:", 500)
            store(talk, keys)
            self.flush(cluster, "--prefix", f"round{number}:", via=f"n{number % 3 + 1}")
            store(talk, keys[:20], "new")
            self.assertEqual(found(talks[number - 5], keys), keys[:20])
        self.assertTrue(reader.is_alive())
        self.assertEqual(set(missing), {0})
        self.await_sweep(cluster)
