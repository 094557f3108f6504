"""The case `aside-drops` of `cluster/bench`: refills that are dropped because of invalidations of other keys."""

from __future__ import annotations

import contextlib
import statistics
import time

from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import CACHE_ASIDE_PREFIX, HengeWithCacheAside
from .clients import Pymemcache
from .generator import Generator
from .nodes import ClusterError

INVALIDATIONS_PER_SECOND = 50_000
INVALIDATED_KEYS = 1_000_000
QUERY_SECONDS = 0.02
# Keys that miss together and are refilled together.
BATCH = 50
# The invalidations start this much earlier than the refills, and end this much later.
MARGIN_SECONDS = 0.3


def dropped_refills(bench: Bench) -> list[Figure]:
    seconds = bench.rounds * bench.seconds
    node = HengeWithCacheAside(bench.henge, bench.numbers, workers=bench.workers, memory=bench.memory, pin=False)
    with node, contextlib.closing(Pymemcache(node.nodes[0].client)) as client:
        # A set without a miss is an invalidation.
        invalidations = Generator(bench.programs).start(
            "open",
            node.addresses,
            *("--rate", bench.scaled(INVALIDATIONS_PER_SECOND), "--get-share", 0, "--value-size", 10),
            *("--keys", bench.scaled(INVALIDATED_KEYS), "--seconds", seconds + 2 * MARGIN_SECONDS),
        )
        try:
            time.sleep(MARGIN_SECONDS)
            dropped, durations = 0, list[float]()
            end = time.monotonic() + seconds
            while not durations or time.monotonic() < end:
                keys = [f"{CACHE_ASIDE_PREFIX}:refill:{len(durations)}:{index}" for index in range(BATCH)]
                began = time.monotonic()
                if client.get_many(keys):
                    raise ClusterError("a key that was never set has a value")
                time.sleep(QUERY_SECONDS)
                if client.set_many(dict.fromkeys(keys, b"row")):
                    raise ClusterError("a refill was not answered with STORED")
                durations.append(time.monotonic() - began)
                dropped += BATCH - len(client.get_many(keys))
            rate = invalidations.result()["per_second"]
        finally:
            invalidations.stop()
    refills = BATCH * len(durations)
    return [
        Figure("invalidations a second", rate),
        Figure("time from a miss to the reply to its refill, mean, ms", statistics.mean(durations) * 1000, 1),
        Figure("refills", refills),
        Figure("refills dropped without a race, %", 100 * dropped / refills, 2, at_most=0.5),
    ]
