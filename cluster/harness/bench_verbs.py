"""The cases of `cluster/bench` for every verb: its CPU time beside memcached's, and the round trips of pipelines."""

from __future__ import annotations

import contextlib
import dataclasses
import fnmatch
import random
import statistics
import time
from collections.abc import Callable, Iterator
from typing import Any

from . import page_systems, verb_loads
from .bench_cases import VERBS, Skipped
from .bench_context import Bench, spread
from .bench_servers import Henge, Memcached, Pinning, Pool, Server, pinned, run_seconds
from .gateways import Gateway, add_key
from .nodes import HOST, ClusterError
from .verb_client import VerbClient
from .verb_loads import Load, Sizes

SMOKE_KEYS, SMOKE_CONNECTIONS = 4, 1
# Each of Henge's systems, with its baseline.
BASELINES = {"node": "memcached", "nodes": "pool", "gateway": "pool"}
# Servers have finished the work that follows their replies when they are this idle for a step.
IDLE_SHARE, IDLE_STEP_SECONDS, IDLE_STEPS_MAX = 0.1, 0.004, 100
# Long enough to hide the CPU time of a pipeline, and shorter than the wait after which a read goes to a replica.
ROUND_TRIP_MS = 15.0
TRIPS_GOAL = 2
WORST_SHOWN = 5


@dataclasses.dataclass(frozen=True)
class _System:
    client: VerbClient
    pids: list[int]

    def cpu_seconds(self) -> float:
        return sum(map(run_seconds, self.pids))

    def cpu_seconds_when_idle(self) -> float:
        used = self.cpu_seconds()
        for _ in range(IDLE_STEPS_MAX):
            time.sleep(IDLE_STEP_SECONDS)
            before, used = used, self.cpu_seconds()
            if used - before < IDLE_SHARE * IDLE_STEP_SECONDS:
                break
        return used


def _begin(bench: Bench, case: str) -> tuple[Sizes, list[Load]]:
    """Announces the case, and returns the loads that --verb has chosen."""
    bench.refuse_before()
    chance = random.Random(bench.seed)
    sizes = Sizes.draw(chance)
    if bench.smoke:
        sizes = dataclasses.replace(sizes, keys=SMOKE_KEYS, large_bytes=sizes.large_bytes // 10)
    loads = verb_loads.loads(sizes, chance, is_tiny=bench.smoke)
    if bench.smoke:
        loads = [dataclasses.replace(load, connections=SMOKE_CONNECTIONS) for load in loads]
    for pattern in bench.verbs:
        if not fnmatch.filter((load.name for load in loads), pattern):
            raise ValueError(f"--verb {pattern!r} matches no load; the names are like text/get and meta/set/pipelined")
    bench.say(f"\n{case}: {VERBS[case]}\n--seed {bench.seed}: {sizes}")
    return sizes, [load for load in loads if any(fnmatch.fnmatch(load.name, each) for each in bench.verbs or ["*"])]


@contextlib.contextmanager
def _named(load: Load, system: str) -> Iterator[None]:
    try:
        yield
    except ClusterError as problem:
        raise ClusterError(f"{load.name} at {system}: {problem}") from None


@contextlib.contextmanager
def _systems(bench: Bench) -> Iterator[dict[str, _System]]:
    """The three nodes are encrypted, and the gateway's key has the default rights."""
    with contextlib.ExitStack() as stack:

        def system(server: Server) -> _System:
            addresses = [(HOST, int(address.rpartition(":")[2])) for address in server.addresses]
            client = VerbClient(addresses, is_pool=isinstance(server, Pool))
            return _System(stack.enter_context(contextlib.closing(client)), server.pids)

        memcached, pool = stack.enter_context(Memcached(bench.numbers)), stack.enter_context(Pool(bench.numbers))
        single = stack.enter_context(Henge(bench.henge, bench.numbers))
        cluster = Henge(bench.henge, bench.numbers, count=3, replicas=1, sealed=True)
        key = add_key(bench.henge, cluster.directory / "gateways", "bench")
        for node in cluster.nodes:
            node.arguments = ("--gateways-file", str(cluster.directory / "gateways"))
        stack.enter_context(cluster)
        gateway = Gateway(
            cluster,
            arguments=("--gateway-key-file", str(key), "--workers", "1"),
            places=[(HOST, number) for number in bench.numbers.take(2)],
            launcher=pinned(Pinning.choose().server, []),
        )
        stack.enter_context(gateway)
        client = stack.enter_context(contextlib.closing(VerbClient([gateway.client])))
        yield {
            "memcached": system(memcached),
            "node": system(single),
            "pool": system(pool),
            "nodes": system(cluster),
            "gateway": _System(client, [gateway.pid, *cluster.pids]),
        }


def _microseconds(bench: Bench, system: _System, load: Load) -> float:
    sample = system.cpu_seconds if bench.smoke else system.cpu_seconds_when_idle
    play = system.client.prepare(load)
    before = sample()
    play()
    return 1e6 * (sample() - before) / (load.operations * load.connections)


def _cost(bench: Bench, systems: dict[str, _System], load: Load) -> dict[str, Any]:
    costs: dict[str, list[float]] = {name: [] for name in systems}
    if not bench.smoke:
        # The servers then reuse their memory. Its first use can cost more than a whole round.
        for name in ("memcached", "node", "pool", "nodes"):
            systems[name].client.flush()
    for number in range(bench.rounds):
        for name in reversed(systems) if number % 2 else systems:
            with _named(load, name):
                costs[name].append(_microseconds(bench, systems[name], load))
    ratios = {
        name: spread([ours / max(theirs, 1e-3) for ours, theirs in zip(costs[name], costs[baseline], strict=True)])
        for name, baseline in BASELINES.items()
    }
    return {"load": load.name, "us": {name: statistics.median(own) for name, own in costs.items()}, "ratio": ratios}


def _cost_row(result: dict[str, Any]) -> str:
    cells = (
        f"{result['us'][name]:10.2f} {result['ratio'][name]['median']:6.2f}"
        f" {'({least:.1f}..{greatest:.1f})'.format(**result['ratio'][name]):14}"
        for name in BASELINES
    )
    return f"{result['load']:29}{''.join(cells)}".rstrip()


def cpu_times(bench: Bench) -> dict[str, Any]:
    sizes, loads = _begin(bench, "verb-costs")
    results = []
    with _systems(bench) as systems:
        bench.say(f"{'load':29}" + "".join(f"{f'{name} us':>10} {'ratio':>6} {'':14}" for name in BASELINES).rstrip())
        for load in loads:
            results.append(_cost(bench, systems, load))
            bench.say(_cost_row(results[-1]))
    for name in BASELINES:
        worst = sorted(((result["ratio"][name]["median"], result["load"]) for result in results), reverse=True)
        bench.say(f"worst at {name}: {', '.join(f'{load} {ratio:.1f}' for ratio, load in worst[:WORST_SHOWN])}")
    return {"seed": bench.seed, "sizes": dataclasses.asdict(sizes), "loads": results}


def _seconds(play: Callable[[], None]) -> float:
    began = time.perf_counter()
    play()
    return time.perf_counter() - began


def round_trips(bench: Bench) -> dict[str, Any]:
    """Only the gateway's links have a delay, so a single request takes one round trip."""
    sizes, loads = _begin(bench, "verb-trips")
    pipelines = [dataclasses.replace(load, connections=1) for load in loads if load.is_pipeline]
    if not pipelines:
        raise Skipped("--verb matches no pipeline")
    results = []
    with page_systems.hosts(holds_at_once=False) as hosts:
        (system,) = hosts.systems([page_systems.Choice("gateway", bench.henge)])
        assert system.gateway
        hosts.set_round_trip(ROUND_TRIP_MS, only_of_application=True)
        with contextlib.closing(VerbClient([system.gateway.client])) as client:
            bench.say(page_systems.CLOCK_NOTE)
            bench.say(f"{'load':29} {'requests':>8} {'round trips':>11} {'greatest':>8}")
            for load in pipelines:
                with _named(load, system.name):
                    trips = spread([1000 * _seconds(client.prepare(load)) / ROUND_TRIP_MS for _ in range(bench.rounds)])
                # Other work can only add time.
                missed = f"  more than {TRIPS_GOAL}" if int(trips["least"]) > TRIPS_GOAL else ""
                bench.say(f"{load.name:29} {load.operations:8} {trips['least']:11.1f} {trips['greatest']:8.1f}{missed}")
                results.append({"load": load.name, "requests": load.operations, "trips": trips, "goal": TRIPS_GOAL})
    return {"seed": bench.seed, "sizes": dataclasses.asdict(sizes), "loads": results}


RUN = {"verb-costs": cpu_times, "verb-trips": round_trips}
