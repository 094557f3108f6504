"""The cases of `cluster/bench` for many nodes, gateways and connections. Each compares a large size with a small."""

from __future__ import annotations

import contextlib
import dataclasses
import pathlib
import statistics
import time
from collections.abc import Iterable

from . import bench_restarts
from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge, run_seconds
from .bench_trial import MEMBERS, PATIENCE_SECONDS, REPLICAS, Trial, trial
from .gateways import Gateway, add_key
from .nodes import HOST, Cluster, ClusterError

NODES, SMOKE_NODES = (12, 48), (3, 5)
GATEWAYS, SMOKE_GATEWAYS = 100, 3
CONNECTIONS, SMOKE_CONNECTIONS = (1_000, 19_000), (10, 190)
SEEDS = 3
# A cluster that needs longer for a change counts as one that does not settle.
SETTLE_SECONDS = 90.0


def _cluster(bench: Bench, count: int) -> Cluster:
    """It has not started."""
    return Henge(
        bench.henge,
        bench.numbers,
        count=count,
        replicas=REPLICAS,
        workers=bench.workers,
        memory=bench.memory,
        sealed=bench.encrypted,
        pin=False,
    )


def _cpu_seconds(process_ids: Iterable[int]) -> float:
    return sum(map(run_seconds, process_ids))


@dataclasses.dataclass
class Formation:
    """None stands for a change that did not settle."""

    seconds: float | None = None
    cpu_seconds: float | None = None
    join_entries: float | None = None
    fences: int = 0


def _settles(cluster: Cluster, names: list[str]) -> bool:
    """Whether these nodes form a settled cluster in time. Raises if one of them has ended."""
    deadline = time.monotonic() + SETTLE_SECONDS
    try:
        cluster.wait_ready(names, SETTLE_SECONDS)
        cluster.wait_settled(names, deadline - time.monotonic())
    except ClusterError:
        if ended := [name for name in names if not cluster.node(name).running]:
            raise ClusterError(f"{ended[0]} has ended\n{cluster.log_tail(ended[0])}") from None
        return False
    return True


def _form(bench: Bench, count: int) -> Formation:
    result = Formation()
    with contextlib.closing(_cluster(bench, count + 1)) as cluster:
        for node in cluster.nodes:
            node.seeds = ",".join(seed.cluster_address for seed in cluster.nodes[:SEEDS])
        *founders, joiner = (node.name for node in cluster.nodes)
        began = time.monotonic()
        for name in founders:
            cluster.start(name)
        if _settles(cluster, founders):
            result.seconds, result.cpu_seconds = time.monotonic() - began, _cpu_seconds(cluster.process_ids().values())
            index = cluster.metrics("n1")["henge_log_index"]
            cluster.start(joiner)
            if _settles(cluster, [*founders, joiner]):
                result.join_entries = cluster.metrics("n1")["henge_log_index"] - index
        # From the logs, because an overloaded node may not answer on its admin port.
        logs = (cluster.node(name).log.read_text(errors="replace") for name in cluster.clients())
        result.fences = sum(log.count("this node was fenced") for log in logs)
    return result


def many_nodes(bench: Bench) -> list[Figure]:
    few, many = SMOKE_NODES if bench.smoke else NODES
    small, large = _form(bench, few), _form(bench, many)
    growth = large.cpu_seconds / small.cpu_seconds if large.cpu_seconds and small.cpu_seconds else None
    return [
        Figure(f"{few} nodes: time to form, s", small.seconds, 1),
        Figure("  CPU time to form, s", small.cpu_seconds, 1),
        Figure("  log entries for a join", small.join_entries),
        Figure("  live nodes fenced", small.fences, at_most=0),
        Figure(f"{many} nodes: time to form, s", large.seconds, 1, at_most=20),
        Figure(f"  CPU time to form, as a ratio to {few} nodes", growth, 1, at_most=6),
        Figure("  log entries for a join", large.join_entries, at_most=400),
        Figure("  live nodes fenced", large.fences, at_most=0),
    ]


def _loopback_bytes() -> int:
    """Sent by all processes of this network namespace, with headers."""
    rows = (line.partition(":") for line in pathlib.Path("/proc/net/dev").read_text().splitlines())
    return next(int(counts.split()[0]) for name, _, counts in rows if name.strip() == "lo")


def _restart_cost(bench: Bench, ours: Trial, gateways: list[Gateway]) -> tuple[float, float]:
    """The gateways' CPU seconds and all bytes on loopback during a node's hot restart; medians of the rounds."""
    process_ids = [gateway.pid for gateway in gateways]
    seconds, sent = [], []
    for _ in range(bench.rounds):
        ours.settle()
        seconds_before, sent_before = _cpu_seconds(process_ids), _loopback_bytes()
        bench_restarts.restart(ours)
        seconds.append(_cpu_seconds(process_ids) - seconds_before)
        sent.append(_loopback_bytes() - sent_before)
    return statistics.median(seconds), statistics.median(sent)


def many_gateways(bench: Bench) -> list[Figure]:
    count = SMOKE_GATEWAYS if bench.smoke else GATEWAYS
    with contextlib.closing(_cluster(bench, MEMBERS)) as cluster, contextlib.ExitStack() as stack:
        arguments = ["--workers", "1"]
        if bench.encrypted:
            keys = cluster.directory / "gateways"
            arguments += ["--gateway-key-file", str(add_key(bench.henge, keys, "web"))]
            for node in cluster.nodes:
                node.arguments = ("--gateways-file", str(keys))
        cluster.start_first(MEMBERS, PATIENCE_SECONDS)
        ours = Trial(bench, cluster)
        _, sent_by_nodes = _restart_cost(bench, ours, [])
        gateways = []
        for number in range(1, count + 1):
            places = [(HOST, port) for port in bench.numbers.take(2)]
            gateways.append(stack.enter_context(Gateway(cluster, f"g{number}", arguments=arguments, places=places)))
        seconds, sent = _restart_cost(bench, ours, gateways)
    return [
        Figure(f"each of {count} gateways: CPU time, ms", seconds / count * 1e3, 1, at_most=10),
        Figure("  traffic, KB", (sent - sent_by_nodes) / count / 1e3, at_most=50),
    ]


def many_connections(bench: Bench) -> list[Figure]:
    few, many = SMOKE_CONNECTIONS if bench.smoke else CONNECTIONS
    pauses, closed = [], 0
    bench_restarts.allow_connections(many)
    with trial(bench, arguments=("--max-connections", str(many + 100))) as ours:
        for count in (few, many):
            with bench_restarts.idle_connections(ours, count) as count_closed:
                pauses.append(statistics.median(bench_restarts.observe_restart(ours)[0] for _ in range(bench.rounds)))
                closed += count_closed()
    return [
        Figure(f"longest pause with {few:,} connections, ms", pauses[0]),
        Figure(f"  with {many:,}, ms", pauses[1]),
        Figure("  ratio", pauses[1] / pauses[0], 1, at_most=2),
        Figure("connections closed", closed, at_most=0),
    ]
