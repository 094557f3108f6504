"""Henge as the target of a chaos run: an encrypted cluster with one replica."""

from __future__ import annotations

import contextlib
import pathlib
import shutil
from collections.abc import Iterator

from . import chaos_aside, disk
from .chaos_record import DiskUse, GatewayUse
from .chaos_series import FIRST_MEMBERS, NODES
from .chaos_target import LINK
from .cluster_watch import EMPTIED, FENCED, ClusterWatch
from .full_cache import Addresses
from .gateways import Gateway, add_key
from .memory_watch import MIB, MemoryWatch
from .network import NetworkCluster
from .nodes import ClusterError, size_bytes

REPLICAS = 1
# How long a stop, a drain or a recovery may take before the run ends with an error.
PATIENCE_SECONDS = 300.0
GATEWAY_PORTS = (11_311, 11_313)
# Less than the values that are read repeatedly, so that entries are evicted.
NEAR_BYTES = 16 * MIB
SAVED = "henge_gateway_saved_bytes_total"
DISK_PER_MEMORY = 4
DISK_COUNTERS = (disk.HITS, disk.WRITTEN, disk.CLEANED, disk.UNREADABLE)


class HengeTarget:
    def __init__(self, cluster: NetworkCluster, watch: ClusterWatch, gateways: dict[str, Gateway], disk_bytes: int):
        """`gateways` is empty, or has one on each node's machine, by the node's name. Clients then use only those."""
        self._cluster, self._watch, self._gateways = cluster, watch, gateways
        self._members = set(FIRST_MEMBERS)
        self._gateway_memory = MemoryWatch(lambda: {name: gateway.pid for name, gateway in gateways.items()})
        self.title = f"Henge, encrypted, {REPLICAS} replica, {cluster.memory} a node"
        self._disk_bytes = disk_bytes
        self.title += f" and a disk of {disk_bytes // MIB}M" if disk_bytes else ""
        self.title += ", through gateways" if gateways else ""
        self.network = cluster.network
        self.memory_bytes = size_bytes(cluster.memory)
        self.capacity_bytes = len(FIRST_MEMBERS) * (self.memory_bytes + disk_bytes) // (REPLICAS + 1)

    def clients(self, *names: str) -> Addresses:
        if self._gateways:
            return {name: self._gateways[name].client for name in names or sorted(self._members)}
        return self._cluster.clients(*(names or self._members))

    def process_ids(self) -> dict[str, int]:
        return self._cluster.process_ids()

    def start(self, name: str) -> None:
        self._cluster.start(name)

    def stop(self, name: str) -> None:
        if code := self._cluster.stop(name, PATIENCE_SECONDS):
            raise ClusterError(f"{name} exited with {code} after SIGTERM\n{self._cluster.log_tail(name)}")

    def hot_restart(self, name: str) -> None:
        done = self._cluster.run("restart", via=name, timeout=PATIENCE_SECONDS)
        if done.returncode != 0:
            raise ClusterError(f"the restart of {name} failed: {done.stderr}{self._cluster.log_tail(name)}")
        if self._gateways:
            self._gateways[name].run("restart")

    def kill(self, name: str) -> None:
        self._cluster.kill(name)

    def pause(self, name: str) -> None:
        self._cluster.pause(name)

    def resume(self, name: str) -> None:
        self._cluster.resume(name)

    def join(self, name: str) -> None:
        self._cluster.start(name)
        self._members.add(name)

    def drain(self, name: str) -> None:
        self._cluster.drain(name, PATIENCE_SECONDS)
        self._members.remove(name)

    def wait_recovered(self) -> None:
        self._cluster.wait_ready(sorted(self._members), PATIENCE_SECONDS)
        self._cluster.wait_settled(sorted(self._members), PATIENCE_SECONDS)

    def counters(self) -> dict[str, int]:
        return {"slices emptied": self._watch.increase(EMPTIED), "nodes fenced": self._watch.increase(FENCED)}

    def begin_run(self) -> None:
        self._watch.restart_counts()

    def gateway_use(self) -> GatewayUse | None:
        if not self._gateways:
            return None
        self._gateway_memory.sample()
        return GatewayUse(NEAR_BYTES, self._watch.increase(SAVED), self._gateway_memory.peak_bytes)

    def disk_use(self) -> DiskUse | None:
        if not self._disk_bytes:
            return None
        hits, written, cleaned, unreadable = map(self._watch.increase, DISK_COUNTERS)
        return DiskUse(len(FIRST_MEMBERS) * self._disk_bytes, hits, written, cleaned, unreadable)


def _gateway(cluster: NetworkCluster, name: str, key: pathlib.Path) -> Gateway:
    return Gateway(
        cluster,
        f"gateway-{name}",
        arguments=("--gateway-key-file", str(key), "--near-memory", f"{NEAR_BYTES // MIB}M"),
        places=[(cluster.node(name).client[0], port) for port in GATEWAY_PORTS],
        launcher=("nsenter", f"--net={cluster.network.namespace(name)}"),
    )


@contextlib.contextmanager
def henge_target(
    programs: pathlib.Path,
    memory: str,
    workers: int,
    logs: pathlib.Path,
    *,
    has_gateways: bool = False,
    has_disks: bool = False,
    has_cache_aside: bool = False,
) -> Iterator[HengeTarget]:
    """A settled cluster. At the end, the processes' logs are copied into the directory `logs`."""
    cluster = NetworkCluster(
        programs / "henge", len(NODES), link=LINK, replicas=REPLICAS, memory=memory, workers=workers
    )
    with cluster, contextlib.ExitStack() as stack:
        try:
            if has_gateways:
                key = add_key(cluster.henge, cluster.directory / "gateways", "chaos")
                for node in cluster.nodes:
                    node.arguments = ("--gateways-file", str(cluster.directory / "gateways"))
            if has_cache_aside:
                for node in cluster.nodes:
                    node.arguments += ("--cache-aside", chaos_aside.PREFIX)
            disk_bytes = DISK_PER_MEMORY * size_bytes(memory) if has_disks else 0
            if has_disks:
                for node in cluster.nodes:
                    # The small items of conditional writes and counters go to the disk too.
                    disk.add(node, f"{disk_bytes // MIB}M", *disk.ANY_SIZE)
            cluster.start_first(len(FIRST_MEMBERS), PATIENCE_SECONDS)
            gateways = {name: stack.enter_context(_gateway(cluster, name, key)) for name in NODES if has_gateways}
            counters = (*(DISK_COUNTERS if has_disks else ()), *([SAVED] if has_gateways else ()))
            with ClusterWatch(cluster, 0.5, counters).running() as watch:
                yield HengeTarget(cluster, watch, gateways, disk_bytes)
        finally:
            for log in cluster.directory.glob("*.log"):
                shutil.copy(log, logs)
