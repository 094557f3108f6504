"""The last part of `cluster/demo`: a slow reader races an updater, without cache-aside and with it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from . import cache_aside
from .clients import Pymemcache
from .nodes import Cluster, ClusterError

PREFIX = "product:"


def show(cluster: Cluster, say: Callable[[str], None]) -> None:
    """The nodes must have started with `cache_aside.configure`."""
    say("a slow reader at n1 races an updater at n2, without cache-aside, as on memcached")
    _race(cluster, f"{PREFIX}tea", say)
    say(f'setting cache-aside.prefixes = ["{PREFIX}"] on all nodes: henge reload')
    cache_aside.configure(cluster, prefixes=[PREFIX])
    cache_aside.wait_covered(cluster.clients().values(), PREFIX)
    say("the same race with cache-aside")
    if _race(cluster, f"{PREFIX}coffee", say):
        raise ClusterError("a stale set was stored although cache-aside is on")
    print(flush=True)


def _race(cluster: Cluster, key: str, say: Callable[[str], None]) -> bool:
    """Returns whether the next reader got an old price."""
    with contextlib.ExitStack() as stack:
        database = stack.enter_context(contextlib.closing(cache_aside.Database()))
        reader, updater, later = (stack.enter_context(contextlib.closing(Pymemcache(n.client))) for n in cluster.nodes)
        database.update(key)
        reader.get(key)
        old = database.query(key)
        say(f"  reader:   get {key} misses; the database says {old}")
        new = database.update(key)
        updater.delete(key)
        say(f"  updater:  commits {new}; delete {key}")
        reader.set(key, b"%d" % old)
        say(f"  reader:   set {key} {old} is answered with STORED")
        cached = later.get(key)
        if cached is None:
            say(f"  next get: misses; the database says {database.query(key)}, the current price")
        else:
            say(f"  next get: hits {cached.decode()}, an outdated price")
        return cached is not None
