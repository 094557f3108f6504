"""An application that reads through a library at its default settings, and whose threads the test controls.

    PROGRAM LIBRARY PORT THREADS

Each thread connects to the test at 127.0.0.1:PORT, reads a line with the cache's address, and then serves requests:

    fetch KEY     It answers `value VALUE`. After a miss it first sends `query`, reads the row, and stores that.
    delete KEY    It answers `deleted` once the cache has acknowledged the delete.
    set KEY ROW   It answers `stored` once the cache has acknowledged the set. Only Django, Rails and PHP have it.

Each is answered with `error TEXT` if the library reports a failure. The programs in other languages do the same.
Django, Rails and PHP also take several addresses, separated by commas.
"""

from __future__ import annotations

import socket
import sys
import threading
from collections.abc import Callable
from typing import Any


class Plain:
    def __init__(self, library: str, address: str):
        self.cache: Any
        self.acknowledged: dict[str, bool] = {}
        if library == "pymemcache":
            import pymemcache

            # Its default is noreply, for sets too.
            self.cache, self.acknowledged = pymemcache.Client(address), {"noreply": False}
        else:
            import pylibmc

            self.cache = pylibmc.Client([address])

    def fetch(self, key: str, query: Callable[[], bytes]) -> bytes:
        value = self.cache.get(key)
        if value is None:
            value = query()
            self.cache.set(key, value)
        return value

    def delete(self, key: str) -> None:
        self.cache.delete(key, **self.acknowledged)


class Django:
    """Django closes its connections at the end of each web request.

    `get_or_set` refills by `add`. The library `django-set` refills by `set`, as the template tag `cache` does.
    """

    def __init__(self, library: str, address: str):
        from django.core.cache.backends.memcached import PyMemcacheCache

        self.cache, self.adds = PyMemcacheCache(address, {}), library == "django"

    def fetch(self, key: str, query: Callable[[], bytes]) -> bytes:
        try:
            if self.adds:
                return self.cache.get_or_set(key, query)
            if (value := self.cache.get(key)) is None:
                self.cache.set(key, value := query())
            return value
        finally:
            self.cache.close()

    def delete(self, key: str) -> None:
        try:
            self.cache.delete(key)
        finally:
            self.cache.close()

    def set(self, key: str, row: bytes) -> None:
        try:
            self.cache.set(key, row)
        finally:
            self.cache.close()


def serve(library: str, port: int, starting: threading.Lock) -> None:
    with socket.create_connection(("127.0.0.1", port)) as test, test.makefile("rb") as lines:
        address = lines.readline().decode().strip()
        # Django's modules cannot be imported by several threads at once.
        with starting:
            cache = (Django if library.startswith("django") else Plain)(library, address)

        def query() -> bytes:
            test.sendall(b"query\n")
            return lines.readline().strip()

        for line in lines:
            verb, key, *row = line.decode().split()
            try:
                if verb == "fetch":
                    answer = b"value " + cache.fetch(key, query)
                elif verb == "set":
                    cache.set(key, row[0].encode())
                    answer = b"stored"
                else:
                    cache.delete(key)
                    answer = b"deleted"
            except Exception as problem:
                answer = f"error {problem!r}".encode()
            test.sendall(answer + b"\n")


def main() -> None:
    starting = threading.Lock()
    arguments = sys.argv[1], int(sys.argv[2]), starting
    threads = [threading.Thread(target=serve, args=arguments) for _ in range(int(sys.argv[3]))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


main()
