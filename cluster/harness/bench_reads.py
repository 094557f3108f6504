"""The cases of `cluster/bench` for reads during a failover, reads in zones, and a gateway at rest."""

from __future__ import annotations

import contextlib
import time

from . import impatient_readers
from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge, HengeByGateway, resident_bytes, run_seconds
from .bench_trial import trial
from .clients import Pymemcache
from .gateways import Gateway
from .nodes import ClusterError

ZONE_KEYS = [f"chunk:{number}" for number in range(600)]
ZONE_VALUE = b"x" * 16_000
CROSSED = "henge_cross_zone_sent_bytes_total"
REST_SECONDS = 20.0


def _reads_in_one_failure(bench: Bench, is_kill: bool, hits_leader: bool) -> impatient_readers.Reads:
    """Uses a new cluster: a node that fails repeatedly is quarantined, and that would be a second failure."""
    with trial(bench) as ours:
        cluster = ours.cluster
        leader = cluster.status("n1")["leader"]
        victim = next(name for name in cluster.clients() if (name == leader) == hits_leader)
        others = [address for name, address in cluster.clients().items() if name != victim]
        with impatient_readers.reading(others) as reads:
            (cluster.kill if is_kill else cluster.pause)(victim)
            reads.wait_for(700)
        return reads


def failover_reads(bench: Bench) -> list[Figure]:
    figures, misses = [], 0
    for is_kill, hits_leader in ((True, False), (True, True), (False, False), (False, True)):
        rounds = [_reads_in_one_failure(bench, is_kill, hits_leader) for _ in range(1 if bench.smoke else bench.rounds)]
        misses += sum(reads.misses for reads in rounds)
        slowest = max(max(reads.seconds) for reads in rounds)
        what = f"{'the leader' if hits_leader else 'a follower'} is {'killed' if is_kill else 'paused'}"
        figures.append(Figure(f"slowest read when {what}, ms", slowest * 1000, at_most=100))
    return [*figures, Figure("misses", misses, at_most=0)]


def zone_reads(bench: Bench) -> list[Figure]:
    cluster = Henge(bench.henge, bench.numbers, count=6, replicas=2, memory=bench.memory, pin=False)
    for index, node in enumerate(cluster.nodes):
        node.arguments = ("--zone", "abc"[index % 3], "--reads", "nearest")

    def crossing_percent(address: tuple[str, int], gateway: Gateway) -> float:
        def crossed() -> float:
            return gateway.metrics()[CROSSED] + sum(cluster.metrics(name)[CROSSED] for name in cluster.clients())

        rounds = 1 if bench.smoke else 50
        with contextlib.closing(Pymemcache(address)) as client:
            for key in ZONE_KEYS:
                client.set(key, ZONE_VALUE)
            before = crossed()
            if any(client.get(key) != ZONE_VALUE for key in ZONE_KEYS * rounds):
                raise ClusterError("a read missed or returned a wrong value")
        return 100 * (crossed() - before) / (rounds * len(ZONE_KEYS) * len(ZONE_VALUE))

    with cluster, Gateway(cluster, arguments=("--zone", "a")) as gateway:
        return [
            Figure(f"bytes between zones, through {what}, %", crossing_percent(address, gateway), 2, at_most=2)
            for what, address in (("a node", cluster.nodes[0].client), ("a gateway", gateway.client))
        ]


def _cpu_percent(pid: int, seconds: float) -> float:
    before = run_seconds(pid)
    time.sleep(seconds)
    return 100 * (run_seconds(pid) - before) / seconds


def gateway_at_rest(bench: Bench) -> list[Figure]:
    with HengeByGateway(bench.henge, bench.numbers, replicas=1) as ours:
        with contextlib.closing(Pymemcache(ours.gateway.client)) as client:
            client.set_many(dict.fromkeys(ZONE_KEYS, b"x"))
            seconds = 0.2 if bench.smoke else REST_SECONDS
            time.sleep(seconds / 2)
            connected = _cpu_percent(ours.gateway.pid, seconds)
        alone = _cpu_percent(ours.gateway.pid, seconds)
        return [
            Figure("resident memory, MB", resident_bytes(ours.gateway.pid) / 1e6, 1, at_most=25),
            Figure("CPU time with an idle client, % of a core", connected, 3, at_most=0.1),
            Figure("CPU time without clients, % of a core", alone, 3, at_most=0.1),
        ]
