"""The section on two regions in docs/cache-aside.md, with a cluster of one node and a gateway in each region."""

from __future__ import annotations

import time

import support
from documents import blocks
from harness import nodes
from test_setup import Running
from test_users import Talk

HOLD_OFF_SECONDS = 5


class RegionTest(Running):
    def start_region(self, name: str) -> Talk:
        """Returns a client of the region's gateway."""
        settings, command = (block.text for block in blocks("docs/cache-aside.md", "Two regions"))
        self.assertIn(f'hold-off = "{HOLD_OFF_SECONDS}s"', settings)
        self.source = self.top / f"{name}-cluster"
        port = nodes.poll("free ports", time.monotonic() + 30, self.free_ports)
        self.init("--app", "shop", "--port", str(port), "--directory", str(self.source))
        with open(self.source / "node.toml", "a") as file:
            file.write(settings)
        self.henge("init", "--directory", self.source)
        self.set_up("node", f"{name}-node")
        self.set_up("shop", f"{name}-web")
        arguments = command.removeprefix("sudo henge").split()
        self.henge(*arguments, "-n", f"unix:{self.top}/{name}-node/data/admin.sock")
        talk = Talk(str(self.top / f"{name}-web/shop.client.sock"))
        self.addCleanup(talk.close)
        return talk

    def cached(self, talk: Talk, key: str, row: str) -> str:
        """What a page shows while the region's database has that row."""
        if (value := talk.get(key)) is None:
            talk.set(key, value := row)
        return value

    @support.long
    def test_a_refill_from_a_lagging_database_ends_with_the_hold_off_if_the_region_gets_the_delete(self) -> None:
        east, west = self.start_region("east"), self.start_region("west")
        # The west has not cached `absent`, and never gets the delete of `forgotten`.
        keys = cached, absent, forgotten, unprotected = "product:1", "product:2", "product:3", "other:1"

        def is_settled() -> bool:
            """For a while after its start, a gateway limits the refill of a deleted key to a second."""
            key = f"product:probe{time.monotonic_ns()}"
            west.ask(f"delete {key}")
            self.cached(west, key, "row")
            return west.ask(f"mg {key} t") not in ("EN", "HD t0", "HD t1", "HD t2")

        nodes.poll("the end of the gateway's start", time.monotonic() + 60, is_settled, 0.2)
        for key in (cached, forgotten, unprotected):
            self.cached(west, key, "old")
            self.assertEqual(west.ask(f"mg {key} t"), "HD t-1")
        for key in keys:
            east.ask(f"delete {key}")
            self.assertEqual(self.cached(east, key, "new"), "new")
        for key in (cached, absent, unprotected):
            self.assertIn(west.ask(f"delete {key}"), ("DELETED", "NOT_FOUND"))
        deleted = time.monotonic()
        # The database in the west still has the old rows. The repeated reads are local reads.
        for key in keys * 5:
            self.assertEqual(self.cached(west, key, "old"), "old")

        def has_new_rows() -> bool:
            # The hold-off is rounded up to a whole second.
            is_due = time.monotonic() > deleted + HOLD_OFF_SECONDS + 1.5
            shown = [self.cached(west, key, "new") for key in (cached, absent)]
            self.assertFalse(is_due and "old" in shown, "an old row has outlasted the hold-off")
            return shown == ["new", "new"]

        nodes.poll("the new rows", time.monotonic() + 60, has_new_rows, 0.05)
        support.reports.append(f"new rows {time.monotonic() - deleted:.1f} s after the delete")
        self.assertEqual([self.cached(west, key, "new") for key in (forgotten, unprotected)], ["old", "old"])
