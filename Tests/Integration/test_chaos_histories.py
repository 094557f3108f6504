"""The checks of `cluster/chaos` for conditional writes, counters and `noreply`, on made-up histories and servers."""

from __future__ import annotations

import socketserver
import threading
import time
import unittest
import unittest.mock

import support
from harness import chaos_pipelines, chaos_scripts, nodes
from harness.chaos_history import Operation, Outcome
from harness.chaos_history_checker import HistoryChecker
from harness.chaos_history_rules import counter_violations, item_violations
from harness.chaos_scripts import Clients, scripted_load
from harness.chaos_series import Kind


def history(text: str) -> list[Operation]:
    """Steps with semicolons, 0.1 s apart: `COMMAND[:NUMBER] OUTCOME [VALUE]`, or `wait` for 20 s.

    Operations with `|` between them overlap.
    """
    operations, now = [], 0.0
    for step in text.split(";"):
        if step.strip() == "wait":
            now += 20
            continue
        for part in step.split("|"):
            name, outcome, *value = part.split()
            command, _, number = name.partition(":")
            operations.append(Operation(command, now, now + 0.05, Outcome(outcome), int(number or 0), *value))
        now += 0.1
    return operations


class ItemRulesTest(unittest.TestCase):
    def assert_rejected(self, reason: str, *texts: str) -> None:
        for text in texts:
            self.assertIn(reason, "\n".join(item_violations(history(text))), text)

    def assert_accepted(self, *texts: str) -> None:
        for text in texts:
            self.assertEqual(list(item_violations(history(text))), [], text)

    def test_a_value_must_not_return_after_a_write_found_its_key_missing(self) -> None:
        refusals = ("replace:2 missing", "append:2 missing", "cas:2 missing 1", "delete missing", "add:2 done")
        self.assert_rejected("a value returned after", *(f"set:1 done; {each}; gets done 1" for each in refusals))

    def test_a_write_must_not_find_an_item_that_was_missing(self) -> None:
        finders = ("replace:3 done", "append:3 done", "add:3 exists", "cas:3 exists 1", "cas:3 done 1", "delete done")
        self.assert_rejected("returned after", *(f"set:1 done; replace:2 missing; {each}" for each in finders))
        self.assert_rejected("an item without a write", "add:1 exists", "replace:1 done; set:2 done")

    def test_a_cas_has_one_winner(self) -> None:
        self.assert_rejected("two winners", "set:1 done; gets done 1; cas:2 done 1 | cas:3 done 1")
        self.assert_rejected("a value returned after", "set:1 done; gets done 1; set:2 done; cas:3 done 1")
        self.assert_accepted("set:1 done; gets done 1; cas:2 done 1 | cas:3 exists 1; gets done 2; cas:4 done 2")

    def test_an_append_is_applied_once(self) -> None:
        outcomes = ("done", "unknown", "noreply")
        self.assert_rejected("twice", *(f"set:1 done; append:2 {each}; gets done 1.2.2" for each in outcomes))
        self.assert_rejected("a value returned after", "set:1 done; append:2 done | append:3 done; gets done 1.3")
        self.assert_accepted("set:1 done; append:2 done | append:3 done | gets done 1.3; gets done 1.3.2")

    def test_a_value_comes_from_writes_that_were_not_refused(self) -> None:
        self.assert_rejected(
            "no executed write",
            "set:1 done; add:2 exists; gets done 2",
            "set:1 done; gets done 2; set:2 done",
            "set:1 done; append:2 done; gets done 2",
            "set:1 done; set:2 done; gets done 1.2",
            "set:1 done; gets done junk",
        )

    def test_eviction_and_false_misses_are_allowed(self) -> None:
        self.assert_accepted(
            "set:1 done; replace:2 missing; add:3 done; gets done 3",
            "add:1 done | add:2 done; gets done 1",
            "set:1 done; gets missing; gets done 1; replace:2 done",
        )

    def test_requests_that_overlap_take_effect_in_either_order(self) -> None:
        self.assert_accepted(
            "set:1 done | replace:2 missing; gets done 1",
            "set:1 done; replace:2 missing | gets done 1",
            "set:1 done; delete done | append:2 done",
        )

    def test_a_write_without_a_reply_may_be_dropped_applied_late_or_delete_its_key(self) -> None:
        for outcome in ("unknown", "noreply"):
            self.assert_accepted(
                f"set:1 done; set:2 {outcome}; wait; gets done 1; gets done 2",
                f"set:1 done; set:2 {outcome}; set:3 done; gets done 2",
                f"set:1 done; set:2 {outcome}; wait; set:3 done; replace:4 missing",
                f"set:1 done; delete {outcome}; wait; gets done 1",
                f"add:1 {outcome}; wait; add:2 exists",
            )

    def test_a_late_write_must_not_land_on_newer_state(self) -> None:
        changes = ("set:2 done", "delete missing", "replace:2 missing")
        self.assert_rejected("returned after", *(f"set:1 noreply; wait; {each}; gets done 1" for each in changes))


class CounterRulesTest(unittest.TestCase):
    def test_wrong_counts_are_rejected(self) -> None:
        for reason, text in (
            ("incr 1 counted 2 times", "incr:1 done 20"),
            ("incr 1 counted 2 times", "incr:1 done 10; incr:2 done 110; gets done 120"),
            ("incr 2 counted 2 times", "incr:1 done 10; incr:2 unknown; gets done 210"),
            ("incr 1 counted 3 times", "incr:1 noreply; gets done 30"),
            ("without the acknowledged incr 1", "incr:1 done 10; gets done 0"),
            ("without the acknowledged incr 1", "incr:1 done 0"),
            ("not atomic", "incr:1 done 10 | incr:2 done 100"),
            ("not atomic", "incr:1 done 110 | incr:2 done 110"),
            ("a counter returned", "incr:1 missing; gets done 0"),
            ("a counter returned", "incr:1 missing; incr:2 noreply; gets done 100"),
            ("no executed increments", "gets done 10; incr:1 done 10"),
            ("no executed increments", "incr:1 missing | gets done 10"),
            ("no executed increments", "gets done junk"),
        ):
            self.assertIn(reason, "\n".join(counter_violations(history(f"set done; {text}"))), text)

    def test_races_evictions_and_late_or_dropped_increments_are_accepted(self) -> None:
        for text in (
            "incr:1 done 110 | incr:2 done 100 | gets done 0; gets done 110",
            "incr:1 noreply; wait; incr:2 done 100; gets done 100; gets done 110",
            "incr:1 unknown; wait; incr:2 done 100",
            "incr:1 done 10; gets missing; gets done 10; incr:2 missing; gets missing",
        ):
            self.assertEqual(list(counter_violations(history(f"set done; {text}"))), [], text)


class LostCounterTest(unittest.TestCase):
    LOST = "set done; gets done 0; incr:1 noreply; gets missing; incr:2 missing"

    def check(self, text: str, *faults: tuple[Kind, float, float]) -> tuple[int, int]:
        """The wrong results and the lost counters."""
        checker = HistoryChecker()
        for kind, began, ended in faults:
            checker.begin_fault(kind, began)
            checker.end_fault(ended)
        checker.check_counter("k", history(text))
        self.assertEqual(len(checker.violations), checker.wrong)
        return checker.wrong, checker.counts()["counters lost"]

    def test_a_counter_that_a_hot_restart_deletes_is_a_wrong_result(self) -> None:
        self.assertEqual(self.check(self.LOST, (Kind.FLOOD, -5, -1), (Kind.HOT_RESTART, 0.2, 0.25)), (1, 1))

    def test_a_loss_that_may_have_another_cause_is_only_counted(self) -> None:
        for faults in (
            (),
            ((Kind.KILL, 0.2, 0.25),),
            ((Kind.HOT_RESTART, 0.4, 1),),
            ((Kind.FLOOD, -1, 0.02), (Kind.HOT_RESTART, 0.2, 0.25)),
        ):
            self.assertEqual(self.check(self.LOST, *faults), (0, 1), faults)
        self.assertEqual(self.check("set done; gets done 0; wait; incr:1 missing", (Kind.HOT_RESTART, 1, 2)), (0, 1))

    def test_a_false_miss_or_an_abandoned_increment_is_no_loss(self) -> None:
        for text in ("gets missing; incr:1 done 10", "incr:1 unknown; incr:2 missing"):
            self.assertEqual(self.check(f"set done; gets done 0; {text}", (Kind.HOT_RESTART, 0, 1)), (0, 0), text)


class Cache(socketserver.ThreadingTCPServer):
    """The text protocol on a dictionary, with a fault in the command `fault`, if any."""

    daemon_threads, request_queue_size = True, 256

    def __init__(self, fault: str):
        super().__init__(("127.0.0.1", 0), CacheConnection)
        self.fault, self.lock, self.items = fault, threading.Lock(), {}

    def handle_error(self, *_: object) -> None:
        """Clients close without reading."""

    def execute(self, command: str, key: str, words: list[str], data: str) -> str:
        old = self.items.get(key)
        if command in ("get", "gets"):
            return "END" if old is None else f"VALUE {key} 0 {len(old)} {hash(old) % 2**64}\r\n{old}\r\nEND"
        if old is None and command not in ("set", "add"):
            return "NOT_STORED" if command in ("replace", "append") else "NOT_FOUND"
        if (command == "add" and old is not None) or command == self.fault == "replace":
            return "NOT_STORED"
        if command == "cas" != self.fault and int(words[3]) != hash(old) % 2**64:
            return "EXISTS"
        if command == "delete":
            del self.items[key]
            return "DELETED"
        if command == "incr":
            self.items[key] = str(int(old) + int(words[0]) * (2 if self.fault == "incr" else 1))
            return self.items[key]
        if command == self.fault == "append":
            data *= 2
        self.items[key] = old + data if command == "append" else data
        return "STORED"


class CacheConnection(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            command, key, *words = line.decode().split()
            data = self.rfile.readline().decode().strip() if len(words) > 2 else ""
            with self.server.lock:
                reply = self.server.execute(command, key, words, data)
            if "noreply" not in words:
                self.wfile.write(f"{reply}\r\n".encode())


class ScriptsTest(unittest.TestCase):
    def run_scripts(self, fault: str, clients: list[Clients], is_enough) -> HistoryChecker:
        """Without the pauses between their steps."""

        async def no_pause(*_: object) -> None:
            pass

        checker = HistoryChecker()
        self.enterContext(unittest.mock.patch.object(chaos_pipelines, "PAUSE_SECONDS", 0))
        with Cache(fault) as cache, unittest.mock.patch.object(chaos_scripts, "_pause", no_pause):
            threading.Thread(target=cache.serve_forever, args=(0.01,)).start()
            try:
                with scripted_load(checker, clients, {"n1": cache.server_address}, time.monotonic, support.seed):
                    nodes.poll("enough checked requests", time.monotonic() + 60, lambda: is_enough(checker))
            finally:
                cache.shutdown()
        return checker

    @support.long
    def test_a_correct_server_passes(self) -> None:
        def is_enough(checker: HistoryChecker) -> bool:
            return all(checker.counts()[name] > 50 for name in ("conditional", "increments", "noreply", "pipelined"))

        checker = self.run_scripts("", list(Clients), is_enough)
        self.assertEqual((checker.violations, checker.counts()["counters lost"], checker.lost), ([], 0, 0))

    @support.long
    def test_each_faulty_server_is_found(self) -> None:
        for fault, clients, reason in (
            ("incr", Clients.COUNTERS, "counted 2 times"),
            ("incr", Clients.NOREPLY, "counted 2 times"),
            ("cas", Clients.CONDITIONAL, "two winners"),
            ("replace", Clients.CONDITIONAL, "returned after replace"),
            ("incr", Clients.PIPELINES, "a count of"),
            ("append", Clients.PIPELINES, "applied twice"),
        ):
            checker = self.run_scripts(fault, [clients], lambda each, reason=reason: reason in str(each.violations))
            self.assertGreater(checker.wrong, 0)
