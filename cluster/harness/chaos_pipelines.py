"""The clients of a chaos run that send deep pipelines, with many writes and reads of the same few keys.

Before each pipeline, its connection and another one read the keys repeatedly, so that gateways with local reads hold
them. The other connection reads them again as soon as the pipeline is answered.
"""

from __future__ import annotations

import asyncio
import dataclasses
import random
import re
from collections.abc import Callable, Sequence

from .chaos_history import READS, Operation, Outcome
from .chaos_history_checker import HistoryChecker
from .chaos_key import Connection, Pool, parse_reply
from .chaos_pipeline_rules import COUNTER_STEP, has_missed_item
from .clients import ANSWER_SECONDS

# Together they send about 1,000 requests a second.
COPIES = 12
PIPELINES_PER_KEY = 5
DEPTH = (10, 120)
# Up to longer than the second for which a written key is not granted again.
PAUSE_SECONDS = 2.0
# The first read asks for a grant and a lease, which the next ones can use.
HOLDING_READS, HOLDING_PAUSE_SECONDS = 3, 0.005
# `extend` is an `incr` or an `append`.
_WEIGHTS = {"extend": 8, "get": 5, "gets": 1, "set": 2, "add": 2, "delete": 1}
_REPLY = re.compile(rb"(VALUE [^\r]*\r\n[^\r]*\r\nEND|(?!VALUE )[^\r]*)\r\n")


@dataclasses.dataclass
class _Key:
    name: str
    is_counter: bool
    history: list[Operation] = dataclasses.field(default_factory=list)

    def request(self, command: str, number: int) -> str:
        if command in (*READS, "delete"):
            return f"{command} {self.name}"
        if command == "incr":
            return f"incr {self.name} 1"
        data = f".{number}" if command == "append" else str(number * COUNTER_STEP if self.is_counter else number)
        return f"{command} {self.name} 0 0 {len(data)}\r\n{data}"


_Pipeline = Sequence[tuple[_Key, str]]


class PipeliningClient:
    def __init__(self, checker: HistoryChecker, pool: Pool, chance: random.Random, now: Callable[[], float]):
        self._checker, self._pool, self._chance, self._now = checker, pool, chance, now
        self._number = 0

    async def run(self, prefix: str) -> None:
        """Uses new keys until a write has no answer or an item is evicted. Has them checked, also if cancelled."""
        keys = [_Key(f"{prefix}:{index}", is_counter=index % 2 == 0) for index in range(self._chance.randint(1, 4))]
        self._number = 0
        try:
            for _ in range(PIPELINES_PER_KEY):
                await asyncio.sleep(self._chance.uniform(0, PAUSE_SECONDS))
                if not await self._round(keys):
                    break
            # This shows what the writes without an answer have done.
            await asyncio.sleep(self._chance.uniform(0, PAUSE_SECONDS))
            connection = await self._pool.take(self._chance)
            await self._read(connection, keys)
            self._release(connection)
        finally:
            for key in keys:
                self._checker.check_pipelined(key.name, key.history, is_counter=key.is_counter)

    async def _round(self, keys: list[_Key]) -> bool:
        """Returns whether the keys can be written again."""
        connections: list[Connection] = []
        try:
            for _ in range(2):
                connections.append(await self._pool.take(self._chance))
            own, other = connections
            for _ in range(HOLDING_READS):
                await asyncio.sleep(HOLDING_PAUSE_SECONDS)
                if not (await self._read(other, keys) and await self._read(own, keys)):
                    return False
            for key in keys:
                # Only a key that is still missing has a reason.
                if has_missed_item(key.history) and await asyncio.to_thread(self._checker.was_evicted, key.name):
                    return False
            return await self._exchange(own, self._draw(keys)) and await self._read(other, keys)
        finally:
            for connection in connections:
                self._release(connection)

    def _release(self, connection: Connection) -> None:
        if connection.socket.fileno() < 0:
            # The node may have ended.
            self._pool.close(connection.node)
        else:
            self._pool.give_back(connection)

    def _draw(self, keys: list[_Key]) -> _Pipeline:
        """Each pipeline has its own mix, so that some have long runs of one command."""
        weights = [weight * self._chance.random() ** 2 for weight in _WEIGHTS.values()]
        pipeline = []
        for command in self._chance.choices(list(_WEIGHTS), weights, k=self._chance.randint(*DEPTH)):
            key = self._chance.choice(keys)
            pipeline.append((key, ("incr" if key.is_counter else "append") if command == "extend" else command))
        return pipeline

    async def _read(self, connection: Connection, keys: list[_Key]) -> bool:
        return await self._exchange(connection, [(key, "get") for key in keys])

    async def _exchange(self, connection: Connection, pipeline: _Pipeline) -> bool:
        """Returns whether every request was answered without an error. Closes the connection if a reply is missing."""
        numbers = range(self._number, self._number + len(pipeline))
        self._number = numbers.stop
        requests = [key.request(command, number) for (key, command), number in zip(pipeline, numbers, strict=True)]
        began, replies, rest = self._now(), list[str](), b""
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                await connection.send("\r\n".join(requests))
                while len(replies) < len(pipeline):
                    rest += await connection.receive_some()
                    while reply := _REPLY.match(rest):
                        replies.append(reply[1].decode(errors="backslashreplace"))
                        rest = rest[reply.end() :]
        except OSError:
            pass
        finally:
            if len(replies) < len(pipeline):
                connection.socket.close()
                replies += [""] * (len(pipeline) - len(replies))
            ended, is_answered = self._now(), True
            for (key, command), number, text in zip(pipeline, numbers, replies, strict=True):
                outcome, value = parse_reply(command, text)
                key.history.append(Operation(command, began, ended, outcome, number, value, connection.node))
                is_answered &= outcome is not Outcome.UNKNOWN
        return is_answered
