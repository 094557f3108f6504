"""The disk tier of real nodes: commands, restarts, bursts and settings."""

from __future__ import annotations

import contextlib
import pathlib
import stat
import subprocess
import sys
import urllib.parse

import support
import test_users
from disk_tier import SMALL_DISK, VALUE_BYTES, DiskTierTest, Items
from documents import TOP
from harness import disk
from harness.generator import Generator
from harness.memory_watch import MIB, OVERHEAD_BYTES, MemoryWatch
from harness.nodes import Cluster, size_bytes
from support import reports
from test_memory_option import LimitedCluster
from test_users import PASSWORD, Talk


class ConformanceTest(support.ClusterTest):
    def conform(self, *options: str) -> None:
        command = ["setpriv", "--pdeathsig", "INT", sys.executable, TOP / "Tests/Conformance/run.py", "--disk"]
        command += ["--henge", support.henge, "--seed", str(support.seed), *options]
        done = subprocess.run(command, capture_output=True, text=True, timeout=1800)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        reports.extend(line.strip() for line in done.stdout.splitlines()[-2:])

    @support.long
    def test_items_on_disk_get_the_replies_of_memcached(self) -> None:
        self.conform("--case", "40-cas", "--generated", "100")

    @support.long
    def test_items_on_disk_get_the_replies_of_memcached_in_all_cases(self) -> None:
        self.conform("--generated", "1000")

    @support.long
    def test_items_on_disk_get_the_replies_of_memcached_with_cache_aside(self) -> None:
        self.conform("--cache-aside")

    # On busy cores a replica answers for a late primary, and reports its own reads for `mg` with `h`.
    @support.long
    @support.quiet
    def test_items_on_disk_get_the_replies_of_memcached_through_another_node(self) -> None:
        self.conform("--through", "node")

    @support.long
    @support.quiet
    def test_items_on_disk_get_the_replies_of_memcached_through_a_gateway(self) -> None:
        self.conform("--through", "gateway")


class SingleNodeTest(DiskTierTest):
    def test_disk_items_survive_a_hot_restart_and_a_stop_but_not_a_crash(self) -> None:
        cluster = self.tiered(1, "160M")
        items = Items(cluster, 5_000)
        items.write()
        self.assertGreater(self.items_on_disk(cluster), 2_500)
        items.delete(items.keys[0::10])
        self.hot_restart(cluster, "n1")
        self.assert_read_from_disk(cluster, items)
        items.delete(items.keys[1::10])
        items.write(items.keys[2::10])
        self.stop(cluster, "n1")
        self.start(cluster)
        self.assert_read_from_disk(cluster, items)
        # Deletes are not logged, and no other node can tell which items are still valid.
        items.delete(items.keys[3::10])
        cluster.kill("n1")
        self.start(cluster)
        self.assertEqual(self.assert_none_wrong(items), len(items.checker.present))

    @support.long
    def test_more_hot_restarts_than_the_file_has_regions_lose_no_item(self) -> None:
        cluster = self.tiered(1, forced=True)
        items = Items(cluster, 24)
        for key in items.keys:
            items.write([key])
            self.wait_all_on_disk(cluster)
            self.hot_restart(cluster, "n1")
        self.assert_read_from_disk(cluster, items)

    @support.long
    def test_a_restart_turns_the_tier_on_and_off_and_resizes_it_and_keeps_the_memory(self) -> None:
        cluster = self.cluster(1, start=False, memory="32M", seeds=False)
        node, settings = cluster.node("n1"), cluster.directory / "henge.toml"
        node.arguments = ("--config", str(settings))
        settings.touch()
        self.start(cluster)

        def restart_with(size: str | None) -> None:
            tier = f'[disk]\npath = "{disk.directory(node)}"\nsize = "{size}"\nread-timeout = "4s"\n'
            settings.write_text(tier if size else "")
            self.hot_restart(cluster, "n1")

        items = Items(cluster, 3_000)
        items.write(items.keys[:500])
        restart_with(SMALL_DISK)
        self.assert_all_right(cluster, items)
        items.write()
        restart_with("100M")
        self.assert_read_from_disk(cluster, items, share=0.2)
        on_disk = self.items_on_disk(cluster)
        restart_with(None)
        self.assertIn(self.assert_none_wrong(items), range(on_disk, len(items.keys) - 500))
        self.assertNotIn("extstore_objects_used", disk.statistics(node.client))
        # The file still has their old values.
        items.delete(items.keys[::2])
        restart_with("100M")
        self.assert_none_wrong(items)

    @support.long
    def test_the_write_budget_limits_the_writes_and_is_reported(self) -> None:
        budget = "24M"
        cluster = self.tiered(1, "256M", "--disk-write-budget", budget)
        items = Items(cluster, 6_000)
        items.write()
        self.assertGreater(self.assert_none_wrong(items), 0)
        self.assertGreater(self.items_on_disk(cluster), 0)
        self.assertLess(disk.cluster_total(cluster, disk.WRITTEN), size_bytes(budget) + MIB)
        self.wait_warning(cluster, "n1 is low on its write budget")

    @support.long
    def test_threads_read_the_items_where_there_is_no_aio(self) -> None:
        cluster = self.tiered(1, forced=True, start=False)
        cluster.node("n1").environment["_HENGE_DISK_IO"] = "threads"
        self.start(cluster)
        items = Items(cluster, 500)
        items.write()
        self.wait_all_on_disk(cluster)
        self.hot_restart(cluster, "n1")
        self.assert_read_from_disk(cluster, items)
        self.wait_warning(cluster, "reads with threads", "doctor")

    @support.long
    def test_the_file_is_private_and_a_second_node_cannot_use_it(self) -> None:
        cluster = self.tiered(1, forced=True)
        node = cluster.node("n1")
        items = Items(cluster, 200)
        items.write()
        self.wait_all_on_disk(cluster)
        modes = [stat.S_IMODE(path.stat().st_mode) for path in (disk.directory(node), disk.file(node))]
        self.assertEqual(modes, [0o700, 0o600])
        self.assertLessEqual(disk.file(node).stat().st_size, size_bytes(SMALL_DISK))

        other = self.cluster(1, start=False, seeds=False)
        other.node("n1").arguments = ("--disk-path", str(disk.directory(node)), "--disk-size", "100M")
        for _ in ("as started", "after a hot restart"):
            self.assert_one_line_and_2(self.serve(*other.command(other.node("n1"))[2:]), str(disk.directory(node)))
            self.hot_restart(cluster, "n1")
        self.assert_read_from_disk(cluster, items)


class ReplicaTest(DiskTierTest):
    def test_a_read_from_a_replicas_disk_does_not_count_for_the_write_behind_it(self) -> None:
        cluster = self.tiered(2, SMALL_DISK, "--reads", "nearest", forced=True)
        talk = self.enterContext(contextlib.closing(Talk(cluster.node("n1").client)))
        keys = [f"key:{index}" for index in range(40)]
        # The first reads go to the primary, until the replica has its permits.
        for _ in range(5):
            for key in keys:
                talk.set(key, "old")
            self.wait_all_on_disk(cluster)
            for key in keys:
                self.assertIn("old", talk.ask(f"get {key}\r\nset {key} 0 0 3\r\nnew", end="STORED"))
                self.assertEqual(talk.ask(f"mg {key} h"), "HD h0")


class MemcachedArguments(Cluster):
    """Nodes whose memory is set by memcached's options, under a chart's memory limit."""

    launcher = LimitedCluster.launcher

    def __init__(self, henge: str, count: int, **options) -> None:
        super().__init__(henge, count, **options)
        self._common = []


class LokiTest(DiskTierTest):
    def make(self, count: int, **options) -> Cluster:
        return MemcachedArguments(support.henge, count, **options | {"memory": "128"})

    @support.long
    def test_the_arguments_of_lokis_chart_turn_the_tier_on(self) -> None:
        cluster = self.cluster(1, start=False, seeds=False)
        node, file = cluster.node("n1"), cluster.directory / "file"
        # The chart passes an option and its value as one argument.
        extended = f"--extended=modern,track_sizes,ext_path={file}:1G,ext_wbuf_size=16"
        node.arguments = ("-m 128", extended, "-I 5m", "-c 16384", "-v", *disk.PATIENT)
        self.start(cluster)
        items = Items(cluster, 100, 1_500_000)
        with MemoryWatch(cluster.process_ids).running() as memory:
            items.write()
            self.assert_read_from_disk(cluster, items, share=0.3)
        reports.append(f"peak memory {memory.peak_bytes // MIB} MiB")
        self.assertLess(memory.peak_bytes, 1.2 * 128 * MIB)
        self.assertEqual(stat.S_IMODE(file.stat().st_mode), 0o600)
        self.assertIn("ext_wbuf_size", node.log.read_text())


class TenantTest(DiskTierTest):
    @support.long
    def test_listings_and_the_flush_of_a_tenant_cover_the_items_on_disk(self) -> None:
        cluster = self.tiered(2, forced=True, start=False)
        users = cluster.directory / "users"
        for name in ("shop", "blog"):
            test_users.edit(users, "add", name, "--tenant", name, password=PASSWORD)
        for node in cluster.nodes:
            node.arguments += ("--users-file", str(users))
        with users.open("a") as file:
            file.write("default - read,write -\n")
        self.start(cluster)
        shop, blog = (
            self.enterContext(contextlib.closing(Talk(node.client, (name, PASSWORD))))
            for node, name in zip(cluster.nodes, ("shop", "blog"), strict=True)
        )
        keys = [f"key:{index:03}" for index in range(300)]
        for talk, value in ((shop, "shop"), (blog, "blog")):
            self.assertEqual({talk.set(key, value * 100) for key in keys}, {"STORED"})
        self.assertEqual({shop.ask(f"delete {key}") for key in keys[200:]}, {"DELETED"})
        self.wait_all_on_disk(cluster)

        def listed(talk: Talk) -> list[str]:
            lines = talk.ask("lru_crawler metadump all", "END").split()
            return sorted(urllib.parse.unquote(word[4:]) for word in lines if word.startswith("key="))

        self.assertEqual((listed(shop), listed(blog)), (keys[:200], keys))
        self.wait_all_on_disk(cluster)
        self.assertEqual(shop.ask("flush_all"), "OK")
        self.assertEqual((listed(shop), listed(blog)), ([], keys))
        # The other node then answers from its replicas.
        self.stop(cluster, "n1")
        shop = self.enterContext(contextlib.closing(Talk(cluster.node("n2").client, ("shop", PASSWORD))))
        self.assertEqual({(shop.get(key), blog.get(key)) for key in keys}, {(None, "blog" * 100)})


# After a second without a completed write, a node evicts items. The writes of other tests could cause that.
@support.quiet
class BurstTest(DiskTierTest):
    def burst(self, count: int, value_bytes: int, total_bytes: int) -> None:
        cluster = self.tiered(count, f"{2 * total_bytes // MIB}M")
        generator, keys = Generator(pathlib.Path(support.henge).resolve().parent), total_bytes // value_bytes
        addresses = [node.client_address for node in cluster.nodes]
        load = ("--keys", keys, "--value-size", value_bytes)
        with MemoryWatch(cluster.process_ids).running() as memory:
            filled = generator.start("fill", addresses, *load, "--connections", 24, "--depth", 4).result()
            read = generator.start("closed", addresses, *load, "--connections", 6, "--commands", 300).result()
        reports.append(f"{total_bytes / MIB / filled['seconds']:,.0f} MiB/s, peak {memory.peak_bytes // MIB} MiB")
        stats = [disk.statistics(node.client) for node in cluster.nodes]
        evictions, held = (sum(numbers[name] for numbers in stats) for name in ("evictions", "curr_items"))
        self.assertEqual((evictions, held, read["misses"]), (0, keys * min(count, 2), 0), cluster.log_tail("n1"))
        self.assertLess(memory.peak_bytes, size_bytes(cluster.memory) + OVERHEAD_BYTES)

    @support.long
    def test_a_burst_of_1_mb_values_in_a_cluster_loses_nothing(self) -> None:
        self.burst(3, 1_000_000, 256 * MIB)

    @support.long
    def test_bursts_of_each_size_lose_nothing(self) -> None:
        for count, value_bytes in ((1, 1_000), (1, VALUE_BYTES), (1, 1_000_000), (3, 1_000), (3, VALUE_BYTES)):
            with self.subTest(nodes=count, value_bytes=value_bytes):
                self.burst(count, value_bytes, 256 * MIB)
                self.doCleanups()
