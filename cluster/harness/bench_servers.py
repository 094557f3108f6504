"""The servers of a benchmark, each pinned to its processor, and what they say of themselves.

Every process is ended by its pid when its context ends, and by the kernel when the thread that started it is gone.
"""

from __future__ import annotations

import contextlib
import ctypes
import dataclasses
import os
import pathlib
import shutil
import socket
import subprocess
import tempfile
import time
from typing import Any, Callable, ContextManager, Iterable, Protocol

from . import cache_aside, disk, memcached, ports
from .bench_cases import Skipped
from .gateways import WITHOUT_LOCAL_READS, Gateway
from .nodes import HOST, Cluster, ClusterError, Node, generate_key

NUTCRACKER = "/usr/sbin/nutcracker"
CONNECTIONS_MAX = 4096
# All keys of the generator start with it.
CACHE_ASIDE_PREFIX = "k0000"
LOCAL_READS, LOCAL_READS_METRIC = "--local-reads", "henge_local_reads_total"


@dataclasses.dataclass(frozen=True)
class Pinning:
    """Which processors servers and the generator get; none where there is only one or no taskset."""

    server: str | None
    generator: str | None

    @staticmethod
    def choose(workers: int = 1) -> Pinning:
        cores = sorted(os.sched_getaffinity(0))
        if len(cores) < 2 or not shutil.which("taskset"):
            return Pinning(None, None)
        # Two workers share a processor where there are only two: what a request costs shows also then.
        own = cores[:workers] if len(cores) > workers else cores[:1]
        return Pinning(",".join(map(str, own)), str(cores[-1]))


def pinned(cores: str | None, command: list[str]) -> list[str]:
    return ["taskset", "-c", cores, *command] if cores else command


class Server(Protocol):
    """What the generator is pointed at."""

    name: str
    # What connections log in as: a name, a space, a password.
    login: str | None

    @property
    def addresses(self) -> list[str]: ...

    @property
    def pids(self) -> list[int]: ...


class Ports:
    """Port numbers: from a base on, or whichever are free."""

    def __init__(self, base: int | None):
        self._next = base

    def take(self, count: int) -> list[int]:
        if self._next is None:
            return ports.free(count)
        numbers: list[int] = []
        while len(numbers) < count:
            if self._next > 65_535:
                raise ClusterError("no port is free above --base-port")
            if ports.is_free(self._next):
                numbers.append(self._next)
            self._next += 1
        return numbers


class Henge(Cluster):
    """`count` nodes, a worker each unless said otherwise."""

    name = "henge"
    login: str | None = None

    def __init__(
        self,
        program: str,
        numbers: Ports,
        *,
        count: int = 1,
        replicas: int = 0,
        workers: int = 1,
        memory: str = "1G",
        arguments: tuple[str, ...] = (),
        sealed: bool = False,
        pin: bool = True,
    ):
        if sealed and not takes(program, "--cluster-key-file"):
            raise Skipped(f"{program} knows no cluster keys")
        # No nodes there: their ports are chosen here.
        super().__init__(
            program, 0, base_port=0, replicas=replicas, memory=memory, workers=workers, arguments=arguments
        )
        self._cores = Pinning.choose(workers).server if pin else None
        for index, (client, cluster, admin) in enumerate(numbers.take(3) for _ in range(count)):
            name = f"n{index + 1}"
            place = self.directory / name
            self.nodes.append(
                Node(
                    name,
                    *((HOST, number) for number in (client, cluster, admin)),
                    data=place / "data",
                    log=self.directory / f"{name}.log",
                )
            )
        # A node without seeds is a cluster of one.
        if count > 1:
            for node in self.nodes:
                node.seeds = ",".join(other.cluster_address for other in self.nodes)
        if sealed:
            self.directory.mkdir(parents=True, exist_ok=True)
            self._common += ["--cluster-key-file", str(generate_key(program, self.directory / "cluster.key"))]
            self.name = "henge sealed"

    def command(self, node: Node) -> list[str]:
        return pinned(self._cores, super().command(node))

    def __enter__(self) -> Henge:
        try:
            self.start_all()
            self.wait_ready()
            if len(self.nodes) > 1:
                self.wait_settled()
        except BaseException:
            self.close()
            raise
        return self

    @property
    def addresses(self) -> list[str]:
        return [node.client_address for node in self.nodes]

    @property
    def pids(self) -> list[int]:
        return [node.process.pid for node in self.nodes if node.process]


class HengeByTLS(Henge):
    """One node that is asked by TLS."""

    name = "henge by TLS"

    def __init__(self, program: str, numbers: Ports):
        if not takes(program, "--listen-tls"):
            raise Skipped(f"{program} speaks no TLS")
        self._port = numbers.take(1)[0]
        self._place = tempfile.TemporaryDirectory(prefix="henge-bench-")
        certificate = str(certificate_in(pathlib.Path(self._place.name)))
        places = ("--tls-certificate", certificate, "--tls-key", certificate, "--listen-tls", f"{HOST}:{self._port}")
        super().__init__(program, numbers, arguments=places)

    @property
    def addresses(self) -> list[str]:
        return [f"tls:{HOST}:{self._port}"]


class HengeBySocket(Henge):
    """One node that is asked by a unix socket."""

    name = "henge by unix socket"

    def __init__(self, program: str, numbers: Ports):
        if not takes(program, "--unix-socket"):
            raise Skipped(f"{program} has no unix socket")
        self._place = tempfile.TemporaryDirectory(prefix="henge-bench-")
        self._path = f"{self._place.name}/henge.sock"
        super().__init__(program, numbers, arguments=("--unix-socket", self._path))

    @property
    def addresses(self) -> list[str]:
        return [self._path]


class HengeWithTenant(Henge):
    """One node whose clients log in and have keys of their own."""

    name = "henge with a tenant"
    login = "shop secret"

    def __init__(self, program: str, numbers: Ports):
        if not takes(program, "--users-file"):
            raise Skipped(f"{program} knows no users")
        self._place = tempfile.TemporaryDirectory(prefix="henge-bench-")
        users = f"{self._place.name}/users"
        name, _, password = self.login.partition(" ")
        command = [program, "user", "add", name, "--tenant", name, "--users-file", users]
        subprocess.run(command, input=f"{password}\n", capture_output=True, text=True, check=True)
        super().__init__(program, numbers, arguments=("--users-file", users))


class HengeWithCacheAside(Henge):
    """Nodes that protect the refills of the generator's keys."""

    name = "henge with cache-aside"

    def __init__(self, program: str, numbers: Ports, **options: Any):
        if not takes(program, "--cache-aside"):
            raise Skipped(f"{program} has no cache-aside")
        super().__init__(program, numbers, arguments=("--cache-aside", CACHE_ASIDE_PREFIX), **options)

    def __enter__(self) -> HengeWithCacheAside:
        super().__enter__()
        try:
            cache_aside.wait_covered(self.clients().values(), CACHE_ASIDE_PREFIX)
        except BaseException:
            self.close()
            raise
        return self


class ObservingHenge(Henge):
    """Nodes that observe the refills of all keys."""

    name = "henge in observe mode"

    def __init__(self, program: str, numbers: Ports, **options: Any):
        if not takes(program, "--cache-aside-observe"):
            raise Skipped(f"{program} has no observe mode")
        super().__init__(program, numbers, arguments=("--cache-aside-observe", "*"), **options)


class HengeWithLocalReads(Henge):
    """Three nodes with one replica that answer repeated reads of each other's keys by themselves."""

    name = "henge with local reads"

    def __init__(self, program: str, numbers: Ports):
        if not takes(program, LOCAL_READS):
            raise Skipped(f"'henge serve' of {program} has no {LOCAL_READS}")
        super().__init__(program, numbers, count=3, replicas=1, arguments=(LOCAL_READS,))

    def local_share(self) -> float:
        """The local reads since the start, as a share of all keys that clients have read."""
        reads = sum(int(statistics(address)["cmd_get"]) for address in self.addresses)
        return local_reads(map(self.metrics, self.clients())) / max(1, reads)


class HengeWithoutLocalReads(Henge):
    """Three nodes with one replica that have local reads off."""

    name = "henge without local reads"

    def __init__(self, program: str, numbers: Ports):
        super().__init__(program, numbers, count=3, replicas=1)

    def command(self, node: Node) -> list[str]:
        return [*WITHOUT_LOCAL_READS, *super().command(node)]


def local_reads(metrics: Iterable[dict[str, float]]) -> float:
    """The sum of the local reads in the metrics of nodes or gateways."""
    try:
        return sum(samples[LOCAL_READS_METRIC] for samples in metrics)
    except KeyError:
        raise ClusterError(f"a process with {LOCAL_READS} does not report {LOCAL_READS_METRIC}") from None


class HengeWithDisk(Henge):
    """Nodes with a disk tier of `size` each, in the directory for temporary files."""

    name = "henge with a disk"

    def __init__(self, program: str, numbers: Ports, size: str, **options: Any):
        if not takes(program, "--disk-path"):
            raise Skipped(f"{program} has no disk tier")
        super().__init__(program, numbers, **options)
        for node in self.nodes:
            disk.add(node, size)


class HengeByGateway(Henge):
    """Three nodes behind a gateway; its time is that of all four processes."""

    name = "gateway+3 henge"

    def __init__(self, program: str, numbers: Ports, *, replicas: int, allows_local_reads: bool = True):
        if not takes(program, "--gateways-file"):
            raise Skipped(f"{program} has no gateway")
        super().__init__(program, numbers, count=3, replicas=replicas)
        places = [(HOST, number) for number in numbers.take(2)]
        launcher = pinned(self._cores, [] if allows_local_reads else [*WITHOUT_LOCAL_READS])
        self.gateway = Gateway(self, places=places, launcher=launcher)
        self.name += "" if allows_local_reads else " without local reads"

    def __enter__(self) -> HengeByGateway:
        super().__enter__()
        try:
            self.gateway.__enter__()
        except BaseException:
            self.close()
            raise
        return self

    def close(self) -> None:
        self.gateway.close()
        super().close()

    @property
    def addresses(self) -> list[str]:
        return [ports.text_of(self.gateway.client)]

    @property
    def pids(self) -> list[int]:
        return [self.gateway.pid, *super().pids]


def certificate_in(place: pathlib.Path) -> pathlib.Path:
    """A file with a certificate of its own and the key, which any user may read."""
    place.chmod(0o755)
    whole, key = place / "server.pem", place / "server.key"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=localhost"]
    subprocess.run([*command, "-keyout", str(key), "-out", str(whole)], capture_output=True, check=True)
    whole.write_bytes(whole.read_bytes() + key.read_bytes())
    whole.chmod(0o644)
    return whole


class Process:
    """A program that listens on a port. `launcher` precedes its command and runs with this process's rights."""

    def __init__(
        self, command: list[str], port: int, cores: str | None, *, host: str = HOST, launcher: tuple[str, ...] = ()
    ):
        self.address = (host, port)
        # memcached does not run as root. Were it to change its user itself, the kernel would forget the death signal.
        user = ["--reuid", "nobody", "--regid", "nogroup", "--clear-groups"] if os.geteuid() == 0 else []
        self.process = subprocess.Popen(
            [*launcher, "setpriv", *user, "--pdeathsig", "KILL", *pinned(cores, command)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )

    def wait(self) -> None:
        deadline = time.monotonic() + 10
        while True:
            try:
                socket.create_connection(self.address, timeout=1).close()
                return
            except OSError:
                if self.process.poll() is not None or time.monotonic() > deadline:
                    raise ClusterError(f"{self.process.args} did not start on port {self.address[1]}") from None
                time.sleep(0.01)

    def kill(self) -> None:
        """For memcached, which takes up to a second to act on SIGTERM."""
        self.process.kill()
        self.process.wait()

    def end(self) -> None:
        if self.process.poll() is not None:
            return
        self.process.terminate()
        try:
            self.process.wait(5)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


class Memcached:
    """One memcached, `megabytes` of memory and `threads` workers."""

    name = "memcached"
    login: str | None = None

    def __init__(self, numbers: Ports, *, megabytes: int = 1024, threads: int = 1, arguments: tuple[str, ...] = ()):
        if not has_memcached():
            raise Skipped("no memcached")
        self._port = numbers.take(1)[0]
        self._cores = Pinning.choose(threads).server
        self._command = [
            memcached.PROGRAM,
            *("-l", HOST, "-p", str(self._port), "-U", "0"),
            *("-t", str(threads), "-m", str(megabytes), "-c", str(CONNECTIONS_MAX)),
            *arguments,
        ]
        self._process: Process | None = None

    def __enter__(self) -> Memcached:
        self._process = Process(self._command, self._port, self._cores)
        try:
            self._process.wait()
        except BaseException:
            self._process.end()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        if self._process:
            self._process.kill()

    @property
    def addresses(self) -> list[str]:
        return [f"{HOST}:{self._port}"]

    @property
    def pids(self) -> list[int]:
        return [self._process.process.pid] if self._process else []


class MemcachedByTLS(Memcached):
    """One memcached that is asked by TLS."""

    name = "memcached by TLS"

    def __init__(self, numbers: Ports):
        self._place = tempfile.TemporaryDirectory(prefix="henge-bench-")
        certificate = certificate_in(pathlib.Path(self._place.name))
        super().__init__(numbers, arguments=("-Z", "-o", f"ssl_chain_cert={certificate},ssl_key={certificate}"))

    @property
    def addresses(self) -> list[str]:
        return [f"tls:{address}" for address in super().addresses]


class Pool:
    """`count` memcached servers whose clients spread the keys themselves.

    The generator does not hash. Instead each server has a key space of its own, with its share of the keys, so that
    every request arrives at the server that holds its item.
    """

    login: str | None = None

    def __init__(self, numbers: Ports, count: int = 3):
        self.name = f"{count} memcached"
        self._stack = contextlib.ExitStack()
        self.members = [Memcached(numbers) for _ in range(count)]

    def __enter__(self) -> Pool:
        with contextlib.ExitStack() as stack:
            for member in self.members:
                stack.enter_context(member)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    @property
    def addresses(self) -> list[str]:
        return [address for member in self.members for address in member.addresses]

    @property
    def pids(self) -> list[int]:
        return [pid for member in self.members for pid in member.pids]


def key_spaces(server: Server) -> list[Server]:
    """The parts of a server that must be filled separately."""
    return [*server.members] if isinstance(server, Pool) else [server]


class Nutcracker:
    """nutcracker before `count` memcacheds; its time is that of all these processes."""

    login = None

    def __init__(self, numbers: Ports, *, count: int = 3, megabytes: int = 1024, arguments: tuple[str, ...] = ()):
        """`megabytes` and `arguments` are for each memcached."""
        if not has_nutcracker():
            raise Skipped("no nutcracker")
        self.name = f"nutcracker+{count} memcached"
        self._stack = contextlib.ExitStack()
        self._backends = [Memcached(numbers, megabytes=megabytes, arguments=arguments) for _ in range(count)]
        self._port, self._statistics = numbers.take(2)
        self._cores = Pinning.choose().server
        self._process: Process | None = None

    def __enter__(self) -> Nutcracker:
        with contextlib.ExitStack() as stack:
            for backend in self._backends:
                stack.enter_context(backend)
            place = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="henge-bench-")))
            servers = [backend.addresses[0] for backend in self._backends]
            settings = {"auto_eject_hosts": "false", "timeout": "10000"}
            command = nutcracker_command(place, f"{HOST}:{self._port}", self._statistics, servers, settings)
            self._process = Process(command, self._port, self._cores)
            stack.callback(self._process.end)
            self._process.wait()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    @property
    def addresses(self) -> list[str]:
        return [f"{HOST}:{self._port}"]

    @property
    def pids(self) -> list[int]:
        own = [self._process.process.pid] if self._process else []
        return own + [pid for backend in self._backends for pid in backend.pids]


def nutcracker_command(
    place: pathlib.Path, listen: str, statistics_port: int, servers: list[str], settings: dict[str, str]
) -> list[str]:
    """Writes the configuration into a directory, which also gets the log."""
    pool = {"listen": listen, "hash": "fnv1a_64", "distribution": "ketama", "server_connections": "1", **settings}
    lines = ["pool:", *(f"  {name}: {value}" for name, value in pool.items()), "  servers:"]
    lines += [f"    - {server}:1" for server in servers]
    place.chmod(0o777)
    (place / "nutcracker.yml").write_text("\n".join(lines) + "\n")
    command = [NUTCRACKER, "-c", str(place / "nutcracker.yml"), "-s", str(statistics_port), "-v", "0"]
    return [*command, "-a", HOST, "-o", str(place / "nutcracker.log")]


def has_nutcracker() -> bool:
    return os.access(NUTCRACKER, os.X_OK)


def has_memcached() -> bool:
    return os.access(memcached.PROGRAM, os.X_OK)


def takes(program: str, option: str, command: str = "serve") -> bool:
    """Whether a command of that build has an option."""
    told = subprocess.run([program, command, "--help"], stdin=subprocess.DEVNULL, capture_output=True, text=True)
    return option in told.stdout


# The servers of cases, by name: what starts them, from a program of Henge (others take no notice of it) and free ports.
SERVERS: dict[str, Callable[[str, Ports], ContextManager[Server]]] = {
    "henge": lambda program, numbers: Henge(program, numbers),
    "henge-workers-2": lambda program, numbers: Henge(program, numbers, workers=2),
    "henge-3-r0": lambda program, numbers: Henge(program, numbers, count=3),
    "henge-3-r1": lambda program, numbers: Henge(program, numbers, count=3, replicas=1),
    "henge-3-r1-nearest": lambda program, numbers: Henge(
        program, numbers, count=3, replicas=1, arguments=("--reads", "nearest")
    ),
    "henge-3-r1-local": HengeWithLocalReads,
    "henge-3-r1-off": HengeWithoutLocalReads,
    "henge-3-r1-sealed": lambda program, numbers: Henge(program, numbers, count=3, replicas=1, sealed=True),
    "henge-12-r1": lambda program, numbers: Henge(program, numbers, count=12, replicas=1),
    "gateway-3-r0": lambda program, numbers: HengeByGateway(program, numbers, replicas=0),
    "gateway-3-r1": lambda program, numbers: HengeByGateway(program, numbers, replicas=1),
    "gateway-3-r1-off": lambda program, numbers: HengeByGateway(program, numbers, replicas=1, allows_local_reads=False),
    "henge-tls": lambda program, numbers: HengeByTLS(program, numbers),
    "henge-unix": lambda program, numbers: HengeBySocket(program, numbers),
    "henge-tenant": lambda program, numbers: HengeWithTenant(program, numbers),
    "henge-observe": lambda program, numbers: ObservingHenge(program, numbers),
    "henge-3-r1-observe": lambda program, numbers: ObservingHenge(program, numbers, count=3, replicas=1),
    "henge-aside": lambda program, numbers: HengeWithCacheAside(program, numbers),
    "henge-3-r1-aside": lambda program, numbers: HengeWithCacheAside(program, numbers, count=3, replicas=1),
    "henge-disk": lambda program, numbers: HengeWithDisk(program, numbers, "1G"),
    "memcached": lambda _, numbers: Memcached(numbers),
    "memcached-tls": lambda _, numbers: MemcachedByTLS(numbers),
    "memcached-threads-2": lambda _, numbers: Memcached(numbers, threads=2),
    "pool": lambda _, numbers: Pool(numbers),
    "pool-12": lambda _, numbers: Pool(numbers, 12),
    "nutcracker": lambda _, numbers: Nutcracker(numbers),
    "nutcracker-12": lambda _, numbers: Nutcracker(numbers, count=12),
}


def resident_bytes(pid: int) -> int:
    """What a process has resident."""
    for line in pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
        if line.startswith("Rss:"):
            return int(line.split()[1]) * 1024
    raise ClusterError(f"process {pid} has no resident size in /proc")


def run_seconds(pid: int) -> float:
    """The CPU time of a process, including its threads that have exited."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise ClusterError(f"cannot read the CPU time of process {pid}: {os.strerror(error)}")
    return time.clock_gettime(clock.value)


def statistics(address: str) -> dict[str, str]:
    """The answer to `stats`."""
    host, _, port = address.rpartition(":")
    with socket.create_connection((host, int(port)), timeout=5) as connection:
        connection.sendall(b"stats\r\n")
        answer = b""
        while not answer.endswith(b"END\r\n"):
            piece = connection.recv(65_536)
            if not piece:
                raise ClusterError(f"{address} closed the connection within stats")
            answer += piece
    rows = (line.split(" ", 2) for line in answer.decode().splitlines())
    return {row[1]: row[2] for row in rows if len(row) == 3 and row[0] == "STAT"}
