"""What a chaos run needs of the system under test, and how each fault is applied to it."""

from __future__ import annotations

import time
from typing import Protocol

from .chaos_record import DiskUse, GatewayUse
from .chaos_series import Fault, Kind
from .flood import flood
from .full_cache import Addresses
from .generator import Generator
from .network import Network
from .proxy import Link

# Large packets keep the process that carries them from being the limit.
LINK = Link(packet_bytes=65_000)


class Target(Protocol):
    """Nodes in network namespaces, named as in `chaos_series.NODES`."""

    title: str
    network: Network
    # Of one node, and the memory and disk space for one copy of all items.
    memory_bytes: int
    capacity_bytes: int

    def clients(self, *names: str) -> Addresses:
        """The client addresses of the named nodes, or of all members."""

    def process_ids(self) -> dict[str, int]: ...

    def start(self, name: str) -> None: ...

    def stop(self, name: str) -> None: ...

    def hot_restart(self, name: str) -> None: ...

    def kill(self, name: str) -> None: ...

    def pause(self, name: str) -> None: ...

    def resume(self, name: str) -> None: ...

    def join(self, name: str) -> None: ...

    def drain(self, name: str) -> None: ...

    def wait_recovered(self) -> None:
        """Until the next fault would be the only one."""

    def was_evicted(self, key: str) -> bool:
        """Whether the servers explain the key's miss as an eviction."""

    def counters(self) -> dict[str, int]:
        """What the servers themselves have counted, by title."""

    def begin_run(self) -> None:
        """Leaves the fill out of the counters."""

    def gateway_use(self) -> GatewayUse | None:
        """None without gateways. Call it regularly, since it samples their memory."""

    def disk_use(self) -> DiskUse | None:
        """None without a disk tier."""


def apply(fault: Fault, target: Target, generator: Generator, seed: int) -> None:
    """Causes the fault and ends it. The target may still be recovering afterwards."""
    match fault.kind:
        case Kind.KILL:
            target.kill(fault.node)
            time.sleep(fault.seconds)
            target.start(fault.node)
        case Kind.PAUSE:
            target.pause(fault.node)
            try:
                time.sleep(fault.seconds)
            finally:
                target.resume(fault.node)
        case Kind.PARTITION:
            target.network.split([fault.node], [name for name in target.network.names if name != fault.node])
            time.sleep(fault.seconds)
            target.network.heal()
        case Kind.FLOOD:
            with flood(generator, target.clients(), target.memory_bytes, seconds=fault.seconds, seed=seed):
                pass
        case Kind.RESTART:
            target.stop(fault.node)
            target.start(fault.node)
        case Kind.HOT_RESTART:
            target.hot_restart(fault.node)
        case Kind.JOIN:
            target.join(fault.node)
        case Kind.DRAIN:
            target.drain(fault.node)
