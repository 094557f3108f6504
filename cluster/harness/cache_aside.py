"""What the demo and the tests of cache-aside share: a database, and the settings of a running cluster."""

from __future__ import annotations

import contextlib
import json
import sqlite3
import threading
import time
import uuid
from collections.abc import Iterable

from .clients import Pymemcache
from .nodes import Cluster, ClusterError, poll

# Enough to reach every primary of a small cluster.
PROBE_KEYS = 20
PATIENCE_SECONDS = 60.0


class Database:
    """An SQLite table. The value of a row is a number that starts at 0 and rises with each update."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._connection = sqlite3.connect(":memory:", check_same_thread=False)
        self._connection.execute("CREATE TABLE products (name TEXT PRIMARY KEY, price INTEGER)")

    def close(self) -> None:
        self._connection.close()

    def query(self, name: str) -> int:
        with self._lock:
            row = self._connection.execute("SELECT price FROM products WHERE name = ?", (name,)).fetchone()
        return int(row[0]) if row else 0

    def update(self, name: str) -> int:
        """Commits, and returns the new value."""
        statement = "INSERT INTO products VALUES (?, 1) ON CONFLICT DO UPDATE SET price = price + 1 RETURNING price"
        with self._lock, self._connection:
            return int(self._connection.execute(statement, (name,)).fetchall()[0][0])


def configure(cluster: Cluster, **settings: object) -> None:
    """Replaces the section [cache-aside] of all nodes, and reloads those that run. Call it before their first start."""
    file = cluster.directory / "cache-aside.toml"
    lines = "".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items())
    file.write_text(f"[cache-aside]\n{lines}")
    for node in cluster.nodes:
        if "--config" not in node.arguments:
            node.arguments = (*node.arguments, "--config", str(file))
        if node.running and (done := cluster.run("reload", via=node.name)).returncode != 0:
            raise ClusterError(f"henge reload failed on {node.name}: {done.stdout}{done.stderr}")


def wait_observed(cluster: Cluster, prefix: str) -> None:
    """Waits until all nodes observe that prefix."""
    sample = f'henge_cache_aside_observed_misses_total{{prefix="{prefix}"}}'
    poll(
        f"the observation of {prefix}",
        time.monotonic() + PATIENCE_SECONDS,
        lambda: all(sample in cluster.metrics(name) for name in cluster.clients()),
    )


def wait_covered(addresses: Iterable[tuple[str, int]], prefix: str, *, is_covered: bool = True) -> None:
    """Waits until stale sets of keys with that prefix are stopped at all addresses, or stored at all of them."""

    def stops_stale_set(client: Pymemcache) -> bool:
        key = f"{prefix}probe:{uuid.uuid4().hex}"
        client.get(key)
        client.delete(key)
        client.set(key, b"stale")
        return client.get(key) is None

    for address in addresses:
        with contextlib.closing(Pymemcache(address)) as client:
            poll(
                f"cache-aside {'on' if is_covered else 'off'} for {prefix}",
                time.monotonic() + PATIENCE_SECONDS,
                lambda: all(stops_stale_set(client) == is_covered for _ in range(PROBE_KEYS)),
            )
