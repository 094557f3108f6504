"""Makes millions of keys that all belong to chosen slices, without hashing each one.

`KeyHash` of 16 bytes is fold(FACTOR, fold(left ^ SECRET, right ^ STATE)), where `fold` is the exclusive or of the
halves of a 128-bit product. All keys here end in the word that makes the inner factor 1, which leaves one product. The
keys of a *stem*, which is bytes 2 to 7, differ only in their *head*, the first two bytes. They share the top bits of
the product's upper half, and each head adds a known offset to its lower half. So the heads of a slice are neighbors by
their offset.
"""

from __future__ import annotations

import bisect
import itertools
import random
from collections.abc import Collection, Iterator

SLICE_COUNT = 16_384
KEY_BYTES = 16

_WORD = 1 << 64
_PLACE_BITS = 50
_STATE = 0x48656E67652E3100 ^ 0xA0761D6478BD642F
_FACTOR = 0xE7037ED1A0B428DB ^ KEY_BYTES
_SECRET = 0x8EBC6AF09C88C6E3
_END = (_STATE ^ 1).to_bytes(8, "little")
_HEAD_MAX = 0xFFFF
# No white space, which would end a key.
_LETTERS = range(0x21, 0x100)


class SliceKeys:
    def __init__(self, seed: int):
        self._random = random.Random(seed)
        heads = map(bytes, itertools.product(_LETTERS, repeat=2))
        ordered = sorted(((int.from_bytes(h, "little") ^ _SECRET & _HEAD_MAX) * _FACTOR % _WORD, h) for h in heads)
        # Twice, for the slice in which the lower half wraps around.
        self._offsets = [offset + turn for turn in (0, _WORD) for offset, _ in ordered]
        self._heads = [head for _, head in ordered] * 2

    def one_of_each_slice(self) -> list[bytes]:
        """By the number of the slice."""
        keys = [b""] * SLICE_COUNT
        while missing := [number for number, key in enumerate(keys) if not key]:
            tail, heads = self._stem(missing)
            for number, some in zip(missing, heads, strict=True):
                if some:
                    keys[number] = some[0] + tail
        return keys

    def of(self, slices: Collection[int]) -> Iterator[bytes]:
        """Endless different keys, spread evenly over the slices."""
        shuffled = self._random.sample(sorted(slices), len(slices))
        while True:
            tail, heads = self._stem(shuffled)
            yield from [head + tail for some in heads for head in some]

    def _stem(self, slices: list[int]) -> tuple[bytes, list[list[bytes]]]:
        """What follows the head in the keys of a new stem, and the heads of each slice."""
        while True:
            stem = bytes(self._random.choices(_LETTERS, k=6))
            product = (int.from_bytes(stem, "little") ^ _SECRET >> 16) * _FACTOR << 16
            upper = product >> 64 + _PLACE_BITS
            if upper == product + _HEAD_MAX * _FACTOR >> 64 + _PLACE_BITS:
                break
        heads = []
        for number in slices:
            start = (((number ^ upper) << _PLACE_BITS) - product) % _WORD
            first = bisect.bisect_left(self._offsets, start)
            heads.append(self._heads[first : bisect.bisect_left(self._offsets, start + (1 << _PLACE_BITS), first)])
        return stem + _END, heads
