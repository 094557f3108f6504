"""Charts for memcached limit a container to 1.2 times `-m`. Only an optimized program is small enough."""

from __future__ import annotations

import contextlib
import pathlib
import re
import subprocess

import skips
import support
from documents import TOP
from harness import large_reads
from harness.bench_servers import statistics
from harness.flood import flood
from harness.full_cache import FullCache, Values
from harness.generator import Generator
from harness.memory_watch import MIB, MemoryWatch
from harness.nodes import Cluster, Node
from harness.periodic import periodically
from support import ClusterTest, reports
from test_users import Talk


def limited(limit: int) -> list[str]:
    """Runs a command that reads this cgroup limit, in a mount namespace. The kernel does not enforce it."""
    script = """mount -t tmpfs limits /sys/fs/cgroup && mkdir /sys/fs/cgroup/memory &&
        echo "$0" | tee /sys/fs/cgroup/memory.max >/sys/fs/cgroup/memory/memory.limit_in_bytes && exec "$@" """
    launcher = ["unshare", "--mount", "sh", "-c", script, str(limit)]
    if subprocess.run([*launcher, "true"], capture_output=True, check=False).returncode != 0:
        raise skips.forced("the kernel refuses a mount namespace")
    return launcher


class MemcachedCluster(Cluster):
    """Has `-m` in place of `--memory`, and the default number of workers."""

    def command(self, node: Node) -> list[str]:
        command = super().command(node)
        for flag in ("--memory", "--workers"):
            del command[command.index(flag) : command.index(flag) + 2]
        return [*command, "-m", self.memory]


class LimitedCluster(MemcachedCluster):
    """Its nodes read a cgroup limit of 1.2 times `-m`."""

    def launcher(self, node: Node) -> list[str]:
        return limited(int(self.memory) * MIB * 6 // 5)


class StoreLimitTest(ClusterTest):
    def assert_evicts_at(self, megabytes: int, kind: type[Cluster]) -> None:
        with kind(support.henge, 1, seeds=False, memory="128") as cluster:
            cluster.start_all()
            cluster.wait_ready()
            with contextlib.closing(Talk(cluster.nodes[0].client)) as talk:
                self.assertEqual({talk.set(f"k{number}", "x" * 100_000) for number in range(1400)}, {"STORED"})
            stats = statistics(cluster.nodes[0].client_address)
        self.assertEqual(int(stats["limit_maxbytes"]), megabytes * MIB)
        self.assertGreater(int(stats["evictions"]), 0)
        self.assertAlmostEqual(int(stats["bytes"]) / (megabytes * MIB), 0.93, delta=0.07)

    def test_without_a_memory_limit_the_store_has_all_of_m(self) -> None:
        self.assert_evicts_at(128, MemcachedCluster)

    def test_limit_maxbytes_leaves_out_what_a_memory_limit_withholds(self) -> None:
        self.assert_evicts_at(80, LimitedCluster)


class SmallPodTest(ClusterTest):
    @support.long
    def test_full_nodes_with_the_charts_least_limit_stay_within_it_under_large_values(self) -> None:
        limit, generator = 128 * MIB, Generator(pathlib.Path(support.henge).parent)
        cluster = self.cluster(3, start=False, memory="75%", workers=1)
        cluster.launcher = lambda _: limited(limit)
        cluster.start_all()
        cluster.wait_ready()
        cluster.wait_settled()
        peak = 0

        def look() -> None:
            nonlocal peak
            for process in cluster.process_ids().values():
                sizes = re.findall(r"Rss(?:Anon|Shmem):\s+(\d+)", pathlib.Path(f"/proc/{process}/status").read_text())
                peak = max(peak, sum(map(int, sizes)) << 10)

        with periodically(0.02, look):
            FullCache(generator, limit, seed=support.seed, values=Values.of(20_000)).fill(cluster.clients(), 1.3)
            large = ("--connections", 30, "--get-share", 0.7, "--seconds", 3, "--keys", 60, "--value-size", 700_000)
            generator.start("closed", [node.client_address for node in cluster.nodes], *large).result()
        reports.append(f"a limit of 128 MiB: peak {peak / MIB:.1f} MiB that the kernel cannot drop")
        self.assertGreater(int(statistics(cluster.nodes[0].client_address)["evictions"]), 0)
        self.assertLessEqual(peak, limit)


@support.quiet
class MemoryOptionTest(ClusterTest):
    def check(self, megabytes: int, *arguments: str) -> None:
        memory, generator = megabytes * MIB, Generator(pathlib.Path(support.henge).parent)
        program = subprocess.check_output([TOP / "cluster/harness/build", "henge"], text=True).strip()
        with LimitedCluster(program, 1, seeds=False, memory=str(megabytes), arguments=arguments) as cluster:
            cluster.start_all()
            cluster.wait_ready()
            with MemoryWatch(cluster.process_ids).running() as watch:
                FullCache(generator, memory, seed=support.seed, values=Values.of(300)).fill(cluster.clients(), 1.3)
                small = ("--connections", 900, "--depth", 16, "--get-share", 0.5, "--seconds", 2, "--key-size", 24)
                generator.start("closed", [cluster.nodes[0].client_address], *small).result()
                reads = large_reads.LargeReads(large_reads.MANY_UNREAD, cluster.nodes[0].client, memory)
                with reads.sent(), flood(generator, cluster.clients(), memory, seconds=3, seed=support.seed) as flooded:
                    pass
            self.assertGreater(flooded.stored, 0, flooded.reasons)
            reports.append(f"-m {megabytes} {' '.join(arguments)}: peak {watch.peak_bytes / MIB:.1f} MiB")
            self.assertLessEqual(watch.peak_bytes, 1.2 * memory)
            self.assertGreater(watch.peak_bytes, 0.9 * memory, "the store is not full")

            with watch.running():
                large = ("--connections", 900, "--depth", 4, "--get-share", 0.5, "--seconds", 2, "--key-size", 22)
                sizes = ("--keys", 1000, "--value-size", "1000..100000")
                generator.start("closed", [cluster.nodes[0].client_address], *large, *sizes).result()
            status = pathlib.Path(f"/proc/{cluster.process_ids()['n1']}/status").read_text()
            file_bytes = int(status.partition("RssFile:")[2].split()[0]) << 10
            reports.append(f"with 900 clients of large values: {watch.peak_bytes / MIB:.1f} MiB")
            self.assertLessEqual(watch.peak_bytes - file_bytes, 1.2 * memory, "without pages that the kernel can drop")

    @support.long
    def test_a_full_node_under_load_stays_within_1_2_times_m(self) -> None:
        for megabytes, *arguments in ((128,), (128, "-t", "4"), (256, "-t", "4"), (512, "-t", "8")):
            with self.subTest(megabytes=megabytes, arguments=arguments):
                self.check(megabytes, *arguments)
