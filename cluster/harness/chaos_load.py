"""The clients of a chaos run: a checked load, and a writer of new items that keeps the cache full."""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import math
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
BURST_MAX = 8
# Limits the load to about 20,000 reads a second, which leaves most of two cores to the servers.
PAUSE_SECONDS = 0.006
# The time in which the new items add up to the memory of one node.
TURNOVER_SECONDS = 60.0
NEW_VALUE_BYTES = (100, 40_000)
VALUE_BYTES_MAX = 1_000_000


@dataclasses.dataclass(frozen=True)
class Profile:
    """What the checked load reads and writes, and how fast."""

    popularity: workload.Distribution
    sizes: workload.Distribution
    batch: int
    pause_seconds: float
    mix: load.Mix = dataclasses.field(default_factory=lambda: MIX)
    burst: int = 1

    def at_pace(self, pace: float) -> Profile:
        """A slower load comes in bursts, because a gateway's leases end during a long pause."""
        burst = min(BURST_MAX, math.ceil(1 / pace))
        return dataclasses.replace(self, burst=burst, pause_seconds=self.pause_seconds * burst / pace)

    @staticmethod
    def for_memory() -> Profile:
        return Profile(workload.Popularity(len(KEYS)), workload.Sizes(), BATCH, PAUSE_SECONDS)

    @staticmethod
    def for_gateways() -> Profile:
        """One value in six has up to 100 KB, so that the near caches are full and share fetches."""
        sizes = workload.Either(workload.Uniform(1000, 100_000), *[workload.Sizes()] * 5)
        return Profile(workload.Popularity(len(KEYS)), sizes, batch=16, pause_seconds=0.015)

    @staticmethod
    def for_local_reads() -> Profile:
        """Fewer writes, because a key is not granted for a second after each."""
        mix = load.Mix(sets=0.1, deletes=0.02)
        return Profile(workload.Popularity(len(KEYS)), workload.Sizes(), BATCH, pause_seconds=0.01, mix=mix)

    @staticmethod
    def for_disk(memory_bytes: int) -> Profile:
        """Values that take twice the memory of a node. Half of the requests go to any key, and so mostly to the disk.

        It is limited to about 1,400 reads a second, because the values are large.
        """
        popularity = workload.Either(workload.Popularity(len(KEYS)), workload.Uniform(0, len(KEYS) - 1))
        sizes = workload.Uniform(0, min(VALUE_BYTES_MAX, 4 * memory_bytes // len(KEYS)))
        return Profile(popularity, sizes, batch=8, pause_seconds=0.03)


def store_first_values(checker: EvictionChecker, addresses: Addresses, profile: Profile, seed: int) -> None:
    """One at a time, so that a write which fails is repeated and recorded as in the run."""
    chance = random.Random(f"{seed} first values")
    with contextlib.closing(load.Session(addresses, "pymemcache")) as session:
        for key in KEYS:
            if not load.write(checker, session, key, profile.sizes.draw(chance)):
                raise ClusterError(f"{key} was not stored before the first fault: {dict(session.trouble)}")


def errors_at(name: str, running: load.Load) -> int:
    """The error replies and timeouts of one address so far."""
    # Copies, because the threads add to them.
    troubles = [dict(worker.session.trouble) for worker in running.workers]
    return sum(count for trouble in troubles for text, count in trouble.items() if text.startswith(f"{name}: "))


@contextlib.contextmanager
def checked_load(
    checker: EvictionChecker, addresses: Addresses, profile: Profile, memory_bytes: int, seed: int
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
        addresses,
        KEYS,
        checker,
        seed=seed,
        threads=THREADS,
        mix=profile.mix,
        pause=profile.pause_seconds,
        burst=profile.burst,
        batch=profile.batch,
        sticky=True,
        popularity=profile.popularity,
        sizes=profile.sizes,
    )
    with contextlib.closing(session), periodically(interval, write_new_item), running:
        yield running
    if running.broken:
        raise running.broken[0]
