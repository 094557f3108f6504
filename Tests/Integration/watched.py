"""What the tests of alerts share: a cluster with its Prometheus, light traffic, and what is done to nodes."""

from __future__ import annotations

import contextlib
import itertools
import os
import pathlib
import threading
from typing import Callable, ContextManager, Iterator

from harness.clients import NodeError, Pymemcache
from harness.gateways import Gateway
from harness.nodes import Cluster, Node
from prometheus import Prometheus
from support import ClusterTest


class WatchedTest(ClusterTest):
    """One cluster a test, `watched`, and its `prometheus`."""

    def watch(self, count: int, *, start: bool = True, patience: int = 1, **options) -> Cluster:
        self.watched = cluster = self.cluster(count, start=False, **options)
        self.prometheus = self.enterContext(Prometheus(cluster, patience))
        for node in cluster.nodes:
            node.data.mkdir(parents=True, exist_ok=True)
            node.arguments = ("--config", str(settings_file(node)))
            # So a fault stays what it is, however long the test looks at it.
            self.set_fill_delay(node, "1h")
        if start:
            self.start(*(node.name for node in cluster.nodes))
            self.prometheus.wait_turn()
        return cluster

    def start(self, *names: str) -> None:
        for name in names:
            self.watched.start(name)
        self.watched.wait_ready(list(names))
        self.watched.wait_settled()

    def restart(self, name: str) -> None:
        self.assertEqual(self.watched.stop(name), 0)
        self.start(name)

    def kill(self, *names: str) -> None:
        for name in names:
            self.watched.kill(name)

    def prevent_relay(self, relay: str, target: str) -> None:
        """Makes their link too slow for the probe of a relay, but not for leases."""
        self.watched.network.set([relay, target], [relay, target], delay=0.11)

    def order(self, *arguments: str, via: str = "n1") -> None:
        """A command that must succeed."""
        done = self.watched.run(*arguments, via=via)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def set_fill_delay(self, node: Node, delay: str) -> None:
        settings_file(node).write_text(f'[cluster]\nname = "shop"\nfill-delay = "{delay}"\n')
        if node.running:
            self.order("reload", via=node.name)


def settings_file(node: Node) -> pathlib.Path:
    return node.data.with_name("henge.toml")


@contextlib.contextmanager
def repeating(step: Callable[[int], object], pause_seconds: float) -> Iterator[None]:
    """Calls `step` with 0, 1, 2, … in a thread, for as long as the context lasts."""
    ended = threading.Event()

    def run() -> None:
        for turn in itertools.count():
            step(turn)
            if ended.wait(pause_seconds):
                return

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@contextlib.contextmanager
def traffic(node: Node | Gateway, requests: Callable[[Pymemcache, int], object]) -> Iterator[None]:
    """A client that makes its requests up to a hundred times a second, and outlasts faults."""

    def step(turn: int) -> None:
        with contextlib.suppress(NodeError):
            requests(client, turn)

    with contextlib.closing(Pymemcache(node.client)) as client, repeating(step, 0.01):
        yield


def shoppers(node: Node | Gateway) -> ContextManager[None]:
    """Writes, and reads that all hit."""

    def requests(client: Pymemcache, turn: int) -> None:
        key = f"session:{turn % 500}"
        client.set(key, bytes(300))
        for _ in range(4):
            client.get(key)

    return traffic(node, requests)


def flood(node: Node, value_bytes: int = 50_000) -> ContextManager[None]:
    """Up to a hundred values a second that nobody reads, and that do not compress."""
    return traffic(node, lambda client, turn: client.set(f"report:{turn}", os.urandom(value_bytes)))
