"""Invalidates groups of keys in Django's default cache. See docs/groups.md."""

import secrets
import socket
from collections.abc import Callable, Sequence
from typing import Any

from django.conf import settings  # type: ignore[import-not-found]
from django.core.cache import cache  # type: ignore[import-not-found]


def fetch_in_groups(key: str, groups: Sequence[str], timeout: int, query: Callable[[], Any]) -> Any:
    """Returns the cached result of `query`, unless one of the groups was invalidated since."""
    names = [f"group:{group}" for group in groups]
    found = cache.get_many([key, *names])
    # The tokens must be from before the query.
    tokens = [found.get(name) or cache.get_or_set(name, secrets.token_hex(8), None) for name in names]
    if key in found and found[key]["tokens"] == tokens:
        return found[key]["value"]
    value = query()
    cache.set(key, {"tokens": tokens, "value": value}, timeout)
    return value


def invalidate_group(group: str) -> None:
    """Call it after the commit."""
    cache.delete(f"group:{group}")


def flush_prefix(prefix: str) -> None:
    """Removes the keys that begin with `prefix`, within KEY_PREFIX and VERSION. Raises unless they are gone."""
    if not prefix:
        raise ValueError("the prefix is empty")
    key = cache.make_key(prefix)
    cache.validate_key(key)
    config = settings.CACHES["default"]
    options, location = config.get("OPTIONS", {}), config["LOCATION"]
    server = location.replace(";", ",").split(",")[0] if isinstance(location, str) else location[0]
    with _connect(server.removeprefix("unix:")) as connection, connection.makefile("rb") as replies:

        def ask(request: str, expected: bytes) -> None:
            connection.sendall(f"{request}\r\n".encode())
            if (reply := replies.readline().strip()) != expected:
                raise RuntimeError(f"could not flush {key}: {reply!r}")

        if "username" in options:
            login = f"{options['username']} {options['password']}"
            ask(f"set login 0 0 {len(login.encode())}\r\n{login}", b"STORED")
        ask(f"flush_prefix {key}", b"OK")


def _connect(server: str) -> socket.socket:
    if not server.startswith("/"):
        host, _, port = server.rpartition(":")
        return socket.create_connection((host.strip("[]"), int(port)), timeout=10)
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(10)
    connection.connect(server)
    return connection
