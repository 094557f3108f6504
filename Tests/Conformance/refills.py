"""Finds the units of a drawn conversation for which docs/cache-aside.md names a difference from memcached.

These are a `set` or `add` of a key that has an open miss from before a write of that key, or before a flush. Such a
refill is dropped or expires early, so neither server gets it. `cache-aside.txt` has the replies to those.
"""

from __future__ import annotations

import collections
import re

import packets
import rewritings
from units import MARK, Packet, Side, Unit

READS = {"get", "gets", "getk", "gat", "gats", "gatk", "mg"}
TOUCHES = {"touch", "gat", "gats", "gatk", "mg"}
WRITES = {"set", "add", "replace", "append", "prepend", "cas", "incr", "decr", "delete", "ms", "md", "ma"}
# Larger expiry times are Unix times.
RELATIVE_EXPIRY_MAX = 2_592_000
# Which word of a classic command is its expiry time.
EXPIRY_INDEXES = {"set": 3, "add": 3, "touch": 2, "gat": 1, "gats": 1}


class Refills:
    def __init__(self, side: Side):
        self._side = side
        self._open: collections.Counter[bytes] = collections.Counter()
        self._invalidated: set[bytes] = set()

    def is_raced(self, unit: Unit) -> bool:
        return _is_store(unit) and self._side.item(unit) in self._invalidated

    def note(self, unit: Unit, answer: bytes) -> None:
        """Takes a unit with memcached's answer."""
        name, key = _name(unit), self._side.item(unit)
        creates = name == "mg" and rewritings.flag(unit, b"N") is not None
        if name in TOUCHES and self._has_expired(unit):
            self._invalidated.update(each for each in self._keys(unit) if self._open[each])
        if unit.flushes:
            self._invalidated.update(+self._open)
        elif name in READS and not creates:
            self._open.update(self._missed(unit, answer))
        elif self._open[key] and (name in WRITES or creates):
            is_refill = _is_store(unit) and _is_executed(unit, answer)
            self._open[key] -= is_refill
            if self._open[key] and (not is_refill or self._has_expired(unit)):
                self._invalidated.add(key)

    def _missed(self, unit: Unit, answer: bytes) -> list[bytes]:
        if isinstance(unit, Packet):
            is_miss = not answer or packets.Response(answer).status == 0x01
        elif _name(unit) == "mg":
            is_miss = not answer or answer.startswith(b"EN")
        else:
            return [key for key in self._keys(unit) if b"VALUE %s " % key not in answer]
        return [self._side.item(unit)] if is_miss else []

    def _keys(self, unit: Unit) -> list[bytes]:
        if isinstance(unit, Packet) or _name(unit) == "mg":
            return [self._side.item(unit)]
        return [self._side.fill(mark[0]) for mark in MARK.finditer(unit.line) if mark[1] in (b"key", b"long")]

    def _has_expired(self, unit: Unit) -> bool:
        """A store or a touch with an expiry time in the past is a delete."""
        if isinstance(unit, Packet):
            return dict(unit.fields).get("expiry", 0) > RELATIVE_EXPIRY_MAX
        asked = self._side.text(unit)
        index = EXPIRY_INDEXES.get(_name(unit))
        word = b"".join(asked.words[index : index + 1]) if index else rewritings.flag(asked, b"T") or b""
        expiry = int(word) if re.fullmatch(rb"[+-]?\d+", word) else 0
        return expiry < 0 or RELATIVE_EXPIRY_MAX < expiry < self._side.now


def _name(unit: Unit) -> str:
    if isinstance(unit, Packet):
        return packets.base(unit.name)
    return unit.words[0].decode("latin-1") if unit.words else ""


def _is_store(unit: Unit) -> bool:
    """Whether it is a `set` or an `add` without a CAS value, in any protocol."""
    if isinstance(unit, Packet):
        return _name(unit) in ("set", "add") and unit.cas in (b"", b"0")
    if _name(unit) == "ms":
        mode = rewritings.flag(unit, b"M") or b"S"
        # In the mode of `add`, a CAS value is ignored.
        return mode[:1] == b"E" or (mode[:1] == b"S" and rewritings.flag(unit, b"C") is None)
    return _name(unit) in ("set", "add")


def _is_executed(unit: Unit, answer: bytes) -> bool:
    """Of a store. In text, silence can also hide an error."""
    if isinstance(unit, Packet):
        return not answer or packets.Response(answer).status in (0x00, 0x02)
    return answer.startswith((b"STORED", b"NOT_STORED", b"HD", b"NS"))
