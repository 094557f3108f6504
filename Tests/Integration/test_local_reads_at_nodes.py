"""Local reads at real nodes, and the accesses that nodes and gateways report for their local reads."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable

import pylibmc

import support
from harness import load, ports
from harness.checker import Checker
from harness.nodes import Cluster, generate_key, placement
from test_gateway import Gateways, soon
from test_gateway_operations import report, total
from test_local_reads import LOCAL
from test_memory_report import report_when
from test_users import PASSWORD, Talk

AT_ONCE = ("--local-reads", "--local-reads-after", "0")


def keys_of(cluster: Cluster, primary: str, count: int, prefix: str = "key") -> list[str]:
    """Keys with this primary of which n1 has no replica."""

    def fits(key: str) -> bool:
        place = placement(cluster.nodes[0], key)
        return place["holder"] == primary and "n1" not in place["successors"]

    return list(itertools.islice(filter(fits, (f"{prefix}:{number}" for number in range(10_000))), count))


class NodeLocalReadsTest(Gateways):
    """n1 is the holder."""

    def hold(self, cluster: Cluster, talk: Talk, values: dict[str, str | None]) -> None:
        """Reads each key until n1 answers from its near cache."""
        for key, value in values.items():
            before = cluster.metrics("n1")[LOCAL]

            def is_local(key: str = key, value: str | None = value, before: float = before) -> bool:
                self.assertEqual({talk.get(key) for _ in range(20)}, {value})
                return cluster.metrics("n1")[LOCAL] >= before + 20

            soon(f"local reads of {key}", is_local)

    def assert_follows_writes(self, cluster: Cluster, reader: Talk, writer: Talk, keys: list[str], value: str) -> None:
        for key in keys:
            # This renews the lease, so that a grant that was not revoked would be used.
            for _ in range(5):
                reader.get(key)
            self.assertEqual(writer.set(key, value), "STORED")
            self.assertEqual(reader.get(key), value, key)
        self.hold(cluster, reader, dict.fromkeys(keys, value))

    @support.long
    def test_a_key_that_a_node_holds_shows_every_change_at_once(self) -> None:
        cluster = self.cluster(arguments=AT_ONCE)
        text = self.talk(cluster.nodes[0].client)
        binary = pylibmc.Client([ports.text_of(cluster.nodes[0].client)], binary=True)
        self.addCleanup(binary.disconnect_all)
        # The holder, the primary and the replica coordinate a write in different ways.
        writers = [self.talk(node.client) for node in cluster.nodes]
        changes = {"set {} 0 0 1\r\n7": "7", "append {} 0 0 1\r\n0": "10", "incr {} 1": "2", "md {} x": ""}
        changes |= {"delete {}": None, "touch {} -1": None}
        cases = [*itertools.product(writers, changes.items()), (writers[2], ("flush_all", None))]
        absent, *keys = keys_of(cluster, "n2", len(cases) + 1)
        for key, (writer, (change, value)) in zip(keys, cases, strict=True):
            self.assertEqual(writer.set(key, "1"), "STORED")
            self.hold(cluster, text, {key: "1"})
            self.assertEqual(binary.get(key), b"1")
            self.assertEqual(text.ask(f"mg {key} s c f k"), writers[1].ask(f"mg {key} s c f k"))
            writer.ask(change.format(key))
            self.assertEqual(text.get(key), value, change)
        self.hold(cluster, text, {absent: None})
        self.assertEqual(text.ask(f"set {absent} 0 0 1 noreply\r\nx\r\nmg {absent} s"), "HD s1")
        for letter in "ab":
            self.assert_follows_writes(cluster, text, writers[2], [absent], letter * 70_000)
        cluster.run("flush", "--prefix", "key:", "--yes", via="n3").check_returncode()
        self.assertIsNone(text.get(absent))

    @support.long
    def test_held_keys_follow_writes_across_hot_restarts_of_the_holder_and_the_primary(self) -> None:
        cluster = self.cluster(2, replicas=0, arguments=AT_ONCE)
        reader, writer = (self.talk(node.client) for node in cluster.nodes)
        keys = keys_of(cluster, "n2", 3)
        self.assert_follows_writes(cluster, reader, writer, keys, "first")
        for name in ("n1", "n2"):
            cluster.run("restart", via=name).check_returncode()
            self.assert_follows_writes(cluster, reader, writer, keys, f"after {name}")

    @support.long
    def test_nodes_with_local_reads_serve_nothing_stale_across_restarts_a_join_and_a_kill(self) -> None:
        cluster = self.cluster(4, start=False, workers=2, arguments=AT_ONCE)
        cluster.start_first(3, timeout=60)
        addresses = self.addresses(cluster, "n1", "n2", "n3")
        keys = [f"key:{number}" for number in range(300)]
        checker = Checker(keys)
        load.fill(checker, addresses, keys, seed=support.seed)

        def join() -> None:
            cluster.start("n4")
            cluster.wait_ready(["n4"])

        steps = {
            "the start": lambda: None,
            "a hot restart of n1": lambda: cluster.run("restart", via="n1").check_returncode(),
            "a hot restart of n2": lambda: cluster.run("restart", via="n2").check_returncode(),
            "a join": join,
            "a kill": lambda: cluster.kill("n2"),
        }
        mix = load.Mix(sets=0.003, deletes=0.001)
        with load.Load(addresses, keys, checker, seed=support.seed, threads=2, mix=mix, pause=0.0005) as running:
            for name, step in steps.items():
                step()
                if name == "a kill":
                    soon("n2 is down", lambda: cluster.member("n2", via="n1")["liveness"] != "alive")
                else:
                    cluster.wait_settled()
                goal = cluster.metrics("n1")[LOCAL] + 200
                soon(f"local reads after {name}", lambda goal=goal: cluster.metrics("n1")[LOCAL] >= goal)
                running.progress(2000)
        self.report(running.counts, checker)
        self.assertEqual((running.broken, running.counts.errors), ([], 0), running.trouble)
        self.assert_true_to(checker, cluster)

    def test_every_one_of_16_workers_drops_a_held_key_on_encrypted_links(self) -> None:
        key_file = generate_key(support.henge, self.directory / "cluster.key")
        cluster = self.cluster(2, replicas=0, workers=16, arguments=(*AT_ONCE, "--cluster-key-file", str(key_file)))
        readers = [self.talk(cluster.nodes[0].client) for _ in range(32)]
        for key, node in zip(keys_of(cluster, "n2", 2), cluster.nodes, strict=True):
            writer = self.talk(node.client)
            self.assertEqual(writer.set(key, "old"), "STORED")

            def is_mostly_local(key: str = key) -> bool:
                before = cluster.metrics("n1")[LOCAL]
                self.assertEqual({reader.get(key) for reader in readers for _ in range(10)}, {"old"})
                return cluster.metrics("n1")[LOCAL] - before > 7 * len(readers)

            soon("local reads on most connections", is_mostly_local)
            self.assertEqual({reader.get(key) for reader in readers}, {"old"})
            self.assertEqual(writer.set(key, "new"), "STORED")
            self.assertEqual({reader.get(key) for reader in readers}, {"new"})
        support.reports.append(f"holders at the primary: {cluster.metrics('n2')['henge_local_holders']:.0f}")

    @support.long
    def test_tenants_of_a_node_hold_their_own_values_of_one_key(self) -> None:
        self.add_teams()
        cluster = self.cluster(2, replicas=0, arguments=(*AT_ONCE, "--users-file", str(self.file)))
        shop, blog = (self.talk(cluster.nodes[0].client, (user, PASSWORD)) for user in ("shop", "blog"))
        far_shop = self.talk(cluster.nodes[1].client, ("shop", PASSWORD))
        # About a quarter of them have the primary n2 for both tenants.
        keys = [f"key:{number}" for number in range(60)]

        def hold(talk: Talk, value: str | None) -> None:
            goal = cluster.metrics("n1")[LOCAL] + 3 * len(keys)

            def is_local() -> bool:
                self.assertEqual({talk.get(key) for key in keys * 3}, {value})
                return cluster.metrics("n1")[LOCAL] >= goal

            soon(f"local reads of {value}", is_local)

        self.assertEqual({far_shop.set(key, "shop") for key in keys}, {"STORED"})
        hold(shop, "shop")
        self.assertEqual({blog.get(key) for key in keys}, {None})
        self.assertEqual({blog.set(key, "blog") for key in keys}, {"STORED"})
        hold(blog, "blog")
        hold(shop, "shop")
        self.assertEqual(self.talk(cluster.nodes[0].client).ask(f"get {keys[0]}"), "CLIENT_ERROR unauthenticated")
        self.assertEqual(far_shop.ask("flush_all"), "OK")
        self.assertEqual({shop.get(key) for key in keys}, {None})
        hold(blog, "blog")

    def test_a_tenants_flush_revokes_no_key_of_another(self) -> None:
        self.add_teams()
        cluster = self.cluster(2, replicas=0, arguments=(*AT_ONCE, "--users-file", str(self.file)))
        shop, blog = (self.talk(cluster.nodes[0].client, (user, PASSWORD)) for user in ("shop", "blog"))
        keys = [f"key:{number}" for number in range(60)]
        self.assertEqual({blog.set(key, "blog") for key in keys}, {"STORED"})
        soon("local reads", lambda: {blog.get(key) for key in keys} == {"blog"} and cluster.metrics("n1")[LOCAL] > 0)
        before = total(cluster, "henge_local_revocations_total")
        self.assertEqual(shop.ask("flush_all"), "OK")
        self.assertEqual(total(cluster, "henge_local_revocations_total"), before)
        self.assertEqual(blog.ask("flush_all"), "OK")
        self.assertEqual({blog.get(key) for key in keys}, {None})
        self.assertGreater(total(cluster, "henge_local_revocations_total"), before)

    @support.long
    def test_local_reads_of_a_node_are_counted_once_and_show_in_top_and_the_hot_keys(self) -> None:
        cluster = self.cluster(2, replicas=0, arguments=AT_ONCE)
        talks = [self.talk(node.client) for node in cluster.nodes]
        key, absent = keys_of(cluster, "n2", 2)
        talks[0].set(key, "v")
        rounds = 0

        def is_shown() -> bool:
            nonlocal rounds
            # The lease has ended since the last round, and a pipeline does not wait for the next one.
            self.assertEqual({talks[0].get(key) for _ in range(20)}, {"v"})
            talks[0].ask(f"mg {key} s\r\nmg {key} s\r\nmg {absent} s\r\n" * 200 + "mn", end="MN")
            rounds += 1
            rates = report(cluster, "overview").get("total", {})
            self.assertLessEqual(rates.get("localReads", 0), rates.get("reads", 0))
            hot = {row["name"]: row["reads"] for row in report(cluster, "traffic")["hotKeys"]}
            # With such a share of local reads, the forwarded ones could not explain this rate.
            is_hot = hot.get(key, 0) > rates.get("reads", 0) / 2
            if not is_hot or rates.get("localReads", 0) <= 0.7 * rates.get("reads", 0):
                return False
            screen = cluster.run("top", via="n2").stdout
            return "local reads" in screen and key in screen

        soon("the share of local reads and the hot key", is_shown)

        def counts() -> list[int]:
            lines = [line.split() for talk in talks for line in talk.ask("stats", end="END").splitlines()[:-1]]
            names = ("cmd_get", "get_hits", "get_misses")
            return [sum(int(words[2]) for words in lines if words[1] == name) for name in names]

        support.await_metric(counts, lambda found: found == [620 * rounds, 420 * rounds, 200 * rounds])
        self.assertEqual(total(cluster, "henge_gateway_requests_total"), 0)
        self.assertEqual(total(cluster, "henge_gateway_local_reads_total"), 0)

    def test_a_node_refuses_local_reads_without_a_near_cache(self) -> None:
        done = self.serve("--local-reads", "--near-memory", "0", "--data-dir", str(self.directory / "data"))
        self.assert_one_line_and_2(done, "local-reads", "raise --near-memory")


class LocalAccessTest(Gateways):
    """The primary n2 learns of reads that do not reach it."""

    def at_node(self) -> tuple[Cluster, Talk, Callable[[], float]]:
        cluster = self.cluster(2, replicas=0, memory="16M", arguments=AT_ONCE)
        return cluster, self.talk(cluster.nodes[0].client), lambda: cluster.metrics("n1")[LOCAL]

    def at_gateway(self) -> tuple[Cluster, Talk, Callable[[], float]]:
        cluster = self.cluster(2, replicas=0, memory="16M")
        gateway = self.gateway(cluster, *AT_ONCE, "--workers", 1)
        return cluster, self.talk(gateway.client), lambda: gateway.metrics()[LOCAL]

    def assert_memory_sees_local_hits(self, cluster: Cluster, reader: Talk, local_reads: Callable[[], float]) -> None:
        """Local hits make up nine tenths of the reads. Without them the hit ratio would be near 0."""
        held = keys_of(cluster, "n2", 50, "held")
        self.assertEqual({reader.set(key, "v") for key in held}, {"STORED"})
        laps = 0

        def use() -> None:
            nonlocal laps
            for _ in range(20):
                laps += 1
                reader.ask("".join(f"mg {key}\r\n" for key in held) * 9 + "mn", end="MN")
                reader.ask("".join(f"mg once:{laps}:{key}\r\n" for key in held) + "mn", end="MN")

        def sees_hits(found: dict) -> bool:
            ratios = [point["hitRatio"] for point in found.get("curve", [])]
            # The forwarded hits alone then give at most 0.7.
            is_local = local_reads() > 0.75 * 9 * len(held) * laps
            return is_local and not found["warmingUp"] and bool(ratios) and min(ratios) > 0.8

        found = report_when(cluster, "a curve with the local hits", sees_hits, use)
        share = local_reads() / (9 * len(held) * laps)
        support.reports.append(f"predicted {found['curve'][1]['hitRatio']:.2f} of 0.90; local hits: {share:.0%}")
        self.assertLess(found["curve"][1]["hitRatio"], 0.95)

    @support.long
    def test_the_memory_report_sees_the_local_hits_of_a_node(self) -> None:
        self.assert_memory_sees_local_hits(*self.at_node())

    @support.long
    def test_the_memory_report_sees_the_local_hits_of_a_gateway(self) -> None:
        self.assert_memory_sees_local_hits(*self.at_gateway())

    def assert_survives_flood(self, cluster: Cluster, reader: Talk, local_reads: Callable[[], float]) -> None:
        """All keys are read at first. During the flood a third is read locally, and a third as often at the primary."""
        pilot, *keys = keys_of(cluster, "n2", 61)
        held, direct, abandoned = keys[::3], keys[1::3], keys[2::3]
        primary, value = self.talk(cluster.nodes[1].client), "v" * 1000
        self.assertEqual({primary.set(key, value) for key in keys}, {"STORED"})

        def read(keys: list[str]) -> None:
            # The first reads after a pause find no lease. They are forwarded, which would count as an access.
            for _ in range(10):
                reader.get(pilot)
            reader.ask("".join(f"mg {key}\r\n" for key in keys) * 10 + "mn", end="MN")

        def present(keys: list[str]) -> int:
            return sum(primary.ask(f"mg {key} u") == "HD" for key in keys)

        soon("local reads", lambda: read(keys) or local_reads() > 50 * len(keys))
        before, rounds = local_reads(), 300
        # Unread items would only displace each other. The primary's memory lasts for several of the holder's reports.
        for lap in range(rounds):
            names = (f"flood:{lap}:{number}" for number in range(400))
            flood = "".join(f"ms {name} 1000 q\r\n{value}\r\nmg {name}\r\n" for name in names)
            # Items that are never read again would not displace the abandoned keys.
            flood += "".join(f"mg flood:{lap - age}:{number}\r\n" for age in (3, 10, 30, 60) for number in range(400))
            primary.ask(flood + "".join(f"mg {key}\r\n" for key in direct) * 10 + "mn", end="MN")
            read(held)
            time.sleep(0.04)
        forwarded = rounds * 10 * (len(held) + 1) - (local_reads() - before)
        support.reports.append(f"{rounds * 0.4:.0f} MB of flood; {forwarded:.0f} reads were not local")
        self.assertEqual((present(direct), present(abandoned)), (len(direct), 0))
        self.assertEqual(present(held), len(held), "keys that were read locally are evicted")

    @support.long
    def test_keys_that_only_a_node_reads_locally_survive_a_flood(self) -> None:
        self.assert_survives_flood(*self.at_node())

    @support.long
    def test_keys_that_only_a_gateway_reads_locally_survive_a_flood(self) -> None:
        self.assert_survives_flood(*self.at_gateway())
