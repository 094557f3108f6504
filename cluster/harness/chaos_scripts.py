"""The clients of a chaos run that use conditional writes, counters, `noreply` and pipelines.

Each runs a short script on a new key, has the key's history checked, and starts again. A write with an unknown outcome
therefore weakens the checks of one key only.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import enum
import itertools
import math
import random
from collections.abc import Awaitable, Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from threading import Event

from . import chaos_pipelines
from .chaos_history import Outcome
from .chaos_history_checker import HistoryChecker
from .chaos_key import Key, Pool
from .chaos_load import TURNOVER_SECONDS
from .checker import AFTERMATH_SECONDS
from .full_cache import Addresses

# The longest pause between two steps of a script.
STEP_SECONDS = 0.5
# A 64-bit counter has 19 digits for its increments.
COUNTER_STEPS = 8


class Clients(enum.Enum):
    CONDITIONAL = "conditional"
    COUNTERS = "counters"
    NOREPLY = "noreply"
    PIPELINES = "pipelines"


async def _pause(key: Key, longest: float = STEP_SECONDS) -> None:
    await asyncio.sleep(key.chance.uniform(0, longest))


async def _race(key: Key, *commands: str) -> None:
    async with asyncio.TaskGroup() as group:
        for command in commands:
            group.create_task(key.ask(command))


async def _contend(key: Key) -> None:
    """Conditional writes race with each other and with sets and deletes."""
    await _race(key, "add", "add")
    for _ in range(6):
        await key.ask("gets")
        await _pause(key)
        if key.chance.random() < 0.4:
            await _race(key, "cas", "cas")
        else:
            await _race(key, *key.chance.choices(("set", "add", "replace", "append", "cas", "delete"), k=2))
        await _pause(key)
    await key.ask("gets")


async def _update_old_item(key: Key) -> None:
    """The item may have been evicted before the write. It must stay away when an absent node returns."""
    await key.ask("set")
    await _pause(key, 2 * TURNOVER_SECONDS)
    await key.ask(key.chance.choice(("replace", "append", "add")))
    for _ in range(3):
        await _pause(key, 10)
        await key.ask("gets")


async def _count(key: Key) -> None:
    if await key.ask("set") is Outcome.DONE:
        for _ in range(COUNTER_STEPS):
            await _race(key, "incr", "incr")
            await _pause(key)
            await key.ask("gets")


async def _count_without_replies(key: Key) -> None:
    if await key.ask("set") is Outcome.DONE:
        for _ in range(COUNTER_STEPS):
            await key.ask("gets")
            await key.send_and_close("incr")
            await _pause(key)
        # Unlike a read, this tells for certain whether the counter is there.
        await key.ask("incr")


async def _overtake_write_without_reply(key: Key) -> None:
    """A write that is still waiting in a node must not land on the newer state."""
    await key.ask("set")
    await key.send_and_close(key.chance.choice(("set", "add", "replace", "append")))
    await asyncio.sleep(AFTERMATH_SECONDS)
    await key.ask(key.chance.choice(("set", "delete")))
    for _ in range(3):
        await _pause(key, 2)
        await key.ask("gets")


@dataclasses.dataclass(frozen=True)
class _Script:
    clients: Clients
    run: Callable[[Key], Awaitable[None]]
    is_counter: bool
    # How many run at once. Together they send about 500 requests a second.
    copies: int


_SCRIPTS = (
    _Script(Clients.CONDITIONAL, _contend, is_counter=False, copies=16),
    _Script(Clients.CONDITIONAL, _update_old_item, is_counter=False, copies=1000),
    _Script(Clients.COUNTERS, _count, is_counter=True, copies=12),
    _Script(Clients.NOREPLY, _count_without_replies, is_counter=True, copies=12),
    _Script(Clients.NOREPLY, _overtake_write_without_reply, is_counter=False, copies=24),
)
# The pause between the starts of two copies, which keeps the number of connections low.
_START_SECONDS = 0.05


@contextlib.contextmanager
def scripted_load(
    checker: HistoryChecker,
    clients: Collection[Clients],
    addresses: Addresses,
    now: Callable[[], float],
    seed: int,
    pace: float = 1.0,
) -> Iterator[None]:
    """Runs the scripts of `clients` in a thread. The end of the block checks the unfinished histories too.

    `pace` multiplies the number of copies.
    """
    pool, numbers, stopping = Pool(addresses, now), itertools.count(), Event()

    async def repeat(script: _Script, copy: int) -> None:
        chance = random.Random(f"{seed} script {_SCRIPTS.index(script)} {copy}")
        check = checker.check_counter if script.is_counter else checker.check_item
        await asyncio.sleep(copy * _START_SECONDS)
        while not stopping.is_set():
            key = Key(f"history:{next(numbers)}", pool, chance, now)
            try:
                await script.run(key)
            finally:
                check(key.name, key.history)
            await _pause(key)

    async def send_pipelines(copy: int) -> None:
        client = chaos_pipelines.PipeliningClient(checker, pool, random.Random(f"{seed} pipelines {copy}"), now)
        while not stopping.is_set():
            await client.run(f"pipeline:{next(numbers)}")

    def copies(count: int) -> range:
        return range(math.ceil(count * pace))

    async def run() -> None:
        async with asyncio.TaskGroup() as group:
            scripts = [script for script in _SCRIPTS if script.clients in clients]
            tasks = [group.create_task(repeat(script, copy)) for script in scripts for copy in copies(script.copies)]
            if Clients.PIPELINES in clients:
                tasks += [group.create_task(send_pipelines(copy)) for copy in copies(chaos_pipelines.COPIES)]
            while not stopping.is_set():
                await asyncio.sleep(0.1)
            for task in tasks:
                task.cancel()

    with contextlib.closing(pool), ThreadPoolExecutor(1) as thread:
        running = thread.submit(asyncio.run, run())
        try:
            yield
        finally:
            stopping.set()
        running.result()
