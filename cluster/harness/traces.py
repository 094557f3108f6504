"""Seeded sequences of requests for comparisons of misses. Keys are numbers."""

from __future__ import annotations

import array
import collections
import dataclasses
import itertools
import lzma
import math
import pathlib
import random
from collections.abc import Iterable, Sequence

from . import workload
from .value_corpus import VALUE_BYTES_MAX

BATCH_READS = 1_000
# Values have this many times the trace's sizes, because a small memcached has too few pages for its slab classes.
SIZE_FACTOR = 8


@dataclasses.dataclass
class Batch:
    """Requests that can be pipelined, in the order of the fields."""

    # Distinct keys; each miss is followed by a set.
    reads: Sequence[int]
    writes: Sequence[int]
    # No set follows a miss of these.
    lookups: Sequence[int]


@dataclasses.dataclass
class Trace:
    batches: list[Batch]
    # Bytes of each key's value.
    sizes: Sequence[int]
    # Key k has the TTL at k modulo their number; 0 is none.
    ttls: Sequence[int] = (0,)
    # Expiry needs the same pace at every server. 0 is as fast as possible.
    batch_seconds: float = 0


def recorded(directory: pathlib.Path, share: float) -> Trace:
    """T1: the first `share` of CloudPhysics' w106."""
    blocks, sizes = (
        array.array("I", lzma.decompress((directory / name).read_bytes()))
        for name in ("w106.trace.xz", "w106-sizes.u32.xz")
    )
    numbers = dict(zip(sorted(set(blocks)), itertools.count()))
    return _look_aside([numbers[block] for block in blocks[: int(share * len(blocks))]], sizes)


def regional(share: float) -> Trace:
    """T2: the popularity and sizes of Meta's regional cache, with a twelfth of its keys."""
    chance, count = random.Random(2), int(share * 874_000)
    popularity, sizes = workload.Popularity(count), workload.Sizes()
    keys = [popularity.draw(chance) for _ in range(int(share * 4_000_000))]
    return _look_aside(keys, (sizes.draw(chance) for _ in range(count)))


def zipf(share: float) -> Trace:
    """T3: Zipf 1.0, and 6% of the reads for keys that never return."""
    chance, count = random.Random(3), int(share * 600_000)
    fresh = itertools.count(count)
    keys = [next(fresh) if chance.random() < 0.06 else key for key in _zipf(chance, count, int(share * 4_000_000))]
    return _look_aside(keys, _log_normal(chance, next(fresh)))


def application(share: float) -> Trace:
    """Zipf 1.0 with TTLs. Per 100 reads there are 5 overwrites, and 3 new items that are read once, up to 2 s later."""
    chance, count, reads = random.Random(4), int(share * 600_000), int(share * 1_500_000)
    overwrites, tokens, delay_max = BATCH_READS // 20, 3 * BATCH_READS // 100, 80
    batch_count = math.ceil(reads / BATCH_READS)
    trace = _look_aside(_zipf(chance, count, reads), _log_normal(chance, count + tokens * batch_count))
    overwritten, fresh = iter(_zipf(chance, count, overwrites * batch_count)), itertools.count(count)
    due = collections.defaultdict(list)
    for number, batch in enumerate(trace.batches):
        new = list(itertools.islice(fresh, tokens))
        for key in new:
            due[number + chance.randint(1, delay_max)].append(key)
        batch.writes = [*itertools.islice(overwritten, overwrites), *new]
        batch.lookups = [*batch.lookups, *due.pop(number, [])]
    return dataclasses.replace(trace, ttls=(0, 3_600, 15, 5), batch_seconds=0.025)


def _zipf(chance: random.Random, count: int, draws: int) -> list[int]:
    return chance.choices(range(count), [1 / rank for rank in range(1, count + 1)], k=draws)


def _log_normal(chance: random.Random, count: int) -> Iterable[int]:
    return (min(20_000, math.ceil(230 * math.exp(chance.gauss()))) for _ in range(count))


def _look_aside(keys: Sequence[int], sizes: Iterable[int]) -> Trace:
    batches = []
    for start in range(0, len(keys), BATCH_READS):
        counts = collections.Counter(keys[start : start + BATCH_READS])
        repeats = [key for key, count in counts.items() if count > 1 for _ in range(count - 1)]
        batches.append(Batch(array.array("I", counts), (), array.array("I", repeats)))
    return Trace(batches, array.array("I", (min(VALUE_BYTES_MAX, SIZE_FACTOR * size) for size in sizes)))
