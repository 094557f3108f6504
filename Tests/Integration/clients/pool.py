"""An application that uses a pool with the settings of docs/migrating.md: no failover, and timeouts of 2 s.

    pool.py LIBRARY HOST:PORT…

It reads lines `get|set|add|delete|incr KEY VALUE`, and answers each with a line: the value or number, `ok`, `none` for
a miss or a refused `add`, or `error TEXT`.
"""

import sys

import pylibmc
import pymemcache

library, *addresses = sys.argv[1:]
if library == "pylibmc":
    timeouts = {"connect_timeout": 2000, "_poll_timeout": 2000, "retry_timeout": 1}
    cache = pylibmc.Client(addresses, binary=True, behaviors={"ketama": True, "tcp_nodelay": True, **timeouts})
else:
    # It ejects a server after `retry_attempts`, and skips it silently for `retry_timeout`.
    options = {"retry_attempts": sys.maxsize, "retry_timeout": 0, "timeout": 2, "connect_timeout": 2}
    cache = pymemcache.HashClient(addresses, default_noreply=False, **options)


def answer(verb: str, key: str, value: str) -> object:
    if verb == "get":
        return (cache.get(key) or b"none").decode()
    if verb == "set":
        return "ok" if cache.set(key, value.encode(), 3600) else "error not stored"
    if verb == "add":
        return "ok" if cache.add(key, value.encode(), 3600) else "none"
    if verb == "incr":
        return cache.incr(key, 1) or "none"
    cache.delete(key)
    return "ok"


for line in sys.stdin:
    try:
        print(answer(*line.split()), flush=True)
    except pylibmc.NotFound:
        print("none", flush=True)
    except (OSError, pylibmc.Error, pymemcache.MemcacheError) as problem:
        print(f"error {problem!r}", flush=True)
