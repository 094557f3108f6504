"""Loopback ports that stay free while a node is down.

The kernel gives ports of the ephemeral range (from 32768) to outgoing connections, so a node that restarts could find
its own taken by a client. Ports below the range are only taken by whoever asks for them.
"""

from __future__ import annotations

import os
import random
import socket

FIRST, LAST = 14_000, 31_999
# Those of `cluster/up`, which asks for them by number.
_FIXED = range(21_211, 21_285)
# "FIRST-LAST" narrows the range. It is a variable so that child processes keep to it too.
_VARIABLE = "CLUSTER_PORTS"
_given: set[int] = set()


def _allowed() -> range:
    first, _, last = os.environ.get(_VARIABLE, f"{FIRST}-{LAST}").partition("-")
    return range(int(first), int(last) + 1)


def shares(count: int) -> list[range]:
    """Divides the ports among processes that run at the same time."""
    allowed = _allowed()
    size = len(allowed) // count
    return [allowed[index * size : (index + 1) * size] for index in range(count)]


def restrict(share: range) -> None:
    """From now on `free` returns only these ports, here and in child processes."""
    os.environ[_VARIABLE] = f"{share[0]}-{share[-1]}"


def forget() -> None:
    """Lets `free` return ports again that it has returned before. Call it when nothing uses them any more."""
    _given.clear()


def is_free(port: int) -> bool:
    """Whether both a TCP listener and a UDP socket can have the port on 127.0.0.1 now."""
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with socket.socket(socket.AF_INET, kind) as probe:
            if kind == socket.SOCK_STREAM:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                return False
    return True


def text_of(address: tuple[str, int]) -> str:
    """Host and port as commands take them."""
    host, port = address
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def free(count: int) -> list[int]:
    """`count` ports that nobody uses and that this process has not been given before."""
    chance = random.SystemRandom()
    ports: list[int] = []
    allowed = _allowed()
    for _ in range(20_000):
        port = chance.choice(allowed)
        if port not in _given and port not in _FIXED and is_free(port):
            _given.add(port)
            ports.append(port)
            if len(ports) == count:
                return ports
    raise RuntimeError(f"no {count} free ports between {allowed[0]} and {allowed[-1]}")
