"""One write after the other, by a process of its own, through all nodes in turn: how long the slowest took.

The checked load has many threads in one interpreter, and each of them can wait some ten milliseconds for the others. Who
wants to know what a client waits for asks from outside.

    cluster/harness/pace.py HOST:PORT… [--key KEY]…    until standard input ends; prints counts and milliseconds as JSON
"""

from __future__ import annotations

import argparse
import json
import select
import socket
import subprocess
import sys
import time
from types import TracebackType
from typing import Sequence

KEYS = 20_000
PAUSE_SECONDS = 0.001


class Pace:
    """Such a process, beside whatever the block does; `figures` are there once it has ended."""

    def __init__(self, addresses: dict[str, tuple[str, int]], keys: Sequence[str] = ()):
        self.arguments = [f"{host}:{port}" for host, port in addresses.values()] + [f"--key={key}" for key in keys]
        self.figures: dict[str, float] = {}

    def __enter__(self) -> Pace:
        self._process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", sys.executable, __file__, *self.arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        return self

    def __exit__(self, kind: type[BaseException] | None, problem: object, trace: TracebackType | None) -> None:
        output, _ = self._process.communicate(timeout=30)
        if kind is None:
            self.figures = json.loads(output.splitlines()[-1])

    def wait_started(self) -> None:
        """Returns when the process is about to send its first write."""
        self._process.stdout.readline()

    def line(self) -> str:
        return "{writes:,} writes one by one: p99.9 {p999:.1f} ms, longest {longest:.1f} ms".format(**self.figures)


def write(connections: dict[str, socket.socket], place: str, key: str) -> bool:
    """Whether that node has stored it. One that is stopping or has ended has not: the next one is asked."""
    try:
        if place not in connections:
            host, _, port = place.rpartition(":")
            connections[place] = socket.create_connection((host, int(port)), timeout=5)
            connections[place].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connections[place].sendall(f"set {key} 0 0 2\r\nab\r\n".encode())
        answer = b""
        while not answer.endswith(b"\r\n"):
            part = connections[place].recv(256)
            if not part:
                raise ConnectionResetError
            answer += part
        return answer == b"STORED\r\n"
    except OSError:
        connections.pop(place, None)
        return False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("places", nargs="+", metavar="HOST:PORT")
    parser.add_argument("--key", action="append", help="one of the keys to write; some thousand where none is named")
    options = parser.parse_args()
    places, keys = options.places, options.key or [f"pace:{index}" for index in range(KEYS)]
    connections: dict[str, socket.socket] = {}
    times: list[float] = []
    turn = 0
    print("started", flush=True)
    while not times or not select.select([sys.stdin], [], [], 0)[0]:
        began = time.monotonic()
        while not write(connections, places[turn % len(places)], keys[len(times) % len(keys)]):
            turn += 1
        turn += 1
        times.append(time.monotonic() - began)
        time.sleep(PAUSE_SECONDS)
    times.sort()
    ranks = {"p99": len(times) * 99 // 100, "p999": len(times) * 999 // 1000, "longest": -1}
    print(json.dumps({"writes": len(times), **{name: times[rank] * 1e3 for name, rank in ranks.items()}}))


if __name__ == "__main__":
    main()
