"""The application of a chaos run with cache-aside: it refills rows from a database, and updates and deletes them.

Each thread has one connection and repeats no request. For such clients, a row that was queried before an acknowledged
delete is never readable after it.
"""

from __future__ import annotations

import collections
import contextlib
import functools
import random
import threading
import time
from collections.abc import Iterator

from .cache_aside import Database
from .clients import NodeError, Pymemcache
from .full_cache import Addresses
from .periodic import periodically

PREFIX = "row:"
# Few, so that updates often meet a refill.
KEYS = [f"{PREFIX}{index}" for index in range(10)]
THREADS_PER_ADDRESS = 2
STEP_SECONDS = 0.02
QUERY_SECONDS_MAX = 0.05
UPDATE_SHARE = 0.2
# Large enough for a near cache.
ROW_BYTES = 10_000
VIOLATIONS_MAX = 50
HITS, RACES = "row hits", "raced refills"


class Application:
    def __init__(self) -> None:
        self.stale = 0
        self.violations: list[str] = []
        self.counts = {HITS: 0, RACES: 0}
        # By key, the newest row whose delete was acknowledged.
        self._floors: collections.Counter[str] = collections.Counter()
        self._database = Database()
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def running(self, addresses: Addresses, seed: int) -> Iterator[None]:
        """`addresses` may include nodes that are not running."""
        with contextlib.closing(self._database), contextlib.ExitStack() as stack:
            for number, address in enumerate([*addresses.values()] * THREADS_PER_ADDRESS):
                client = stack.enter_context(contextlib.closing(Pymemcache(address)))
                step = functools.partial(self._step, client, random.Random(f"{seed} application {number}"))
                stack.enter_context(periodically(STEP_SECONDS, step))
            yield

    def _step(self, client: Pymemcache, chance: random.Random) -> None:
        key = chance.choice(KEYS)
        with contextlib.suppress(NodeError):
            if chance.random() < UPDATE_SHARE:
                self._update(client, key)
            else:
                self._read(client, key, chance.uniform(0, QUERY_SECONDS_MAX))

    def _update(self, client: Pymemcache, key: str) -> None:
        row = self._database.update(key)
        client.delete(key)
        with self._lock:
            self._floors[key] = max(self._floors[key], row)

    def _read(self, client: Pymemcache, key: str, query_seconds: float) -> None:
        floor = self._floors[key]
        value = client.get(key)
        if value is None:
            self._refill(client, key, query_seconds)
            return
        with self._lock:
            self.counts[HITS] += 1
            if int(value) < floor:
                self.stale += 1
                if len(self.violations) < VIOLATIONS_MAX:
                    self.violations.append(f"stale {key}: {client.address[0]}: row {int(value)} after row {floor}")

    def _refill(self, client: Pymemcache, key: str, query_seconds: float) -> None:
        row = self._database.query(key)
        time.sleep(query_seconds)
        with self._lock:
            self.counts[RACES] += row < self._floors[key]
        client.set(key, str(row).encode().ljust(ROW_BYTES))
