"""What all cases of `cluster/bench` share: the options of a run, its servers and the load generator."""

from __future__ import annotations

import dataclasses
import pathlib
import statistics
from contextlib import AbstractContextManager
from typing import Any

from .bench_cases import Side, Skipped
from .bench_servers import SERVERS, Henge, Memcached, Pinning, Ports, Server, pinned
from .generator import Generator, GeneratorError
from .nodes import ClusterError

CONNECTIONS = 50
# The program of the generator ends with this where a server does not speak what was asked for.
UNSPOKEN = 3


@dataclasses.dataclass
class Bench:
    """What all cases share: programs, ports, how long, how often."""

    programs: pathlib.Path
    # Where the programs of an earlier build are, if they are the peer.
    before: pathlib.Path | None
    numbers: Ports
    rounds: int
    seconds: float
    # Everything tiny, to see that it works; the figures mean nothing.
    smoke: bool
    quick: bool
    traces: pathlib.Path | None
    # The nodes of the cases in `bench_cases.OVERLOAD`.
    memory: str
    workers: int
    encrypted: bool
    # The cases in `bench_cases.PAGES`.
    round_trip_ms: float
    # Empty for the default of each case.
    page_systems: list[str]
    page_loads: list[str]
    gateways: int
    nodes: int
    # The cases in `bench_cases.VERBS`. `verbs` has patterns for the names of their loads, or is empty for all.
    seed: int
    verbs: list[str]

    @property
    def henge(self) -> str:
        return str(self.programs / "henge")

    def say(self, text: str) -> None:
        print(text, flush=True)

    def refuse_before(self) -> None:
        if self.before:
            raise Skipped("it has no place for an earlier build; pass that as --programs")

    def start(self, side: Side) -> AbstractContextManager[Server]:
        """The servers of a side; entering starts them."""
        if not side.before:
            return SERVERS[side.servers](self.henge, self.numbers)
        assert self.before is not None, "a side of an earlier build, and no --before"
        return earlier(SERVERS[side.servers](str(self.before / "henge"), self.numbers))

    def peer(self, megabytes: int = 1024) -> AbstractContextManager[Server]:
        """One server with that much memory to compare a node with: memcached, or a node of the earlier build."""
        if self.before is None:
            return Memcached(self.numbers, megabytes=megabytes)
        return earlier(Henge(str(self.before / "henge"), self.numbers, memory=f"{megabytes}M"))

    @property
    def peer_name(self) -> str:
        return "henge before" if self.before else Memcached.name

    def generate(
        self, server: Server, mode: str, *arguments: object, wire: str = "text", watch: bool = True
    ) -> dict[str, Any]:
        """Runs the generator against a server; what it says. Raises where a reply was wrong."""
        options: list[object] = ["--wire", wire]
        if server.login:
            options += ["--login", server.login]
        for pid in server.pids if watch else []:
            options += ["--pid", pid]
        generator = Generator(self.programs, launcher=pinned(Pinning.choose().generator, []))
        try:
            return generator.start(mode, server.addresses, *options, *arguments).result()
        except GeneratorError as problem:
            if problem.code == UNSPOKEN:
                raise Skipped(f"{server.name} does not speak {wire}") from None
            raise ClusterError(f"against {server.name}: {problem}") from None

    def scaled(self, count: int, least: int = 500) -> int:
        """A count of keys or requests, tiny in a smoke run."""
        return max(least, count // 100) if self.smoke else count


def earlier(server: Any) -> AbstractContextManager[Server]:
    server.name += " before"
    renamed: AbstractContextManager[Server] = server
    return renamed


def spread(values: list[float]) -> dict[str, float]:
    return {"median": statistics.median(values), "least": min(values), "greatest": max(values)}
