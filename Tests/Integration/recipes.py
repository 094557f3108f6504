"""What the tests of operator faults share: a pipelined client, the acknowledged values, and the check for service.

Each measured recovery is reported as one line: `service: FAULT: 1.23 s (limit 5 s)`. Stalls of the host extend
the limits; see `stalls.TimeLimit`.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import itertools
import pathlib
import shutil
import socket
import time
from collections.abc import Callable, Iterable, Iterator

import support
from harness import clocks, nodes
from harness.nodes import Cluster, Node, placement
from stalls import TimeLimit

SERVICE_SECONDS = 5.0
KEYS = [f"key:{index}" for index in range(600)]
YEAR = 365 * 24 * 3600
# Enough to notice that a twentieth of the slices is not served.
PROBE_KEYS = 100
# How long a probe waits for a node before it tries again.
PROBE_SECONDS = 0.5

_probe_numbers = itertools.count()


class Client:
    """One connection. Commands for many keys are sent at once."""

    def __init__(self, node: Node, timeout: float = 10.0):
        self._socket = socket.create_connection(node.client, timeout=timeout)
        self._replies = self._socket.makefile("rb")

    def close(self) -> None:
        self._replies.close()
        self._socket.close()

    def send(self, commands: Iterable[str]) -> None:
        self._socket.sendall("".join(f"{command}\r\n" for command in commands).encode())

    def line(self) -> str:
        line = self._replies.readline()
        if not line:
            raise ConnectionError("the node closed the connection")
        return line.decode().rstrip()

    def ask(self, commands: list[str]) -> list[str]:
        """The replies to commands that are answered with one line each."""
        self.send(commands)
        return [self.line() for _ in commands]

    def values(self, count: int) -> Iterator[tuple[str, str]]:
        """The hits among the replies to so many `get` commands."""
        while count:
            words = self.line().split()
            if words[0] == "VALUE":
                yield words[1], self.line()
            else:
                count -= 1


def set_command(key: str, value: str, ttl: int = 0) -> str:
    return f"set {key} 0 {ttl} {len(value)}\r\n{value}"


def ask(node: Node, commands: list[str], timeout: float = 10.0) -> list[str]:
    with contextlib.closing(Client(node, timeout)) as client:
        return client.ask(commands)


def read(node: Node, keys: list[str]) -> dict[str, str]:
    """The hits. Raises OSError if the node does not answer."""
    with contextlib.closing(Client(node)) as client:
        client.send(f"get {key}" for key in keys)
        return dict(client.values(len(keys)))


def try_read(node: Node, keys: list[str], timeout: float = PROBE_SECONDS) -> dict[str, str]:
    """The hits that arrive before the node refuses or stalls."""
    hits = {}
    with contextlib.suppress(OSError), contextlib.closing(Client(node, timeout)) as client:
        client.send(f"get {key}" for key in keys)
        for key, value in client.values(len(keys)):
            hits[key] = value
    return hits


def is_ready(node: Node) -> bool:
    try:
        return nodes.http_get(node.admin, "/readyz")[0] == 200
    except OSError:
        return False


def keys_of(primary: Node, count: int) -> list[str]:
    """So many of `KEYS` whose primary is this node."""
    return list(itertools.islice((key for key in KEYS if placement(primary, key)["holder"] == primary.name), count))


def running(cluster: Cluster) -> list[Node]:
    return [node for node in cluster.nodes if node.running]


def followers(cluster: Cluster) -> list[Node]:
    """The running nodes without the leader of the cluster log."""
    leader = cluster.status(running(cluster)[0].name)["leader"]
    return [node for node in running(cluster) if node.name != leader]


def set_seeds(targets: Iterable[Node], seeds: Iterable[Node]) -> None:
    text = ",".join(seed.cluster_address for seed in seeds)
    for node in targets:
        node.seeds = text


def copy_directory(source: pathlib.Path, target: pathlib.Path) -> None:
    """Replaces `target` with a copy of a data directory."""
    if target.exists():
        shutil.rmtree(target)
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.sock"))


def back_up(node: Node) -> None:
    copy_directory(node.data, node.data.with_name("backup"))


def restore(node: Node) -> None:
    copy_directory(node.data.with_name("backup"), node.data)


def wipe(node: Node) -> None:
    shutil.rmtree(node.data)


class ClockCluster(Cluster):
    """Nodes on loopback, each with clocks that the test can set."""

    def __init__(self, henge: str, count: int, **options) -> None:
        super().__init__(henge, count, **options)
        library = clocks.build(self.directory)
        self.clocks = {node.name: clocks.Clock(library, self.directory / f"{node.name}.clock") for node in self.nodes}

    def launcher(self, node: Node) -> list[str]:
        return self.clocks[node.name].launcher()


class RecipeTest(support.ClusterTest):
    """Remembers the last acknowledged value of each key. A read may return that value or miss, and nothing else."""

    def setUp(self) -> None:
        # None for a deleted key.
        self.acknowledged: dict[str, str | None] = {}

    def cluster(self, count: int = 3, *, start: bool = True, **options) -> Cluster:
        return super().cluster(count, start=start, **{"memory": "32M", **options})

    # MARK: processes

    def start(self, cluster: Cluster, *targets: Node) -> None:
        for node in targets:
            cluster.start(node.name)

    def start_settled(self, cluster: Cluster, *targets: Node) -> None:
        self.start(cluster, *targets)
        cluster.wait_ready([node.name for node in targets])
        cluster.wait_settled()

    def kill(self, cluster: Cluster, *targets: Node) -> None:
        """Kills the nodes at the same moment."""
        for node in targets:
            node.process.kill()
        for node in targets:
            cluster.wait_exit(node.name, 5)

    def stop(self, cluster: Cluster, node: Node) -> None:
        self.assertEqual(cluster.stop(node.name), 0, cluster.log_tail(node.name))

    def drain(self, cluster: Cluster, node: Node) -> None:
        via = next(other for other in running(cluster) if other is not node)
        done = cluster.run("drain", node.name, "--yes", via=via.name)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertEqual(cluster.wait_exit(node.name, 30), 0, cluster.log_tail(node.name))
        cluster.wait_settled()

    # MARK: values

    def write(self, node: Node, value: str, keys: list[str] = KEYS, ttl: int = 0) -> None:
        self.assertEqual(set(ask(node, [set_command(key, value, ttl) for key in keys])), {"STORED"})
        self.acknowledged.update(dict.fromkeys(keys, value))

    def delete(self, node: Node, keys: list[str]) -> None:
        self.assertLessEqual(set(ask(node, [f"delete {key}" for key in keys])), {"DELETED", "NOT_FOUND"})
        self.acknowledged.update(dict.fromkeys(keys))

    def change(self, node: Node, value: str = "new") -> None:
        """Deletes a third of `KEYS` and overwrites the others."""
        self.delete(node, KEYS[: len(KEYS) // 3])
        self.write(node, value, KEYS[len(KEYS) // 3 :])

    def assert_not_stale(self, node: Node, hits: dict[str, str]) -> None:
        stale = [(key, value) for key, value in hits.items() if value != self.acknowledged[key]]
        if stale:
            self.fail(f"{node.name} served {len(stale)} stale values, such as {stale[:3]}")

    def lost(self, node: Node) -> list[str]:
        """The acknowledged keys that miss. Fails if a value is stale."""
        hits = read(node, list(self.acknowledged))
        self.assert_not_stale(node, hits)
        return [key for key, value in self.acknowledged.items() if value is not None and key not in hits]

    def assert_nothing_lost(self, cluster: Cluster) -> None:
        for node in running(cluster):
            lost = self.lost(node)
            if lost:
                self.fail(f"{len(lost)} keys miss at {node.name}, such as {lost[:3]}\n{self.logs(cluster)}")

    # MARK: service

    def assert_service(
        self,
        cluster: Cluster,
        fault: str,
        *,
        on: list[Node] | None = None,
        since: float | None = None,
        limit: float = SERVICE_SECONDS,
    ) -> None:
        """Within `limit` seconds of the fault's end (now, or `since`), the nodes (all that run, or `on`) are ready and
        serve as one cluster. None of them returns a stale value meanwhile."""
        targets, time_limit = on or running(cluster), TimeLimit(limit, cluster.process_ids().values, since)
        while (problem := self._probe(cluster, targets, PROBE_SECONDS)) and not time_limit.is_over():
            time.sleep(0.05)
        took = time_limit.elapsed
        support.reports.append(f"service: {fault}: {'none after ' if problem else ''}{took:.2f} s (limit {limit:g} s)")
        with self._with_logs(cluster):
            self.assertIsNone(problem, f"no service within {limit:g} s")
            time_limit.assert_kept("service")
        for node in targets:
            self.lost(node)

    def assert_steady(self, cluster: Cluster, seconds: float) -> None:
        """All running nodes keep serving as one cluster for so long."""
        targets, over = running(cluster), support.deadline(seconds)
        while not over():
            if problem := self._probe(cluster, targets, SERVICE_SECONDS):
                self.fail(f"the service was interrupted: {problem}\n{self.logs(cluster)}")
            time.sleep(0.05)

    def assert_not_ready(self, targets: list[Node], seconds: float) -> None:
        over = support.deadline(seconds)
        while not over():
            for node in targets:
                self.assertTrue(node.running, f"{node.name} has exited")
                self.assertFalse(is_ready(node), f"{node.name} is ready without a quorum of its cluster")
            time.sleep(0.05)

    def wait(self, cluster: Cluster, what: str, check: Callable[[], object], seconds: float = SERVICE_SECONDS) -> None:
        with self._with_logs(cluster):
            TimeLimit(seconds, cluster.process_ids().values).wait(what, check)

    @contextlib.contextmanager
    def _with_logs(self, cluster: Cluster) -> Iterator[None]:
        try:
            yield
        except AssertionError as problem:
            raise self.failureException(f"{problem}\n{self.logs(cluster)}") from None

    def logs(self, cluster: Cluster) -> str:
        return "".join(cluster.log_tail(node.name, 8) for node in cluster.nodes)

    def _probe(self, cluster: Cluster, targets: list[Node], timeout: float) -> str | None:
        """Writes new keys through each node and reads them through the next. Returns what did not work."""
        probes = [[f"probe:{next(_probe_numbers)}" for _ in range(PROBE_KEYS)] for _ in targets]

        def write(node: Node, keys: list[str]) -> str | None:
            self.assertTrue(node.running, f"{node.name} has exited\n{cluster.log_tail(node.name)}")
            self.assert_not_stale(node, try_read(node, list(self.acknowledged), timeout))
            if not is_ready(node):
                return f"{node.name} is not ready"
            try:
                errors = set(ask(node, [set_command(key, "x") for key in keys], timeout)) - {"STORED"}
            except OSError as error:
                errors = {str(error)}
            return f"writes through {node.name} fail: {min(errors)}" if errors else None

        def read_back(node: Node, keys: list[str]) -> str | None:
            missing = len(keys) - len(try_read(node, keys, timeout))
            return f"{node.name} misses {missing} of {len(keys)} keys written through another node" if missing else None

        with concurrent.futures.ThreadPoolExecutor(len(targets)) as pool:
            problems = list(filter(None, pool.map(write, targets, probes)))
            problems = problems or list(filter(None, pool.map(read_back, targets, probes[1:] + probes[:1])))
        return "; ".join(problems) or None
