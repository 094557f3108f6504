"""Henge as the target of a chaos run: an encrypted cluster with one replica."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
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
# A node waits up to a second for the other nodes of a key.
KEY_SECONDS = 2.0
GATEWAY_PORTS = (11_311, 11_313)
# Less than the values that are read repeatedly, so that entries are evicted.
NEAR_BYTES = 16 * MIB
SAVED = "henge_gateway_saved_bytes_total"
LOCAL, REQUESTS = "henge_gateway_local_reads_total", "henge_gateway_requests_total"
DISK_PER_MEMORY = 4
DISK_COUNTERS = (disk.HITS, disk.WRITTEN, disk.CLEANED, disk.UNREADABLE)


class HengeTarget:
    def __init__(
        self,
        cluster: NetworkCluster,
        watch: ClusterWatch,
        gateways: dict[str, Gateway],
        disk_bytes: int,
        has_local_reads: bool,
    ):
        """`gateways` is empty, or has one on each node's machine, by the node's name. Clients then use only those."""
        self._cluster, self._watch, self._gateways = cluster, watch, gateways
        self._members = set(FIRST_MEMBERS)
        self._has_local_reads = has_local_reads
        # The gateways that were killed with their nodes.
        self._killed: set[str] = set()
        self._gateway_memory = MemoryWatch(
            lambda: {name: gateway.pid for name, gateway in gateways.items() if name not in self._killed}
        )
        self.title = f"Henge, encrypted, {REPLICAS} replica, {cluster.memory} a node"
        self._disk_bytes = disk_bytes
        self.title += f" and a disk of {disk_bytes // MIB}M" if disk_bytes else ""
        self.title += ", through gateways" if gateways else ""
        self.title += " with local reads" if has_local_reads else ""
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
        if name in self._killed:
            self._gateways[name].start()
            self._gateways[name].wait_ready(PATIENCE_SECONDS)
            self._killed.remove(name)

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
        if self._has_local_reads:
            self._killed.add(name)
        self._cluster.kill(name)
        self._signal_gateway(name, signal.SIGKILL)

    def pause(self, name: str) -> None:
        self._cluster.pause(name)
        self._signal_gateway(name, signal.SIGSTOP)

    def resume(self, name: str) -> None:
        self._cluster.resume(name)
        self._signal_gateway(name, signal.SIGCONT)

    def _signal_gateway(self, name: str, number: signal.Signals) -> None:
        if self._has_local_reads:
            os.kill(self._gateways[name].pid, number)

    def join(self, name: str) -> None:
        self._cluster.start(name)
        self._members.add(name)

    def drain(self, name: str) -> None:
        self._cluster.drain(name, PATIENCE_SECONDS)
        self._members.remove(name)

    def wait_recovered(self) -> None:
        self._cluster.wait_ready(sorted(self._members), PATIENCE_SECONDS)
        self._cluster.wait_settled(sorted(self._members), PATIENCE_SECONDS)

    def was_evicted(self, key: str) -> bool:
        """Runs `henge key` at one member after another, because one may be down or cut off."""
        for name in sorted(self._members):
            with contextlib.suppress(subprocess.TimeoutExpired):
                done = self._cluster.run("key", key, "-o", "json", via=name, timeout=KEY_SECONDS)
                if done.returncode == 0 and json.loads(done.stdout).get("reason") == "evicted":
                    return True
        return False

    def counters(self) -> dict[str, int]:
        return {"slices emptied": self._watch.increase(EMPTIED), "nodes fenced": self._watch.increase(FENCED)}

    def begin_run(self) -> None:
        self._watch.restart_counts()

    def gateway_use(self) -> GatewayUse | None:
        if not self._gateways:
            return None
        self._gateway_memory.sample()
        share = self._watch.increase(LOCAL) / max(1, self._watch.increase(REQUESTS)) if self._has_local_reads else None
        return GatewayUse(NEAR_BYTES, self._watch.increase(SAVED), self._gateway_memory.peak_bytes, share)

    def disk_use(self) -> DiskUse | None:
        if not self._disk_bytes:
            return None
        hits, written, cleaned, unreadable = map(self._watch.increase, DISK_COUNTERS)
        return DiskUse(len(FIRST_MEMBERS) * self._disk_bytes, hits, written, cleaned, unreadable)


def _gateway(cluster: NetworkCluster, name: str, key: pathlib.Path, has_local_reads: bool) -> Gateway:
    local = ("--local-reads", "--local-reads-after", "0") if has_local_reads else ()
    return Gateway(
        cluster,
        f"gateway-{name}",
        arguments=("--gateway-key-file", str(key), "--near-memory", f"{NEAR_BYTES // MIB}M", *local),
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
    has_local_reads: bool = False,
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
            gateways = {
                name: stack.enter_context(_gateway(cluster, name, key, has_local_reads))
                for name in NODES
                if has_gateways
            }
            counters = (*(DISK_COUNTERS if has_disks else ()), *([SAVED, LOCAL, REQUESTS] if has_gateways else ()))
            with ClusterWatch(cluster, 0.5, counters).running() as watch:
                yield HengeTarget(cluster, watch, gateways, disk_bytes, has_local_reads)
        finally:
            for log in cluster.directory.glob("*.log"):
                shutil.copy(log, logs)
