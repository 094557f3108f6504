"""nutcracker and memcached as the target of a chaos run.

Each node is a machine with one memcached and one nutcracker, which spreads keys over the memcacheds of all members. A
fault hits both processes. The proxies eject a server that does not answer, as they must to keep its keys available.
nutcracker cannot reload its server list, so a join or a drain restarts the proxies one after the other.
"""

from __future__ import annotations

import contextlib
import pathlib
import signal
import tempfile
import time
from collections.abc import Iterator

from . import memcached, proxy
from .bench_servers import Process, has_memcached, has_nutcracker, nutcracker_command
from .chaos_record import DiskUse, GatewayUse
from .chaos_series import FIRST_MEMBERS, NODES
from .chaos_target import LINK
from .full_cache import Addresses
from .memory_watch import MIB
from .network import CLIENT_PORT, Network
from .nodes import ClusterError, size_bytes

MEMCACHED_PORT, STATISTICS_PORT = 11_212, 11_213
RETRY_SECONDS = 2
SETTINGS = {
    "auto_eject_hosts": "true",
    "timeout": "1000",
    "server_failure_limit": "2",
    "server_retry_timeout": str(RETRY_SECONDS * 1000),
}


class ProxyTarget:
    def __init__(self, network: Network, directory: pathlib.Path, memory: str, workers: int):
        self.title = f"nutcracker and memcached {memcached.version()}, {memory} a node"
        self.network = network
        self.memory_bytes = size_bytes(memory)
        self.capacity_bytes = len(FIRST_MEMBERS) * self.memory_bytes
        self._directory, self._workers = directory, workers
        self._members = set(FIRST_MEMBERS)
        self._memcacheds: dict[str, Process] = {}
        self._proxies: dict[str, Process] = {}

    def clients(self, *names: str) -> Addresses:
        return {name: (_outside(name), CLIENT_PORT) for name in sorted(names or self._members)}

    def process_ids(self) -> dict[str, int]:
        # Copies, since another thread may start or stop a process meanwhile.
        kinds = {"memcached": dict(self._memcacheds), "nutcracker": dict(self._proxies)}
        return {f"{name} {kind}": each.process.pid for kind, found in kinds.items() for name, each in found.items()}

    def start(self, name: str) -> None:
        command = [
            *(memcached.PROGRAM, "-l", f"{_inside(name)},{_outside(name)}", "-p", str(MEMCACHED_PORT), "-U", "0"),
            *("-m", str(self.memory_bytes // MIB), "-t", str(self._workers)),
        ]
        self._launch(self._memcacheds, name, command, MEMCACHED_PORT)
        self._start_proxy(name)

    def stop(self, name: str) -> None:
        for processes in (self._proxies, self._memcacheds):
            if name in processes:
                processes.pop(name).end()

    def hot_restart(self, name: str) -> None:
        """Neither program has one."""
        self.stop(name)
        self.start(name)

    def kill(self, name: str) -> None:
        self._signal(name, signal.SIGKILL)
        self.stop(name)

    def pause(self, name: str) -> None:
        self._signal(name, signal.SIGSTOP)

    def resume(self, name: str) -> None:
        self._signal(name, signal.SIGCONT)

    def join(self, name: str) -> None:
        others = sorted(self._members)
        self._members.add(name)
        self.start(name)
        self._restart_proxies(others)

    def drain(self, name: str) -> None:
        self._members.remove(name)
        self._proxies.pop(name).end()
        self._restart_proxies(sorted(self._members))
        self.stop(name)

    def wait_recovered(self) -> None:
        for name, each in (*self._memcacheds.items(), *self._proxies.items()):
            if each.process.poll() is not None:
                raise ClusterError(f"a process of {name} exited with {each.process.returncode}")
        # The proxies do not say when they use an ejected server again.
        time.sleep(RETRY_SECONDS / 2)

    def was_evicted(self, key: str) -> bool:  # noqa: ARG002
        return False

    def counters(self) -> dict[str, int]:
        return {}

    def begin_run(self) -> None:
        pass

    def gateway_use(self) -> GatewayUse | None:
        return None

    def disk_use(self) -> DiskUse | None:
        return None

    def _restart_proxies(self, names: list[str]) -> None:
        for name in names:
            self._proxies.pop(name).end()
            self._start_proxy(name)

    def _start_proxy(self, name: str) -> None:
        place = self._directory / name
        place.mkdir(exist_ok=True)
        servers = [f"{_inside(member)}:{MEMCACHED_PORT}" for member in sorted(self._members)]
        command = nutcracker_command(place, f"{_outside(name)}:{CLIENT_PORT}", STATISTICS_PORT, servers, SETTINGS)
        self._launch(self._proxies, name, command, CLIENT_PORT)

    def _launch(self, processes: dict[str, Process], name: str, command: list[str], port: int) -> None:
        launcher = ("nsenter", f"--net={self.network.namespace(name)}")
        processes[name] = Process(command, port, None, host=_outside(name), launcher=launcher)
        processes[name].wait()

    def _signal(self, name: str, number: signal.Signals) -> None:
        for processes in (self._proxies, self._memcacheds):
            processes[name].process.send_signal(number)


def _inside(name: str) -> str:
    return proxy.mesh_address(NODES.index(name), 4)


def _outside(name: str) -> str:
    return proxy.out_address(NODES.index(name), 4)


@contextlib.contextmanager
def proxy_target(memory: str, workers: int) -> Iterator[ProxyTarget]:
    if not (has_memcached() and has_nutcracker()):
        raise ClusterError("memcached or nutcracker is not installed; run ops/setup bench")
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="henge-chaos-")))
        # The proxies do not run as root.
        directory.chmod(0o755)
        network = stack.enter_context(contextlib.closing(Network(list(NODES), link=LINK)))
        network.enter()
        target = ProxyTarget(network, directory, memory, workers)
        for name in NODES:
            stack.callback(target.stop, name)
        for name in FIRST_MEMBERS:
            target.start(name)
        yield target
