"""The loads of the verb benchmark: each verb singly and in a pipeline, and the patterns that repeat a key."""

from __future__ import annotations

import dataclasses
import functools
import random
from collections.abc import Callable, Iterable, Iterator, Sequence

from . import verb_table
from .verb_table import BINARY_END, COUNT, FLUSH, STORED, TEXT_END, TTL, Exchange, Item, Verb, hit, line_verb, storage

CONNECTIONS = 12
SINGLE_REQUESTS = 30
KEY_BYTES = 24
GROWN_BYTES = 900_000
FLUSHES, FLUSHED_KEYS = 10, 20_000


@dataclasses.dataclass(frozen=True)
class Sizes:
    value_bytes: int
    large_bytes: int
    append_bytes: int
    long_key_bytes: int
    # Of a pipeline or a multi-get.
    keys: int

    @staticmethod
    def draw(chance: random.Random) -> Sizes:
        ranges = ((30, 400), (500_000, 1_000_000), (1500, 6000), (180, 250), (50, 150))
        return Sizes(*(chance.randint(*bounds) for bounds in ranges))

    def __str__(self) -> str:
        return (
            f"values of {self.value_bytes} and {self.large_bytes:,} bytes, appends of {self.append_bytes:,},"
            f" long keys of {self.long_key_bytes}, {self.keys} keys in a pipeline"
        )


@dataclasses.dataclass(frozen=True)
class Load:
    """What each connection does in a round, with keys that are new."""

    name: str
    # The number of its keys, and the value that they have beforehand.
    keys: int
    stored: bytes | None
    # Each exchange is awaited before the next.
    script: Callable[[Sequence[Item]], list[Exchange]]
    # What its cost is divided by.
    operations: int
    is_pipeline: bool = False
    is_binary: bool = False
    connections: int = CONNECTIONS
    key_bytes: int = KEY_BYTES
    # A pool's client sends it to every server.
    is_flush: bool = False


def _joined(exchanges: Iterable[Exchange], end: Exchange = TEXT_END) -> list[Exchange]:
    parts = [*exchanges, end]
    return [Exchange(b"".join(part.request for part in parts), b"".join(part.reply for part in parts))]


def _single(name: str, verb: Verb, count: int, repeats: int = 1) -> Load:
    return Load(name, count, verb.stored, lambda items: [*map(verb.exchange, items)] * repeats, count * repeats)


def _pipeline(name: str, count: int, *verbs: Verb, end: Exchange = TEXT_END) -> Load:
    """Each key gets all of the verbs in a row."""

    def script(items: Sequence[Item]) -> list[Exchange]:
        return _joined((verb.exchange(item) for item in items for verb in verbs), end)

    return Load(name, count, verbs[0].stored, script, count * len(verbs), is_pipeline=True)


def _multi_get(name: str, command: bytes, count: int, value: bytes | None) -> Load:
    def script(items: Sequence[Item]) -> list[Exchange]:
        hits = b"".join(hit(value).replace(b"<key>", item.key) for item in items) if value else b""
        return [Exchange(b"%s %s\r\n" % (command, b" ".join(item.key for item in items)), hits + b"END\r\n")]

    return Load(name, count, value, script, count, is_pipeline=True)


def _of_verbs(protocol: str, verbs: list[Verb], sizes: Sizes, single_requests: int) -> Iterator[Load]:
    is_binary = protocol == "binary"
    for verb in verbs:
        name = f"{protocol}/{verb.name}"
        loads = [] if verb.is_quiet else [_single(name, verb, single_requests)]
        loads.append(_pipeline(f"{name}/pipelined", sizes.keys, verb, end=BINARY_END if is_binary else TEXT_END))
        yield from (dataclasses.replace(load, is_binary=is_binary) for load in loads)


def _increments(count: int, items: Sequence[Item]) -> list[Exchange]:
    request = b"incr %s 1\r\n" % items[0].key
    return _joined(Exchange(request, b"%d\r\n" % (int(COUNT) + done + 1)) for done in range(count))


def _of_repeated_keys(verbs: dict[str, Verb], sizes: Sizes, chance: random.Random) -> Iterator[Load]:
    count = sizes.keys
    yield Load("one-key/incr/pipelined", 1, COUNT, functools.partial(_increments, count), count, is_pipeline=True)
    yield _pipeline("pairs/set-get/pipelined", count // 2, verbs["set"], verbs["get"])
    add = line_verb("add", None, storage(b"add", COUNT), STORED)
    yield _pipeline("pairs/add-incr/pipelined", count // 2, add, verbs["incr"])
    # Threads that share a connection send nine gets to one set, with Zipf 1.0.
    ranks = chance.choices(range(count), [1 / (rank + 1) for rank in range(count)], k=count)
    mix = [(verbs["set" if chance.random() < 0.1 else "get"], rank) for rank in ranks]

    def shared(items: Sequence[Item]) -> list[Exchange]:
        return _joined(verb.exchange(items[rank]) for verb, rank in mix)

    yield Load("zipf/pipelined", count, verbs["get"].stored, shared, count, is_pipeline=True)


def _of_large_values(sizes: Sizes, chance: random.Random, grown_bytes: int) -> Iterator[Load]:
    piece = chance.randbytes(sizes.append_bytes)
    for command in ("append", "prepend"):
        verb = line_verb(command, piece, storage(command.encode(), piece), STORED)
        yield dataclasses.replace(_single(f"growing/{command}", verb, 1, grown_bytes // len(piece)), connections=1)
    for verb in verb_table.text_verbs(chance.randbytes(sizes.large_bytes)):
        if verb.name in ("get", "gat", "touch", "set", "append"):
            yield dataclasses.replace(_single(f"large/{verb.name}", verb, 1, 3), connections=3)


def _flushes(name: str, keys: int, value: bytes, count: int) -> Load:
    return Load(name, keys, value, lambda _: [FLUSH] * count, count, connections=1, is_flush=True)


def loads(sizes: Sizes, chance: random.Random, *, is_tiny: bool = False) -> list[Load]:
    value = chance.randbytes(sizes.value_bytes)
    text, single_requests = verb_table.text_verbs(value), 1 if is_tiny else SINGLE_REQUESTS
    long_keys = _multi_get("multi/get-long-keys", b"get", sizes.keys, value)
    return [
        *_of_verbs("text", text, sizes, single_requests),
        *_of_verbs("meta", verb_table.meta_verbs(value), sizes, single_requests),
        *_of_verbs("binary", verb_table.binary_verbs(value), sizes, single_requests),
        _multi_get("multi/get", b"get", sizes.keys, value),
        _multi_get("multi/get-miss", b"get", sizes.keys, None),
        _multi_get("multi/gat", b"gat %d" % TTL, sizes.keys, value),
        dataclasses.replace(long_keys, key_bytes=sizes.long_key_bytes),
        *_of_repeated_keys({verb.name: verb for verb in text}, sizes, chance),
        *_of_large_values(sizes, chance, 3 * sizes.append_bytes if is_tiny else GROWN_BYTES),
        _flushes("flush/repeated", 0, value, FLUSHES),
        _flushes("flush/many-items", sizes.keys if is_tiny else FLUSHED_KEYS, value, FLUSHES),
        _flushes("flush/after-writes", sizes.keys, value, 1),
    ]
