"""Each verb of the three protocols, as a request for one key and the reply that it must get."""

from __future__ import annotations

import dataclasses
import enum
import struct
from collections.abc import Callable

COUNT, NEXT_COUNT, PREVIOUS_COUNT = b"5000", b"5001", b"4999"
TTL = 900
STORED = b"STORED\r\n"
# Magic, opcode, key length, extras length, status, body length and CAS token.
HEADER = struct.Struct(">BBHBxHI4xQ")


@dataclasses.dataclass(frozen=True)
class Item:
    key: bytes
    # The CAS token of the value that was stored beforehand, if any.
    token: int = 0


@dataclasses.dataclass(frozen=True)
class Exchange:
    request: bytes
    # In a binary reply, each CAS token is 0.
    reply: bytes


@dataclasses.dataclass(frozen=True)
class Verb:
    name: str
    # The value that the key has beforehand.
    stored: bytes | None
    exchange: Callable[[Item], Exchange]
    # It needs a request behind it, because it may have no reply.
    is_quiet: bool = False


class Opcode(enum.IntEnum):
    GET, SET, ADD, REPLACE, DELETE, INCREMENT, DECREMENT = range(7)
    NOOP, GETKQ, APPEND, PREPEND, SETQ, DELETEQ = 0x0A, 0x0D, 0x0E, 0x0F, 0x11, 0x14
    TOUCH, GAT = 0x1C, 0x1D


def packet(magic: int, opcode: int, extras: bytes, key: bytes, value: bytes, status: int = 0, token: int = 0) -> bytes:
    body = extras + key + value
    return HEADER.pack(magic, opcode, len(key), len(extras), status, len(body), token) + body


FLUSH = Exchange(b"flush_all\r\n", b"OK\r\n")
TEXT_END = Exchange(b"mn\r\n", b"MN\r\n")
BINARY_END = Exchange(packet(0x80, Opcode.NOOP, b"", b"", b""), packet(0x81, Opcode.NOOP, b"", b"", b""))


def line_verb(name: str, stored: bytes | None, request: bytes, reply: bytes, *, is_quiet: bool = False) -> Verb:
    """`<key>` and `<token>` stand for those of the item."""

    def exchange(item: Item) -> Exchange:
        token = b"%d" % item.token
        return Exchange(*(text.replace(b"<key>", item.key).replace(b"<token>", token) for text in (request, reply)))

    return Verb(name, stored, exchange, is_quiet)


def storage(command: bytes, value: bytes, tail: bytes = b"") -> bytes:
    return b"%s <key> 0 0 %d%s\r\n%s\r\n" % (command, len(value), tail, value)


def hit(value: bytes, tail: bytes = b"") -> bytes:
    return b"VALUE <key> 0 %d%s\r\n%s\r\n" % (len(value), tail, value)


def text_verbs(value: bytes) -> list[Verb]:
    found, with_token = hit(value) + b"END\r\n", hit(value, b" <token>") + b"END\r\n"
    return [
        line_verb("get", value, b"get <key>\r\n", found),
        line_verb("get-miss", None, b"get <key>\r\n", b"END\r\n"),
        line_verb("gets", value, b"gets <key>\r\n", with_token),
        line_verb("gat", value, b"gat %d <key>\r\n" % TTL, found),
        line_verb("gats", value, b"gats %d <key>\r\n" % TTL, with_token),
        line_verb("touch", value, b"touch <key> %d\r\n" % TTL, b"TOUCHED\r\n"),
        line_verb("set", value, storage(b"set", value), STORED),
        line_verb("set-noreply", value, storage(b"set", value, b" noreply"), b"", is_quiet=True),
        line_verb("add", None, storage(b"add", value), STORED),
        line_verb("add-refused", value, storage(b"add", value), b"NOT_STORED\r\n"),
        line_verb("replace", value, storage(b"replace", value), STORED),
        line_verb("append", value, storage(b"append", COUNT), STORED),
        line_verb("prepend", value, storage(b"prepend", COUNT), STORED),
        line_verb("cas", value, storage(b"cas", value, b" <token>"), STORED),
        line_verb("incr", COUNT, b"incr <key> 1\r\n", NEXT_COUNT + b"\r\n"),
        line_verb("decr", COUNT, b"decr <key> 1\r\n", PREVIOUS_COUNT + b"\r\n"),
        line_verb("delete", value, b"delete <key>\r\n", b"DELETED\r\n"),
        line_verb("delete-miss", None, b"delete <key>\r\n", b"NOT_FOUND\r\n"),
    ]


def meta_verbs(value: bytes) -> list[Verb]:
    def found(flags: bytes) -> bytes:
        return b"VA %d %s\r\n%s\r\n" % (len(value), flags, value)

    def store(flags: bytes) -> bytes:
        return b"ms <key> %d %s\r\n%s\r\n" % (len(value), flags, value)

    return [
        line_verb("get", value, b"mg <key> v f c k\r\n", found(b"f0 c<token> k<key>")),
        line_verb("get-quiet", value, b"mg <key> v k q\r\n", found(b"k<key>"), is_quiet=True),
        line_verb("get-miss", None, b"mg <key> v\r\n", b"EN\r\n"),
        line_verb("get-touch", value, b"mg <key> v f T%d\r\n" % TTL, found(b"f0")),
        line_verb("get-vivify", None, b"mg <key> s N30\r\n", b"HD s0 W\r\n"),
        line_verb("set", value, store(b"F1 T%d" % TTL), b"HD\r\n"),
        line_verb("set-quiet", value, store(b"q"), b"", is_quiet=True),
        line_verb("cas", value, store(b"C<token>"), b"HD\r\n"),
        line_verb("delete", value, b"md <key>\r\n", b"HD\r\n"),
        line_verb("invalidate", value, b"md <key> I T30\r\n", b"HD\r\n"),
        line_verb("incr", COUNT, b"ma <key> v\r\n", b"VA %d\r\n%s\r\n" % (len(NEXT_COUNT), NEXT_COUNT)),
    ]


def _binary_verb(
    name: str, opcode: Opcode, stored: bytes | None, sent: tuple[bytes, bytes], returned: tuple[bytes, bytes] | None
) -> Verb:
    """`sent` and `returned` are extras and a value. The latter is None if there is no reply."""

    def exchange(item: Item) -> Exchange:
        request = packet(0x80, opcode, sent[0], item.key, sent[1], token=item.token if name == "cas" else 0)
        if returned is None:
            return Exchange(request, b"")
        key = item.key if opcode is Opcode.GETKQ else b""
        return Exchange(request, packet(0x81, opcode, returned[0], key, returned[1], status=name == "get-miss"))

    return Verb(name, stored, exchange, is_quiet=opcode in (Opcode.GETKQ, Opcode.SETQ, Opcode.DELETEQ))


def binary_verbs(value: bytes) -> list[Verb]:
    nothing, found, item = (b"", b""), (bytes(4), value), (bytes(8), value)
    expiry, by_one = (struct.pack(">I", TTL), b""), (struct.pack(">QQI", 1, 0, 0), b"")
    return [
        _binary_verb("get", Opcode.GET, value, nothing, found),
        _binary_verb("get-miss", Opcode.GET, None, nothing, (b"", b"Not found")),
        _binary_verb("getkq", Opcode.GETKQ, value, nothing, found),
        _binary_verb("gat", Opcode.GAT, value, expiry, found),
        _binary_verb("touch", Opcode.TOUCH, value, expiry, (bytes(4), b"")),
        _binary_verb("set", Opcode.SET, value, item, nothing),
        _binary_verb("setq", Opcode.SETQ, value, item, None),
        _binary_verb("add", Opcode.ADD, None, item, nothing),
        _binary_verb("replace", Opcode.REPLACE, value, item, nothing),
        _binary_verb("append", Opcode.APPEND, value, (b"", COUNT), nothing),
        _binary_verb("prepend", Opcode.PREPEND, value, (b"", COUNT), nothing),
        _binary_verb("cas", Opcode.SET, value, item, nothing),
        _binary_verb("incr", Opcode.INCREMENT, COUNT, by_one, (b"", struct.pack(">Q", int(NEXT_COUNT)))),
        _binary_verb("decr", Opcode.DECREMENT, COUNT, by_one, (b"", struct.pack(">Q", int(PREVIOUS_COUNT)))),
        _binary_verb("delete", Opcode.DELETE, value, nothing, nothing),
        _binary_verb("deleteq", Opcode.DELETEQ, value, nothing, None),
    ]
