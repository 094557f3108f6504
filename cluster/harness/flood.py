"""A flood of large writes: 48 connections, each with four sets of 500 KB in flight, overwrite a few keys."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Iterator

from . import full_cache
from .generator import Generator, GeneratorError, Run
from .ports import text_of

CONNECTIONS, DEPTH, VALUE_BYTES = 48, 4, 500_000
# How long the last writes may take.
PATIENCE_SECONDS = 60.0


@dataclasses.dataclass
class Flooded:
    stored: int = 0
    # Error replies, and generators that lost a connection.
    errors: int = 0
    reasons: list[str] = dataclasses.field(default_factory=list)


@contextlib.contextmanager
def flood(
    generator: Generator, addresses: full_cache.Addresses, memory_bytes: int, *, seconds: float, seed: int
) -> Iterator[Flooded]:
    """Starts the flood; the end of the block waits for it and completes the result.

    It has up to 100 keys, which take at most a quarter of `memory_bytes`. Each node has its own generator, so the
    flood goes on at the other nodes if one is killed.
    """
    arguments = [
        *("--connections", CONNECTIONS // len(addresses), "--depth", DEPTH, "--get-share", 0),
        *("--keys", max(1, min(100, memory_bytes // 4 // VALUE_BYTES)), "--value-size", VALUE_BYTES),
        # Another length keeps these keys apart from those of a full cache.
        *("--key-size", full_cache.KEY_BYTES + 1, "--seconds", seconds, "--tolerate-refusals"),
    ]
    flooded = Flooded()
    with contextlib.ExitStack() as stack:
        runs: dict[str, Run] = {}
        for index, (name, address) in enumerate(addresses.items()):
            runs[name] = generator.start("closed", [text_of(address)], *arguments, "--seed", seed + index)
            stack.callback(runs[name].stop)
        yield flooded
        for name, run in runs.items():
            try:
                report = run.result(seconds + PATIENCE_SECONDS)
            except GeneratorError as problem:
                flooded.errors += 1
                flooded.reasons.append(f"{name}: {str(problem).splitlines()[-1]}")
                continue
            flooded.stored += report["sets"]
            flooded.errors += report["refusals"]
            if report["refusals"]:
                flooded.reasons.append(f"{name}: {report['first_refusal']}")
