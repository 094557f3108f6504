"""The systems of the page benchmark, on three cache hosts and an application host with a delay between them."""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence

from . import memcached, proxy
from .bench_cases import Skipped
from .bench_servers import LOCAL_READS, Process, has_memcached, local_reads, takes
from .gateways import Gateway
from .network import NamespacesRefused, Network
from .nodes import HOST, Cluster, Node
from .page_client import Address, PageClient

CACHE_HOSTS, APPLICATION_HOST = ["n1", "n2", "n3"], "application"
# A large value crosses in one packet, so that the forwarding process adds little time of its own.
LINK = proxy.Link(packet_bytes=65_000, has_exact_delays=True)
FIRST_PORT = 12_000
POOL = "pool"
# The defaults of --round-trip and --gateways.
ROUND_TRIP_MS, GATEWAYS = 0.3, 2


@dataclasses.dataclass(frozen=True)
class Setup:
    node_flags: tuple[str, ...] = ()
    # None for plain clients.
    gateway_flags: tuple[str, ...] | None = None


SETUPS = {
    "nodes": Setup(),
    "nodes-primary": Setup(("--reads", "primary")),
    "nodes-local": Setup((LOCAL_READS,)),
    "gateway": Setup(gateway_flags=()),
    "gateway-local": Setup(gateway_flags=(LOCAL_READS,)),
}


@dataclasses.dataclass(frozen=True)
class System:
    name: str
    client: PageClient
    # Returns the number of local reads so far. None where they are off.
    local_reads: Callable[[], float] | None = None
    gateway: Gateway | None = None


@dataclasses.dataclass(frozen=True)
class Deployment:
    """A system that shares no process with another, so that its CPU time can be measured."""

    name: str
    # The servers that each application host uses.
    hosts: list[list[Address]]
    pids: list[int]
    local_reads: Callable[[], float] | None = None


def require(henge: str, name: str) -> None:
    """Raises Skipped if that build cannot run the system."""
    setup = SETUPS[name]
    for command, flags in (("serve", setup.node_flags), ("gateway", setup.gateway_flags or ())):
        if flags and not takes(henge, flags[0], command):
            raise Skipped(f"'henge {command}' of this build has no {flags[0]}")


def _launcher(network: Network, host: str) -> tuple[str, ...]:
    return "nsenter", f"--net={network.namespace(host)}"


class _DelayedCluster(Cluster):
    """A node on each cache host. Clients cross the delay too; only the admin ports are reached without it."""

    def __init__(self, henge: str, network: Network, ports: Sequence[int], flags: tuple[str, ...]):
        self._network, self._ports = network, ports
        super().__init__(henge, len(CACHE_HOSTS), memory="64M", arguments=("--insecure", *flags))

    def places(self, count: int, base_port: int | None) -> list[tuple[Address, ...]]:
        addresses = (proxy.mesh_address, proxy.mesh_address, proxy.out_address)
        return [
            tuple((address(index, 4), port) for address, port in zip(addresses, self._ports, strict=True))
            for index in range(count)
        ]

    def launcher(self, node: Node) -> list[str]:
        return list(_launcher(self._network, node.name))


def _wait_formed(clusters: Iterable[Cluster]) -> None:
    for cluster in clusters:
        cluster.wait_ready()
        cluster.wait_settled()


def _local_reads(setup: Setup, cluster: Cluster, gateways: list[Gateway]) -> Callable[[], float] | None:
    if LOCAL_READS in setup.node_flags:
        return lambda: local_reads(map(cluster.metrics, cluster.clients()))
    if LOCAL_READS in (setup.gateway_flags or ()):
        return lambda: local_reads(gateway.metrics() for gateway in gateways)
    return None


class Hosts:
    """Starts systems, whose processes end with `stack`. The calling thread must be on the application host."""

    def __init__(self, henge: str, network: Network, stack: contextlib.ExitStack, holds_at_once: bool):
        self._henge, self._network, self._stack = henge, network, stack
        self._holds_at_once = holds_at_once
        self._clusters: dict[tuple[str, ...], Cluster] = {}
        self._ports = itertools.count(FIRST_PORT)

    def set_round_trip(self, milliseconds: float, *, only_of_application: bool = False) -> None:
        near = [APPLICATION_HOST] if only_of_application else self._network.names
        self._network.set(near, self._network.names, delay=milliseconds / 2000)
        self._network.set(self._network.names, near, delay=milliseconds / 2000)

    def pool(self) -> System:
        addresses = [process.address for process in self._start_pool()]
        return System(POOL, self._client(POOL, "plain", addresses, addresses))

    def _start_pool(self) -> list[Process]:
        if not has_memcached():
            raise Skipped("no memcached")
        port, processes = next(self._ports), []
        for index, name in enumerate(CACHE_HOSTS):
            host = proxy.mesh_address(index, 4)
            command = [memcached.PROGRAM, "-l", host, "-p", str(port), "-U", "0", "-t", "1"]
            process = Process(command, port, None, host=host, launcher=_launcher(self._network, name))
            self._stack.callback(process.kill)
            process.wait()
            processes.append(process)
        return processes

    def systems(self, names: Sequence[str]) -> list[System]:
        """Systems with the same node flags share a cluster. A gateway is a new process on each call."""
        for flags in dict.fromkeys(SETUPS[name].node_flags for name in names):
            if flags not in self._clusters:
                self._clusters[flags] = self._start_cluster(flags)
        _wait_formed(self._clusters.values())
        return [self._system(name) for name in names]

    def deployments(self, names: Sequence[str], count: int) -> list[Deployment]:
        """For `count` application hosts. They share one network namespace, but each has its own gateway."""
        clusters = {name: self._start_cluster(SETUPS[name].node_flags) for name in names if name != POOL}
        _wait_formed(clusters.values())
        return [self._deployment(name, clusters.get(name), count) for name in names]

    def _deployment(self, name: str, cluster: Cluster | None, count: int) -> Deployment:
        if cluster is None:
            pool = self._start_pool()
            return Deployment(name, [[each.address for each in pool]] * count, [each.process.pid for each in pool])
        setup, pids = SETUPS[name], list(cluster.process_ids().values())
        gateways = self._start_gateways(cluster, setup, count)
        servers = [[gateway.client] for gateway in gateways] or [list(cluster.clients().values())] * count
        pids += [gateway.pid for gateway in gateways]
        return Deployment(name, servers, pids, _local_reads(setup, cluster, gateways))

    def _start_cluster(self, flags: tuple[str, ...]) -> Cluster:
        ports = list(itertools.islice(self._ports, 3))
        cluster = self._stack.enter_context(_DelayedCluster(self._henge, self._network, ports, self._completed(flags)))
        cluster.start_all()
        return cluster

    def _start_gateways(self, cluster: Cluster, setup: Setup, count: int) -> list[Gateway]:
        """Returns none for a system with plain clients."""
        if setup.gateway_flags is None:
            return []
        gateways = []
        for _ in range(count):
            places = [(HOST, port) for port in itertools.islice(self._ports, 2)]
            gateway = Gateway(
                cluster, f"g{places[0][1]}", arguments=self._completed(setup.gateway_flags), places=places
            )
            self._stack.callback(gateway.close)
            gateway.start()
            gateways.append(gateway)
        for gateway in gateways:
            gateway.wait_ready()
        return gateways

    def _completed(self, flags: tuple[str, ...]) -> tuple[str, ...]:
        return (*flags, "--local-reads-after", "0") if self._holds_at_once and LOCAL_READS in flags else flags

    def _system(self, name: str) -> System:
        setup = SETUPS[name]
        cluster = self._clusters[setup.node_flags]
        nodes = list(cluster.clients().values())
        gateways = self._start_gateways(cluster, setup, 1)
        count = _local_reads(setup, cluster, gateways)
        if not gateways:
            # Each of these systems has its own cluster, so all can use the same keys.
            return System(name, self._client(name, "plain", nodes, nodes), count)
        (gateway,) = gateways
        return System(name, self._client(name, gateway.name, [gateway.client], nodes), count, gateway)

    def _client(self, name: str, prefix: str, servers: list[Address], others: list[Address]) -> PageClient:
        return self._stack.enter_context(contextlib.closing(PageClient(name, prefix, servers, others)))


@contextlib.contextmanager
def hosts(henge: str, *, holds_at_once: bool) -> Iterator[Hosts]:
    """Moves the calling thread to the application host. With `holds_at_once`, a key is held from its first read."""
    try:
        network = Network([*CACHE_HOSTS, APPLICATION_HOST], link=LINK)
    except NamespacesRefused as refused:
        raise Skipped(f"this machine cannot run it: {refused}") from None
    with contextlib.closing(network), contextlib.ExitStack() as stack:
        network.enter(APPLICATION_HOST)
        yield Hosts(henge, network, stack, holds_at_once)
