"""Restarts, pauses, joins and drains of a full cache, and the pace of a rebalance."""

from __future__ import annotations

import contextlib
import pathlib
import time
from collections.abc import Iterator

import support
from harness import nodes
from harness.cluster_watch import FENCED, TRANSFERRED, ClusterWatch
from harness.full_cache import RECENT_EVERY, Census, FullCache, Values
from harness.generator import Generator
from harness.memory_watch import MIB, OVERHEAD_BYTES, MemoryWatch
from support import reports
from test_upgrade import NAMES, RollingTest

MEMORY = "64M"
MEMORY_BYTES = nodes.size_bytes(MEMORY)
# Three nodes store each item twice.
CAPACITY_BYTES = 3 * MEMORY_BYTES // 2


class FullCacheTest(RollingTest):
    def setUp(self) -> None:
        self.cluster(4, memory=MEMORY, start=False)
        self.nodes.start_first(3, 60)
        self.generator = Generator(pathlib.Path(self.nodes.henge).parent)

    def total(self, metric: str) -> float:
        return sum(self.nodes.metrics(name)[metric] for name in self.running())

    def census_at_rest(self, cache: FullCache) -> Census:
        """The nodes still follow each other's evictions for a moment after a fill."""
        counts = [cache.census(self.nodes.clients())]

        def is_unchanged() -> bool:
            counts.append(cache.census(self.nodes.clients()))
            return counts.pop(0) == counts[0]

        self.until("the end of the fill's evictions", is_unchanged)
        return counts[0]

    @contextlib.contextmanager
    def keeping_a_full_cache(self, paused: str | None = None) -> Iterator[None]:
        cache = FullCache(self.generator, CAPACITY_BYTES, seed=support.seed)
        cache.fill_and_age(self.nodes.clients())
        self.nodes.wait_settled()
        before = self.census_at_rest(cache)
        with MemoryWatch(self.nodes.process_ids).running() as memory, ClusterWatch(self.nodes).running() as watch:
            yield
            self.nodes.wait_settled()
        after = cache.census(self.nodes.clients())
        items, recent = before.survival(after), before.survival(after, RECENT_EVERY)
        reports.append(f"kept {items.share:.4f} of {items.before:,} items, and {recent.share:.4f} of the recent ones")
        self.assertEqual(items.changed, 0)
        self.assertGreaterEqual(items.share, 0.99)
        self.assertGreaterEqual(recent.share, 0.999)
        self.assertLessEqual(memory.peak_bytes - MEMORY_BYTES, OVERHEAD_BYTES)
        self.assertEqual(watch.increase(FENCED, but=paused), 0)

    def fence(self, name: str) -> None:
        """Pauses a node until the others serve its slices."""
        before = self.total("henge_slices_begun_total")
        others = [other for other in NAMES if other != name]
        before -= self.nodes.metrics(name)["henge_slices_begun_total"]
        self.nodes.pause(name)
        self.until(
            "the failover",
            lambda: sum(self.nodes.metrics(other)["henge_slices_begun_total"] for other in others) > before,
        )

    def resume(self, name: str) -> None:
        self.nodes.resume(name)
        self.until("a new generation", lambda: self.nodes.metrics(name)[FENCED] > 0)
        self.until("all replicas", lambda: self.nodes.run("status", "--strict", via=name).returncode == 0)
        self.nodes.wait_settled()

    @support.long
    def test_a_restart_keeps_the_items(self) -> None:
        with self.keeping_a_full_cache():
            self.restart("n3")

    @support.long
    def test_a_pause_keeps_the_items(self) -> None:
        with self.keeping_a_full_cache(paused="n3"):
            self.fence("n3")
            self.resume("n3")

    def test_a_join_and_a_drain_keep_the_items(self) -> None:
        with self.keeping_a_full_cache():
            self.start("n4")
            self.nodes.drain("n4")

    @support.long
    def test_a_drain_without_room_says_what_it_evicts(self) -> None:
        cache = FullCache(self.generator, CAPACITY_BYTES, seed=support.seed)
        cache.fill_and_age(self.nodes.clients())
        self.nodes.wait_settled()
        done = self.nodes.run("drain", "n3", "--yes", via="n1", timeout=180)
        self.assertEqual(done.returncode, 0, done.stderr)
        # Two of three nodes keep about two thirds.
        self.assertRegex(done.stderr, r"evicts about [1-4]\d% of the items")

    @support.long
    def test_a_fenced_node_fetches_only_what_was_written_meanwhile(self) -> None:
        cache = FullCache(self.generator, CAPACITY_BYTES, seed=support.seed, values=Values.of(300))
        cache.fill(self.nodes.clients(), 0.5)
        self.nodes.wait_settled()
        self.fence("n3")
        sent = sum(self.nodes.metrics(name)[TRANSFERRED] for name in ("n1", "n2"))
        cache.fill(self.nodes.clients("n1", "n2"), 0.005)
        before = cache.census(self.nodes.clients("n1"))
        self.resume("n3")
        self.assertGreater(self.nodes.metrics("n3")["henge_slices_repaired_total"], 500)
        self.assertEqual(self.nodes.metrics("n3")["henge_repair_fallbacks_total"], 0)
        self.assertLess(self.total(TRANSFERRED) - sent, MIB)
        self.nodes.kill("n1")
        self.assertEqual(before.survival(cache.census(self.nodes.clients("n3"))).lost, 0)

    @support.long
    def test_the_rebalance_rate_limits_a_join_until_it_is_reloaded(self) -> None:
        rate = 1 * MIB
        cache = FullCache(self.generator, CAPACITY_BYTES, seed=support.seed, values=Values.of(2000))
        cache.fill(self.nodes.clients(), 0.7)
        self.nodes.configure("n4", rebalance_rate="1MiB")
        sent, began = self.total(TRANSFERRED), time.monotonic()
        self.nodes.start("n4")
        self.until("the first megabytes", lambda: self.total(TRANSFERRED) - sent > 2 * rate)
        # A slow machine only lowers the left side.
        self.assertLess(self.total(TRANSFERRED) - sent, rate * (time.monotonic() - began + 1))
        self.reload("n4", rebalance_rate=0)
        # At the old rate it would take half a minute.
        self.nodes.wait_ready(["n4"], 20)
        self.assertGreater(self.total(TRANSFERRED) - sent, 25 * rate)
