"""A library at its default settings that sets, gets and deletes until its standard input ends.

    PROGRAM LIBRARY ADDRESS…

It prints `ready` after each cycle, a line that begins with `FAILED` for each fault, and at the end `cycles N`. A
cycle reads the value that the cycle before wrote, writes the next one, deletes the old one, and reads that again. Where
MEMCACHE_USERNAME and MEMCACHE_PASSWORD are in the environment, it logs in. The programs in other languages do the same.

gomemcache and Dalli have timeouts of a second or less. Their programs print `TIMEOUT BEGAN ENDED KIND: TEXT` for one,
with Unix times. KIND is `read`, `write`, or `repeated` if the library repeats the call by itself.
"""

from __future__ import annotations

import contextlib
import os
import select
import sys
from collections.abc import Iterator
from typing import Any


class Emcache:
    def __init__(self, servers: list[tuple[str, int]]):
        import asyncio

        import emcache

        self._wait = asyncio.new_event_loop().run_until_complete
        self._client = self._wait(emcache.create_client([emcache.MemcachedHostAddress(*each) for each in servers]))

    def get(self, key: str) -> bytes | None:
        item = self._wait(self._client.get(key.encode()))
        return item and item.value

    def set(self, key: str, value: bytes) -> None:
        self._wait(self._client.set(key.encode(), value))

    def delete(self, key: str) -> None:
        self._wait(self._client.delete(key.encode()))


class MetaMemcache:
    def __init__(self, servers: list[tuple[str, int]]):
        from meta_memcache import CacheClient, ServerAddress, connection_pool_factory_builder

        addresses = [ServerAddress(*each) for each in servers]
        self._client = CacheClient.cache_client_from_servers(addresses, connection_pool_factory_builder())
        self.get, self.delete = self._client.get, self._client.delete

    def set(self, key: str, value: bytes) -> None:
        self._client.set(key, value, ttl=1_000)


def connect(name: str, addresses: list[str]) -> Any:
    user, password = os.environ.get("MEMCACHE_USERNAME"), os.environ.get("MEMCACHE_PASSWORD")
    login = {"binary": True, "username": user, "password": password} if user else {}
    if name == "python-memcached":
        import memcache

        return memcache.Client(addresses)
    if name == "pymemcache":
        import pymemcache

        if len(addresses) == 1:
            return pymemcache.Client(addresses[0])
        return pymemcache.HashClient(addresses)
    if name.startswith("pylibmc"):
        import pylibmc

        return pylibmc.Client(addresses, **{"binary": name == "pylibmc-binary", **login})
    if name == "binary-memcached":
        import bmemcached

        return bmemcached.DistributedClient(addresses)
    if adapter := {"emcache": Emcache, "meta-memcache": MetaMemcache}.get(name):
        return adapter([(host, int(port)) for host, port in (each.split(":") for each in addresses)])
    from django.conf import settings

    backend = "django.core.cache.backends.memcached." + ("PyLibMCCache" if user else "PyMemcacheCache")
    settings.configure(CACHES={"default": {"BACKEND": backend, "LOCATION": addresses, "OPTIONS": login}})
    from django.core.cache import cache

    return cache


@contextlib.contextmanager
def reported() -> Iterator[None]:
    try:
        yield
    except Exception as problem:
        print(f"FAILED {problem!r}", flush=True)


def main() -> None:
    cache = connect(sys.argv[1], sys.argv[2:])
    prefix, cycle = f"steady:{os.getpid()}:", 0
    cache.set(f"{prefix}0", b"value")
    while not select.select([sys.stdin], [], [], 0.05)[0]:
        old, cycle = f"{prefix}{cycle}", cycle + 1
        with reported():
            assert cache.get(old) == b"value", "miss"
        with reported():
            cache.set(f"{prefix}{cycle}", b"value")
        with reported():
            cache.delete(old)
            assert cache.get(old) is None, "readable after its delete"
        print("ready", flush=True)
    print("cycles", cycle)


main()
