"""The clients of a chaos run: a checked load, and a writer of new items that keeps the cache full."""

from __future__ import annotations

import contextlib
import itertools
import random
from collections.abc import Iterator

from . import load, workload
from .chaos_checker import EvictionChecker
from .full_cache import Addresses
from .nodes import ClusterError
from .periodic import periodically

KEYS = [f"chaos:{index}" for index in range(10_000)]
# Two threads for each node. They are sticky, so that writes go on through the other nodes while one is cut off.
THREADS = 8
MIX = load.Mix(sets=0.3, deletes=0.03)
BATCH = 32
# Limits the load to about 20,000 reads a second, which leaves most of two cores to the servers.
PAUSE_SECONDS = 0.006
# The time in which the new items add up to the memory of one node.
TURNOVER_SECONDS = 60.0
NEW_VALUE_BYTES = (100, 40_000)


def store_first_values(checker: EvictionChecker, addresses: Addresses, seed: int) -> None:
    """One at a time, so that a write which fails is repeated and recorded as in the run."""
    chance, sizes = random.Random(f"{seed} first values"), workload.Sizes()
    with contextlib.closing(load.Session(addresses, "pymemcache")) as session:
        for key in KEYS:
            if not load.write(checker, session, key, sizes.draw(chance)):
                raise ClusterError(f"{key} was not stored before the first fault: {dict(session.trouble)}")


@contextlib.contextmanager
def checked_load(
    checker: EvictionChecker, addresses: Addresses, memory_bytes: int, seed: int
) -> Iterator[load.Load]:
    """`addresses` may include nodes that are not running. `checker` must be one for `KEYS`."""
    chance, numbers = random.Random(f"{seed} new items"), itertools.count()
    interval = TURNOVER_SECONDS * sum(NEW_VALUE_BYTES) / 2 / memory_bytes
    session = load.Session(addresses, "pymemcache")

    def write_new_item() -> None:
        key = f"new:{next(numbers)}"
        value = workload.value(key, 1, chance.randint(*NEW_VALUE_BYTES))
        session.do(lambda connection: connection.set(key, value))

    running = load.Load(
        addresses, KEYS, checker, seed=seed, threads=THREADS, mix=MIX, pause=PAUSE_SECONDS, batch=BATCH, sticky=True
    )
    with contextlib.closing(session), periodically(interval, write_new_item), running:
        yield running
    if running.broken:
        raise running.broken[0]
