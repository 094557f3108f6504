"""With a hold-off of 2 s, no key of Django, Rails or PHP is wrong 3 s after its last update."""

from __future__ import annotations

import concurrent.futures
import contextlib
import dataclasses
import itertools
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator

import applications
import support
from applications import Application, LibraryError, Thread
from harness.nodes import Cluster
from support import reports
from test_cache_aside_libraries import LibraryTest, new_key

LIBRARIES = ("django", "django-set", "rails", "rails-pool", "php")
PATTERNS = ("update by delete", "update by set", "row loaded before the get")
HOLD_OFF_SECONDS, CORRECT_AFTER_SECONDS = 2, 3
# The updaters use n1 and n2, because libraries hide the writes that fail at a stopped node. Readers list all nodes.
UPDATERS, READERS = 2, 9


@dataclasses.dataclass
class Key:
    application: Application
    pattern: str
    name: str = dataclasses.field(default_factory=new_key)
    updated_at: float = 0.0
    # False once a query or an update has taken longer than the hold-off, as on a stalled host.
    is_promised: bool = True

    @contextlib.contextmanager
    def _timed(self) -> Iterator[None]:
        began = time.monotonic()
        yield
        if time.monotonic() - began >= HOLD_OFF_SECONDS:
            self.is_promised = False

    def update(self, thread: Thread) -> None:
        with self._timed():
            thread.update(self.name, by_set=self.pattern == "update by set")
        self.updated_at = time.monotonic()

    def read(self, thread: Thread, after_query: Callable[[], object], before_refill: Callable[[], object]) -> None:
        with self._timed():
            row = None
            if self.pattern == "row loaded before the get":
                row = self.application.database.query(self.name)
                after_query()
            with contextlib.suppress(LibraryError):
                if thread.begin(self.name) is None and row is None:
                    after_query()
            before_refill()
        if thread.is_querying:
            with contextlib.suppress(LibraryError):
                thread.refill(row)

    def is_wrong(self) -> bool:
        time.sleep(max(0.0, self.updated_at + CORRECT_AFTER_SECONDS - time.monotonic()))
        return self.application.threads[0].fetch(self.name) != self.application.database.query(self.name)


def races(running: list[Application], fault: Callable[[], object]) -> list[Key]:
    """Each reader's key is updated after its query. Then the fault happens, and all refill."""
    readers = [
        (Key(application, pattern), thread)
        for application in running
        for thread, pattern in zip(application.threads[UPDATERS:], itertools.cycle(PATTERNS))
    ]
    barrier, updating = threading.Barrier(len(readers), fault, applications.PATIENCE_SECONDS), threading.Lock()

    def race(key: Key, thread: Thread) -> None:
        def update() -> None:
            with updating:
                key.update(key.application.threads[0])

        key.read(thread, update, barrier.wait)

    with concurrent.futures.ThreadPoolExecutor(len(readers)) as pool:
        for run in [pool.submit(race, *each) for each in readers]:
            run.result()
    return [key for key, _ in readers]


def load(running: list[Application], fault: Callable[[], object]) -> list[Key]:
    """Readers and updaters pick keys at random, from a second before the fault until it is over."""
    keys = [Key(application, pattern) for application in running for pattern in PATTERNS * 6]
    is_over = threading.Event()

    def work(application: Application, index: int) -> None:
        chance, thread = random.Random(f"{support.seed} {application.library} {index}"), application.threads[index]
        own = [key for key in keys if key.application is application]

        def pause() -> None:
            time.sleep(chance.uniform(0, 0.2))

        while not is_over.wait(0.05):
            if index < UPDATERS:
                chance.choice(own).update(thread)
            else:
                chance.choice(own).read(thread, pause, pause)

    with concurrent.futures.ThreadPoolExecutor(len(running) * (UPDATERS + READERS)) as pool:
        runs = [pool.submit(work, *each) for each in itertools.product(running, range(UPDATERS + READERS))]
        try:
            time.sleep(1)
            fault()
        finally:
            is_over.set()
        for run in runs:
            run.result()
    return keys


@support.long
class HoldOffTest(LibraryTest):
    def test_all_patterns_stay_wrong_without_the_setting_and_none_with_a_hold_off(self) -> None:
        cluster, running = self.begin_applications()
        right = {(key.application.library, key.pattern) for key in races(running, lambda: None) if not key.is_wrong()}
        # An add cannot overwrite an update.
        self.assertEqual(right, {("django", "update by set")})
        self.hold_off(cluster)
        self.check("races", races(running, lambda: time.sleep(1)))
        self.check("load", load(running, lambda: None))

    def test_no_key_stays_wrong_if_a_node_stops_between_queries_and_refills(self) -> None:
        cluster, running = self.begin_applications()
        self.hold_off(cluster)

        def await_exit() -> None:
            end = time.monotonic() + 1
            while cluster.node("n3").running and time.monotonic() < end:
                time.sleep(0.01)

        # A stop can outlast the hold-off, so the races are repeated until it is over.
        keys, is_over = races(running, lambda: cluster.signal("n3", signal.SIGTERM)), support.deadline(60)
        while cluster.node("n3").running and not is_over():
            keys += races(running, await_exit)
        self.assertEqual(cluster.wait_exit("n3", 1), 0)
        self.check("races across a stop", keys)

    def test_no_key_stays_wrong_if_a_node_is_killed_between_queries_and_refills(self) -> None:
        cluster, running = self.begin_applications()
        self.hold_off(cluster)
        self.check("races across a crash", races(running, lambda: cluster.kill("n3")))

    def test_no_key_stays_wrong_if_a_node_stops_under_load(self) -> None:
        cluster, running = self.begin_applications()
        self.hold_off(cluster)
        self.check("load across a stop", load(running, lambda: cluster.stop("n3")))

    def begin_applications(self) -> tuple[Cluster, list[Application]]:
        cluster = self.cluster_without_the_setting()
        addresses = list(cluster.clients().values())
        running = [
            self.enterContext(applications.running(library, addresses, UPDATERS + READERS, listing_count=READERS))
            for library in LIBRARIES
        ]
        # A first request loads the library, which would count as query time.
        for thread in (thread for application in running for thread in application.threads):
            thread.fetch(new_key())
        return cluster, running

    def hold_off(self, cluster: Cluster) -> None:
        self.switch_on(cluster, **{"hold-off": f"{HOLD_OFF_SECONDS}s"})
        # Covering a prefix starts a hold-off for all of its keys, which would hide a missing one.
        time.sleep(CORRECT_AFTER_SECONDS)

    def check(self, title: str, keys: list[Key]) -> None:
        promised = sorted((key for key in keys if key.is_promised and key.updated_at), key=lambda key: key.updated_at)
        wrong = [f"{key.application.library}, {key.pattern}" for key in promised if key.is_wrong()]
        reports.append(f"{title}: {len(wrong)} of {len(promised)} keys wrong")
        self.assertEqual(wrong, [], f"{title}, seed {support.seed}")
        checked = {(key.application.library, key.pattern) for key in promised}
        self.assertEqual(checked, set(itertools.product(LIBRARIES, PATTERNS)), "queries outlasted the hold-off")
