"""What a cache must answer to the requests of a crawl. They run one at a time, so only an expiry leaves it a choice."""

from __future__ import annotations

import dataclasses
import math
import re
import time
from collections.abc import Callable, Collection, Sequence

from .crawl_trace import Request
from .nodes import ClusterError
from .page_client import mismatch, value_of

# Servers count in whole seconds, so an item may be there or not for this long around its expiry.
EXPIRY_SLACK_SECONDS = 2.0
# A longer TTL would be read as a date.
TTL_MAX = 30 * 86_400
# For a `cas` whose `gets` has missed.
UNUSED_TOKEN = 1 << 62
_TOKEN = re.compile(rb"^(VALUE (\S+) (\d+) \d+) (\d+)\r$", re.M)
_WITHOUT_ITEM = {"set": b"STORED\r\n", "add": b"STORED\r\n"}

# By key, the CAS token that a page has read, and the version of that item.
Tokens = dict[str, tuple[int, int]]


@dataclasses.dataclass(frozen=True)
class _Item:
    # It is stored as the flags, so that no two writes give the same reply.
    version: int
    value: bytes
    expiry: float


class Model:
    """An unexpected reply raises ClusterError."""

    def __init__(self, counters: Collection[str], clock: Callable[[], float] = time.monotonic):
        self._counters, self._clock = counters, clock
        self._items: dict[str, _Item] = {}
        self._version = 0

    def check_read(self, verb: str, keys: Sequence[str], reply: bytes, tokens: Tokens) -> None:
        expected = b""
        for key in keys:
            head = b"VALUE %s " % key.encode()
            if item := self._current(key, has_missed=head not in reply):
                expected += b"%s%d %d\r\n%s\r\n" % (head, item.version, len(item.value), item.value)
        if verb == "gets":
            for _, name, version, token in _TOKEN.findall(reply):
                tokens[name.decode()] = int(token), int(version)
            reply = _TOKEN.sub(rb"\1\r", reply)
        _compare(f"{verb} {' '.join(keys)}", expected + b"END\r\n", reply)

    def write(self, request: Request, tokens: Tokens) -> tuple[bytes, Callable[[bytes], None]]:
        """The command, and a function that checks its reply and applies the write."""
        verb, key, ttl = request.verb, request.keys[0], min(request.ttl, TTL_MAX)
        self._version += 1
        value = b"%d" % (1000 * self._version) if key in self._counters else value_of(key, self._version, request.size)
        new = _Item(self._version, value, self._clock() + ttl if ttl else math.inf)
        token, version_read = tokens.get(key, (UNUSED_TOKEN, 0))
        line = f"{verb} {key}"
        if verb in ("delete", "incr"):
            command = f"{line}{' 1' if verb == 'incr' else ''}\r\n".encode()
        else:
            line += f" {new.version} {ttl} {len(value)}{f' {token}' if verb == 'cas' else ''}"
            command = b"%s\r\n%s\r\n" % (line.encode(), value)

        def check(reply: bytes) -> None:
            old = self._current(key, has_missed=reply == _WITHOUT_ITEM.get(verb, b"NOT_FOUND\r\n"))
            expected, item = _execute(verb, old, new, version_read)
            _compare(line, expected + b"\r\n", reply)
            if item:
                self._items[key] = item
            else:
                self._items.pop(key, None)

        return command, check

    def _current(self, key: str, *, has_missed: bool) -> _Item | None:
        item = self._items.get(key)
        if item and self._clock() > item.expiry + (-EXPIRY_SLACK_SECONDS if has_missed else EXPIRY_SLACK_SECONDS):
            return None
        return item


def _execute(verb: str, old: _Item | None, new: _Item, version_read: int) -> tuple[bytes, _Item | None]:
    """The reply to a write, and the item after it."""
    if verb == "set" or (verb == "add" and old is None):
        return b"STORED", new
    if old is None:
        return b"NOT_FOUND", None
    match verb:
        case "add":
            return b"NOT_STORED", old
        case "cas":
            return (b"STORED", new) if old.version == version_read else (b"EXISTS", old)
        case "incr":
            count = b"%d" % (int(old.value) + 1)
            return count, dataclasses.replace(old, value=count)
        case _:
            return b"DELETED", None


def _compare(request: str, expected: bytes, reply: bytes) -> None:
    if reply != expected:
        raise ClusterError(mismatch(request.encode(), expected, reply))
