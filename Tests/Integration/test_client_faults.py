"""The snippets of docs/clients.md keep an application up in an outage, and recover from a crash of its gateway."""

from __future__ import annotations

import concurrent.futures
import re
import time
from collections.abc import Callable

import snippet_pages
import support
from harness.gateways import Gateway
from snippet_pages import APPLICATIONS, WITH_SESSIONS, Application
from test_client_docs import GATEWAY_PORT, PORT, SOCKET, SOCKET_PATH, readdress, runnable
from test_failed_deletes import AGE_SECONDS, FailedDeletes
from test_users import edit

PASSWORD = "password-of-shop"
# About as long as systemd takes to start a gateway again.
DOWN_SECONDS = 4.0
# A snippet waits for up to 2 s. At their defaults, several libraries wait for 30 s or more.
RECOVERY_SECONDS = 4.0
# The default of `cache-aside.window`.
WINDOW_SECONDS = 10.0
# Of one login. A session store that retries its `add` sends thousands.
LOGIN_REQUESTS_MAX = 20
# The page's table: the results of a `set` and of a `delete`. The other libraries report an error for both.
IN_OUTAGE = dict.fromkeys(("Rails", "python-memcached", "PHP", "Java", "Command-line tools"), ("no", "no"))
IN_OUTAGE |= {"Django": ("yes", "error"), "pylibmc": ("no", "error")}


class ClientFaultTest(FailedDeletes):
    def start_applications(self, *arguments: str) -> Gateway:
        """Starts a cluster, a gateway, and each snippet for the gateway's socket and for its port."""
        directory = self.prepare(*arguments, workers=1).directory
        users, socket = directory / "users", directory / "shop.sock"
        users.write_text("default - read,write -\n")
        edit(users, "add", "shop", password=PASSWORD)
        self.start()
        gateway = self.gateway("--workers", "1", "--listen", f"web={socket}", "--users-file", str(users))
        self.applications: list[Application] = []
        for way, documented, actual in ((SOCKET, SOCKET_PATH, socket), (PORT, GATEWAY_PORT, gateway.client[1])):
            for heading, program in runnable(way, APPLICATIONS):
                text = readdress(program, re.escape(documented), str(actual))
                place = directory / f"application-{len(self.applications)}"
                application = self.enterContext(snippet_pages.running(heading, way, text, place, PASSWORD))
                self.applications.append(application)
                # One at a time, because a start can take seconds of CPU time.
                self.assertEqual(application.ask("page", "cached"), "row", f"{heading} ({way})")
        return gateway

    def check_each(self, check: Callable[[Application], None]) -> None:
        """Runs the check for all applications at the same time."""
        with concurrent.futures.ThreadPoolExecutor(len(self.applications)) as pool:
            runs = [pool.submit(check, application) for application in self.applications]
        for application, run in zip(self.applications, runs, strict=True):
            with self.subTest(application.heading, way=application.way):
                run.result()

    def assert_absent(self, application: Application, name: str) -> None:
        # For its window, cache-aside can take an `add` for the refill of a miss that preceded the key's delete.
        is_over = support.deadline(2 * WINDOW_SECONDS)
        while application.ask("lock", name) != "yes":
            self.assertFalse(is_over(), f"{name} has its old value")
            time.sleep(0.2)

    def check_outage(self, *arguments: str) -> None:
        gateway = self.start_applications(*arguments)
        self.check_each(lambda each: self.assertEqual(each.ask("lock", "deleted"), "yes"))
        djangos = [each for each in self.applications if each.heading == "Django"]
        for each in djangos:
            self.assertEqual((each.ask("update", "updated"), each.ask("read", "updated")), ("yes", "new new"))
        time.sleep(AGE_SECONDS)

        def go_on(each: Application) -> None:
            for name in ("cached", "new", "new"):
                self.assertEqual(each.ask("page", name), "row")
            self.assertEqual(each.ask("lock", "lock"), "no")
            stored, deleted = (each.ask(*request).split()[0] for request in (("store", "new"), ("delete", "deleted")))
            expected = IN_OUTAGE.get(each.heading, ("error", "error"))
            self.assertEqual(deleted, expected[1])
            # Under cache-aside a `set` is refused, which fewer libraries take for an error.
            self.assertIn(stored, (expected[0], "no") if arguments else (expected[0],))
            self.assertEqual(each.ask("page", "deleted"), "row")

        def failures() -> float:
            return gateway.metrics()["henge_timed_out_requests_total"]

        with self.outage(gateway.client):
            self.check_each(go_on)
            for each in djangos:
                self.assertEqual(each.ask("update", "updated"), "yes")
            for each in self.applications:
                if each.heading in WITH_SESSIONS and each.way == SOCKET:
                    before = failures()
                    support.reports.append(f"login with {each.heading}: {each.ask('login', 'ada')[:40]}")
                    support.await_metric(failures, lambda count, before=before: count > before)
                    self.assertLess(failures() - before, LOGIN_REQUESTS_MAX, each.heading)
        self.wait_serving(self.nodes, gateway.client)
        self.wait_carried_out(gateway)
        for name in ("lock", "deleted"):
            self.check_each(lambda each, name=name: self.assert_absent(each, name))
        for each in djangos:
            self.assertEqual(each.ask("read", "updated"), "miss miss")

    @support.long
    @support.quiet
    def test_pages_go_on_in_an_outage_no_lock_is_granted_and_no_delete_is_lost(self) -> None:
        self.check_outage()

    @support.long
    @support.quiet
    def test_the_same_holds_under_cache_aside(self) -> None:
        self.check_outage("--cache-aside", "*", "--cache-aside-except", "probe:")

    @support.long
    @support.quiet
    def test_after_a_crash_of_the_gateway_pages_work_again_soon_and_no_delete_is_lost_silently(self) -> None:
        gateway = self.start_applications()
        names = [f"row{number}" for number in range(12)]
        self.check_each(lambda each: self.assertEqual({each.ask("lock", name) for name in names}, {"yes"}))
        deleted: dict[Application, list[str]] = {each: [] for each in self.applications}
        assert gateway.process
        gateway.process.kill()
        gateway.process.wait()
        is_back = support.deadline(DOWN_SECONDS)

        def keep_working(each: Application) -> None:
            for name in names:
                if is_back():
                    return
                each.ask("page", "cached")
                if each.ask("delete", name) == "yes":
                    deleted[each].append(name)
                time.sleep(DOWN_SECONDS / len(names))

        self.check_each(keep_working)
        gateway.start()
        self.wait_serving(self.nodes, gateway.client)
        began, seconds = time.monotonic(), {}

        def recover(each: Application) -> None:
            # Some libraries take an error for a miss, so a page does not prove that they are connected.
            while (reply := each.ask("lock", f"probe{time.monotonic_ns()}")) != "yes":
                self.assertLess(time.monotonic() - began, RECOVERY_SECONDS, reply)
                time.sleep(0.1)
            seconds[each.heading] = max(seconds.get(each.heading, 0), time.monotonic() - began)
            self.assertEqual(each.ask("page", "cached"), "row")
            for name in deleted[each]:
                self.assert_absent(each, name)

        self.check_each(recover)
        support.reports.append(", ".join(f"{heading} {time:.1f} s" for heading, time in seconds.items()))
