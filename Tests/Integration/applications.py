"""Real libraries that read an SQLite database through the cache; `clients/fetch.py` describes the programs.

The test answers their queries, so it decides when a slow reader goes on, and knows which rows are outdated.
"""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import random
import signal
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator

import support
from harness import nodes
from harness.cache_aside import Database
from harness.ports import text_of
from test_clients import CLIENTS, GO, JAR, PYTHON

# Libraries whose threads have a connection each.
DEDICATED = ("pymemcache", "pylibmc", "django", "php")
PATIENCE_SECONDS = 120.0
LOAD_KEYS, UPDATE_SHARE, QUERY_SECONDS_MAX = 12, 0.08, 0.03


class LibraryError(Exception):
    """The library has reported a failure, such as a timeout."""


def _command(library: str, built: pathlib.Path) -> list[str]:
    if library == "gomemcache":
        build = ["/usr/bin/go", "build", "-o", built / "fetch", CLIENTS / "fetch.go"]
        subprocess.run(build, env={**os.environ, **GO}, check=True)
        return [str(built / "fetch")]
    if library == "spymemcached":
        subprocess.run(["/usr/bin/javac", "-d", built, "-cp", JAR, CLIENTS / "Fetch.java"], check=True)
        return ["/usr/bin/java", "-XX:TieredStopAtLevel=1", "-cp", f"{built}:{JAR}", "Fetch"]
    if library.startswith("rails"):
        return ["/usr/bin/ruby", str(CLIENTS / "fetch.rb")]
    return ["/usr/bin/php", str(CLIENTS / "fetch.php")] if library == "php" else [PYTHON, str(CLIENTS / "fetch.py")]


class Thread:
    """A thread of an application."""

    def __init__(self, connection: socket.socket, database: Database, log: pathlib.Path):
        self.connection, self._database, self._log = connection, database, log
        self._lines = connection.makefile("r")
        self._key = ""
        # The result of the query that the thread waits for.
        self._row: int | None = None

    def close(self) -> None:
        self._lines.close()
        self.connection.close()

    def send(self, line: str) -> None:
        self.connection.sendall(f"{line}\n".encode())

    def _receive(self) -> str:
        line = ""
        with contextlib.suppress(ConnectionResetError):
            line = self._lines.readline().strip()
        if not line:
            raise EOFError(f"the application has ended: {self._log.read_text()[-2000:]}")
        if line.startswith("error "):
            raise LibraryError(line)
        return line

    def ask(self, key: str) -> None:
        self._key = key
        self.send(f"fetch {key}")

    def outcome(self) -> int | None:
        """The value of a hit. After a miss, the query runs now, but the thread gets its row only by `refill`."""
        line = self._receive()
        if line != "query":
            return int(line.removeprefix("value "))
        self._row = self._database.query(self._key)
        return None

    def begin(self, key: str) -> int | None:
        self.ask(key)
        return self.outcome()

    @property
    def is_querying(self) -> bool:
        return self._row is not None

    def refill(self, earlier_row: int | None = None) -> int:
        """Returns the value that the application goes on with. `earlier_row` was loaded before the miss."""
        row, self._row = self._row if earlier_row is None else earlier_row, None
        self.send(str(row))
        return int(self._receive().removeprefix("value "))

    def fetch(self, key: str) -> int:
        value = self.begin(key)
        return self.refill() if value is None else value

    def update(self, key: str, *, by_set: bool = False) -> int:
        """Commits, and repeats the delete or set until it is acknowledged. Returns the new value."""
        value, is_over = self._database.update(key), support.deadline(PATIENCE_SECONDS)
        while True:
            self.send(f"set {key} {value}" if by_set else f"delete {key}")
            try:
                self._receive()
                return value
            except LibraryError:
                if is_over():
                    raise
                time.sleep(0.05)


@dataclasses.dataclass
class Application:
    library: str
    database: Database
    # They use the addresses in turn.
    threads: list[Thread]


@contextlib.contextmanager
def running(
    library: str, addresses: list[tuple[str, int]], thread_count: int, *, listing_count: int = 0
) -> Iterator[Application]:
    """The last `listing_count` threads get all addresses as their server list."""
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="henge-application-")))
        listener = stack.enter_context(socket.create_server((nodes.HOST, 0), backlog=thread_count))
        listener.settimeout(PATIENCE_SECONDS)
        command = [*_command(library, directory), library, str(listener.getsockname()[1]), str(thread_count)]
        with open(directory / "log", "wb") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)
        stack.callback(process.wait)
        # PHP has a process for each thread.
        stack.callback(os.killpg, process.pid, signal.SIGKILL)
        application = Application(library, stack.enter_context(contextlib.closing(Database())), [])
        for index in range(thread_count):
            connection, _ = listener.accept()
            connection.settimeout(PATIENCE_SECONDS)
            thread = Thread(connection, application.database, directory / "log")
            stack.callback(thread.close)
            servers = addresses if index >= thread_count - listing_count else [addresses[index % len(addresses)]]
            thread.send(",".join(map(text_of, servers)))
            application.threads.append(thread)
        yield application


class Load:
    """A context in which threads read and update a few keys, with slow queries."""

    def __init__(self, threads: list[Thread], prefix: str):
        self.keys = [f"{prefix}{index}" for index in range(LOAD_KEYS)]
        # Of hits, refills and updates, and of errors by their text.
        self.counts: collections.Counter[str] = collections.Counter()
        # Reads that returned a row older than a delete that was acknowledged before they began.
        self.stale: list[str] = []
        self._threads = threads
        self._acknowledged = dict.fromkeys(self.keys, 0)
        self._lock, self._is_over = threading.Lock(), threading.Event()
        self._pool = concurrent.futures.ThreadPoolExecutor(len(threads))
        self._runs: list[concurrent.futures.Future[None]] = []

    def __enter__(self) -> Load:
        self._runs = [self._pool.submit(self._run, *each) for each in enumerate(self._threads)]
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over.set()
        self._pool.shutdown()
        for run in self._runs:
            run.result()

    def progress(self, count: int) -> None:
        """Waits for that many more hits, refills and updates each, so a cache that stores nothing fails."""
        wanted = {name: self.counts[name] + count for name in ("hits", "refills", "updates")}

        def is_reached() -> bool:
            return any(run.done() for run in self._runs) or all(self.counts[name] >= wanted[name] for name in wanted)

        nodes.poll(f"a load with {wanted}", time.monotonic() + PATIENCE_SECONDS, is_reached)

    @property
    def errors(self) -> list[str]:
        return [outcome for outcome in self.counts if outcome.startswith("error ")]

    def line(self) -> str:
        return ", ".join(f"{count} {name}" for name, count in sorted({**self.counts, "stale": len(self.stale)}.items()))

    def _run(self, index: int, thread: Thread) -> None:
        chance = random.Random(f"{support.seed} {self.keys[0]} {index}")
        while not self._is_over.wait(0.01):
            try:
                outcome = self._step(thread, chance)
            except LibraryError as problem:
                outcome = str(problem)
            with self._lock:
                self.counts[outcome] += 1

    def _step(self, thread: Thread, chance: random.Random) -> str:
        key = chance.choice(self.keys)
        if chance.random() < UPDATE_SHARE:
            value = thread.update(key)
            with self._lock:
                self._acknowledged[key] = max(self._acknowledged[key], value)
            return "updates"
        least = self._acknowledged[key]
        cached = thread.begin(key)
        if cached is None:
            time.sleep(chance.uniform(0, QUERY_SECONDS_MAX))
        value = thread.refill() if cached is None else cached
        if value < least:
            self.stale.append(f"{key}: read {value} after the delete for {least}")
        return "refills" if cached is None else "hits"
