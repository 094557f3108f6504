"""The systems of the page benchmark, on cache hosts and an application host with a delay between them."""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import pathlib
import tempfile
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from . import memcached, proxy
from .bench_cases import Skipped
from .bench_servers import LOCAL_READS, LOCAL_READS_METRIC, Process, has_memcached, local_reads, takes
from .gateways import WITHOUT_LOCAL_READS, Gateway
from .network import NamespacesRefused, Network
from .nodes import HOST, Cluster, Node
from .page_client import Address, PageClient, Place

APPLICATION_HOST = "application"
# A large value crosses in one packet, so that the forwarding process adds little time of its own.
LINK = proxy.Link(packet_bytes=65_000, has_exact_delays=True)
FIRST_PORT = 12_000
POOL = "pool"
FORMING_SECONDS = 120.0
# The defaults of --round-trip, --gateways and --nodes.
ROUND_TRIP_MS, GATEWAYS, NODES = 0.3, 2, 3
CLOCK = "--clock"
CLOCK_NOTE = f"builds that know {CLOCK} get '{CLOCK} trusted', except in a system that is named untrusted"


@dataclasses.dataclass(frozen=True)
class Setup:
    node_flags: tuple[str, ...] = ()
    # None for plain clients.
    gateway_flags: tuple[str, ...] | None = None
    # These two apply to nodes and gateways alike. The hosts share one kernel, so they can only pause together.
    clock: str = "trusted"
    allows_local_reads: bool = True


SETUPS = {
    "nodes": Setup(),
    "nodes-primary": Setup(("--reads", "primary"), allows_local_reads=False),
    "nodes-local": Setup((LOCAL_READS,)),
    "nodes-off": Setup(allows_local_reads=False),
    "gateway": Setup(gateway_flags=()),
    "gateway-local": Setup(gateway_flags=(LOCAL_READS,)),
    "gateway-off": Setup(gateway_flags=(), allows_local_reads=False),
    "gateway-untrusted": Setup(gateway_flags=(), clock="untrusted"),
}
# For a system that may read locally, the same one with local reads off.
SYSTEMS_WITHOUT_LOCAL_READS = {name: f"{way}-off" for way in ("nodes", "gateway") for name in (way, f"{way}-local")}
# What local reads may cost on any load, as a ratio to that.
OVERHEAD_GOAL = 1.05


@dataclasses.dataclass(frozen=True)
class Choice:
    """One of `SETUPS`, run by one build."""

    setup_name: str
    henge: str
    is_before: bool = False

    @property
    def name(self) -> str:
        return before(self.setup_name) if self.is_before else self.setup_name

    @property
    def setup(self) -> Setup:
        return SETUPS[self.setup_name]

    def require(self) -> None:
        """Raises Skipped if the build cannot run the system."""
        for command, flags in (("serve", self.setup.node_flags), ("gateway", self.setup.gateway_flags or ())):
            if flags and not takes(self.henge, flags[0], command):
                raise Skipped(f"'henge {command}' of {self.henge} has no {flags[0]}")


def before(name: str) -> str:
    """The name of that system with the earlier build."""
    return f"{name} before"


def pairs(names: Collection[str]) -> list[tuple[str, str, float | None]]:
    """The systems of a run that are compared with each other, and the goal for the ratio of the first to the second."""
    found: list[tuple[str, str, float | None]] = [(name, before(name), None) for name in names]
    found += [(name, other, OVERHEAD_GOAL) for name, other in SYSTEMS_WITHOUT_LOCAL_READS.items()]
    return [(name, other, goal) for name, other, goal in found if name in names and other in names]


def choices(names: Iterable[str], henge: str, earlier: pathlib.Path | None) -> list[Choice]:
    """Each system, followed by the same one with the build in the directory `earlier`."""
    builds = [(henge, False), *([(str(earlier / "henge"), True)] if earlier else [])]
    return [Choice(name, *build) for name in names for build in builds]


@dataclasses.dataclass(frozen=True)
class System:
    name: str
    client: PageClient
    # Returns the number of local reads so far. None for servers without a near cache.
    local_reads: Callable[[], float] | None = None
    gateway: Gateway | None = None


@dataclasses.dataclass(frozen=True)
class Deployment:
    """A system that shares no process with another, so that its CPU time can be measured."""

    name: str
    # The servers that each application host uses.
    hosts: Sequence[Sequence[Place]]
    pids: list[int]
    local_reads: Callable[[], float] | None = None


def _launcher(network: Network, host: str) -> tuple[str, ...]:
    return "nsenter", f"--net={network.namespace(host)}"


def _environment(setup: Setup) -> tuple[str, ...]:
    """Precedes the command of a node or gateway."""
    return () if setup.allows_local_reads else WITHOUT_LOCAL_READS


class _DelayedCluster(Cluster):
    """A node on each cache host. Clients cross the delay too; only the admin ports are reached without it."""

    def __init__(self, choice: Choice, network: Network, ports: Sequence[int], flags: tuple[str, ...]):
        self._network, self._ports, self._setup = network, ports, choice.setup
        super().__init__(choice.henge, len(network.names) - 1, memory="64M", arguments=("--insecure", *flags))

    def places(self, count: int, base_port: int | None) -> list[tuple[Address, ...]]:
        addresses = (proxy.mesh_address, proxy.mesh_address, proxy.out_address)
        return [
            tuple((address(index, 4), port) for address, port in zip(addresses, self._ports, strict=True))
            for index in range(count)
        ]

    def launcher(self, node: Node) -> list[str]:
        return [*_launcher(self._network, node.name), *_environment(self._setup)]


def _local_reads(cluster: Cluster, gateways: list[Gateway]) -> Callable[[], float] | None:
    def metrics() -> list[dict[str, float]]:
        return [gateway.metrics() for gateway in gateways] or [*map(cluster.metrics, cluster.clients())]

    return (lambda: local_reads(metrics())) if LOCAL_READS_METRIC in metrics()[0] else None


class Hosts:
    """Starts systems, whose processes end with `stack`. The calling thread must be on the application host."""

    def __init__(self, network: Network, stack: contextlib.ExitStack, holds_at_once: bool):
        self._network, self._stack = network, stack
        self._holds_at_once = holds_at_once
        self._clusters: dict[tuple[str, Setup], Cluster] = {}
        self._ports = itertools.count(FIRST_PORT)
        self._sockets = stack.enter_context(tempfile.TemporaryDirectory(prefix="henge-bench-"))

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
        for index, name in enumerate(self._network.names[:-1]):
            host = proxy.mesh_address(index, 4)
            command = [memcached.PROGRAM, "-l", host, "-p", str(port), "-U", "0", "-t", "1"]
            process = Process(command, port, None, host=host, launcher=_launcher(self._network, name))
            self._stack.callback(process.kill)
            process.wait()
            processes.append(process)
        return processes

    def systems(self, chosen: Sequence[Choice]) -> list[System]:
        """Systems with the same nodes share a cluster. A gateway is a new process on each call, and is used by TCP."""
        keys = [(choice.henge, dataclasses.replace(choice.setup, gateway_flags=None)) for choice in chosen]
        for choice, key in zip(chosen, keys, strict=True):
            if key not in self._clusters:
                self._clusters[key] = self._start_cluster(choice)
        return [self._system(choice, self._clusters[key]) for choice, key in zip(chosen, keys, strict=True)]

    def deployments(self, chosen: Sequence[Choice], count: int) -> list[Deployment]:
        """The pool and these systems, for `count` application hosts.

        The hosts share one network namespace, but each has its own gateway, and uses that by its unix socket.
        """
        pool, clusters = self._start_pool(), [*map(self._start_cluster, chosen)]
        return [
            Deployment(POOL, [[each.address for each in pool]] * count, [each.process.pid for each in pool]),
            *(self._deployment(choice, cluster, count) for choice, cluster in zip(chosen, clusters, strict=True)),
        ]

    def _deployment(self, choice: Choice, cluster: Cluster, count: int) -> Deployment:
        gateways = self._start_gateways(choice, cluster, count)
        sockets: list[Sequence[Place]] = [[self._socket(gateway.name)] for gateway in gateways]
        nodes: Sequence[Place] = list(cluster.clients().values())
        pids = [*cluster.process_ids().values(), *(gateway.pid for gateway in gateways)]
        return Deployment(choice.name, sockets or [nodes] * count, pids, _local_reads(cluster, gateways))

    def _socket(self, gateway: str) -> str:
        return f"{self._sockets}/{gateway}.sock"

    def _start_cluster(self, choice: Choice) -> Cluster:
        ports, flags = list(itertools.islice(self._ports, 3)), self._completed(choice, choice.setup.node_flags)
        cluster = self._stack.enter_context(_DelayedCluster(choice, self._network, ports, flags))
        cluster.start_all()
        # One at a time, because a single process forwards the packets of all.
        cluster.wait_ready(timeout=FORMING_SECONDS)
        cluster.wait_settled(timeout=FORMING_SECONDS)
        return cluster

    def _start_gateways(self, choice: Choice, cluster: Cluster, count: int) -> list[Gateway]:
        """Returns none for a system with plain clients."""
        if choice.setup.gateway_flags is None:
            return []
        flags, gateways = self._completed(choice, choice.setup.gateway_flags), []
        for _ in range(count):
            places = [(HOST, port) for port in itertools.islice(self._ports, 2)]
            name = f"g{places[0][1]}"
            arguments = (*flags, "--unix-socket", self._socket(name))
            gateway = Gateway(cluster, name, arguments=arguments, places=places, launcher=_environment(choice.setup))
            self._stack.callback(gateway.close)
            gateway.start()
            gateways.append(gateway)
        for gateway in gateways:
            gateway.wait_ready()
        return gateways

    def _completed(self, choice: Choice, flags: tuple[str, ...]) -> tuple[str, ...]:
        if self._holds_at_once and LOCAL_READS in flags:
            flags += ("--local-reads-after", "0")
        return (*flags, CLOCK, choice.setup.clock) if takes(choice.henge, f"{CLOCK} ") else flags

    def _system(self, choice: Choice, cluster: Cluster) -> System:
        name, nodes = choice.name, list(cluster.clients().values())
        gateways = self._start_gateways(choice, cluster, 1)
        count = _local_reads(cluster, gateways)
        if not gateways:
            # Each of these systems has its own cluster, so all can use the same keys.
            return System(name, self._client(name, "plain", nodes, nodes), count)
        (gateway,) = gateways
        return System(name, self._client(name, gateway.name, [gateway.client], nodes), count, gateway)

    def _client(self, name: str, prefix: str, servers: list[Address], others: list[Address]) -> PageClient:
        return self._stack.enter_context(contextlib.closing(PageClient(name, prefix, servers, others)))


@contextlib.contextmanager
def hosts(*, holds_at_once: bool, nodes: int = NODES) -> Iterator[Hosts]:
    """Moves the calling thread to the application host. With `holds_at_once`, a key is held from its first read."""
    try:
        network = Network([*(f"n{index + 1}" for index in range(nodes)), APPLICATION_HOST], link=LINK)
    except NamespacesRefused as refused:
        raise Skipped(f"this machine cannot run it: {refused}") from None
    with contextlib.closing(network), contextlib.ExitStack() as stack:
        network.enter(APPLICATION_HOST)
        yield Hosts(network, stack, holds_at_once)
