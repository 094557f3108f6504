"""The page benchmark of `cluster/bench`: its goals, and that its client notices every bad value."""

from __future__ import annotations

import contextlib
import pathlib
import unittest

import support
from harness import bench_crawls, bench_pages, memcached, page_loads, page_systems
from harness.bench_cases import PAGES
from harness.clients import Pymemcache
from harness.nodes import ClusterError
from harness.page_client import PageClient, value_of
from harness.page_loads import Get, Set
from harness.page_systems import SETUPS


class PageLoadsTest(unittest.TestCase):
    def test_every_listed_case_can_be_run_and_every_goal_names_a_load_and_a_system(self) -> None:
        self.assertEqual(list(bench_pages.RUN), list(PAGES))
        for load, system in bench_pages.GOALS:
            self.assertIn(load, page_loads.LOADS)
            self.assertIn(system, SETUPS)
        for application, system, _ in bench_crawls.GOALS:
            self.assertIn(f"crawl-{application}", PAGES)
            self.assertIn(system, SETUPS)

    def test_a_system_is_compared_with_its_earlier_build_and_with_local_reads_off(self) -> None:
        chosen = page_systems.choices(["gateway", "gateway-off"], "/new/henge", pathlib.Path("/old"))
        self.assertEqual([choice.henge for choice in chosen], ["/new/henge", "/old/henge"] * 2)
        self.assertEqual(
            page_systems.pairs([choice.name for choice in chosen]),
            [
                ("gateway", "gateway before", None),
                ("gateway-off", "gateway-off before", None),
                ("gateway", "gateway-off", page_systems.OVERHEAD_GOAL),
            ],
        )

    def test_a_value_of_any_size_differs_from_its_previous_version(self) -> None:
        for size in (1, 2, 3, 300):
            for version in range(60):
                self.assertEqual(len(value_of("k", version, size)), size)
                self.assertNotEqual(value_of("k", version, size), value_of("k", version + 1, size))


class PageClientTest(unittest.TestCase):
    def setUp(self) -> None:
        self.address = self.enterContext(memcached.Server()).address
        self.direct = self.enterContext(contextlib.closing(Pymemcache(self.address)))

    def client(self) -> PageClient:
        return self.enterContext(contextlib.closing(PageClient("test", "t", [self.address], [self.address])))

    @support.long
    def test_a_stale_wrong_missing_or_unexpected_value_fails(self) -> None:
        faults = {
            "stale": lambda: self.direct.set("t:a", value_of("t:a", 1, 300)),
            "of another key": lambda: self.direct.set("t:a", value_of("t:b", 2, 300)),
            "missing": lambda: self.direct.delete("t:a"),
            "unexpected": lambda: self.direct.set("t:absent", b"x"),
        }
        for name, fault in faults.items():
            with self.subTest(name):
                self.direct.delete("t:absent")
                client, read = self.client(), Get(("a", "absent"))
                client.run([Set("a"), Set("a"), read])
                fault()
                self.assertRaisesRegex(ClusterError, "stale, wrong or missing", client.run, [read])
