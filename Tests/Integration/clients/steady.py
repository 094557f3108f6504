"""A library at its default settings that sets, gets and deletes until its standard input ends.

    PROGRAM LIBRARY ADDRESS…

It prints `ready` after its first cycle, a line that begins with `FAILED` for each fault, and at the end `cycles N`. A
cycle reads the value that the cycle before wrote, writes the next one, deletes the old one, and reads that again. Where
MEMCACHE_USERNAME and MEMCACHE_PASSWORD are in the environment, it logs in. The programs in other languages do the same.

gomemcache and Dalli have timeouts of a second or less. Their programs print `TIMEOUT BEGAN ENDED KIND: TEXT` for one,
with Unix times. KIND is `read`, `write`, or `repeated` if the library repeats the call by itself.
"""

from __future__ import annotations

import os
import select
import sys
from typing import Any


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
    if name == "pylibmc":
        import pylibmc

        return pylibmc.Client(addresses, **login)
    from django.conf import settings

    backend = "django.core.cache.backends.memcached." + ("PyLibMCCache" if user else "PyMemcacheCache")
    settings.configure(CACHES={"default": {"BACKEND": backend, "LOCATION": addresses, "OPTIONS": login}})
    from django.core.cache import cache

    return cache


def main() -> None:
    cache = connect(sys.argv[1], sys.argv[2:])
    prefix, cycle = f"steady:{os.getpid()}:", 0
    cache.set(f"{prefix}0", b"value")
    while not select.select([sys.stdin], [], [], 0.05)[0]:
        old, cycle = f"{prefix}{cycle}", cycle + 1
        try:
            if cache.get(old) != b"value":
                print("FAILED miss", flush=True)
            cache.set(f"{prefix}{cycle}", b"value")
            cache.delete(old)
            if cache.get(old) is not None:
                print("FAILED readable after its delete", flush=True)
        except Exception as problem:
            print(f"FAILED {problem!r}", flush=True)
        if cycle == 1:
            print("ready", flush=True)
    print("cycles", cycle)


main()
