"""Real libraries that keep sessions, counters and locks in a pool, with a check of every reply. See clients/pool.py."""

from __future__ import annotations

import collections
import dataclasses
import itertools
import os
import pathlib
import random
import subprocess
import threading

from applications import LibraryError
from test_clients import CLIENTS, GO, JAR, PYTHON

KEYS = 400


def commands(built: pathlib.Path) -> dict[str, list[str]]:
    subprocess.run(["/usr/bin/javac", "-d", built, "-cp", JAR, CLIENTS / "Pool.java"], check=True)
    subprocess.run(["/usr/bin/go", "build", "-o", built / "pool", CLIENTS / "pool.go"], env=os.environ | GO, check=True)
    return {
        "dalli": ["/usr/bin/ruby", str(CLIENTS / "pool.rb")],
        "pymemcache": [PYTHON, str(CLIENTS / "pool.py")],
        "pylibmc": [PYTHON, str(CLIENTS / "pool.py")],
        "php": ["/usr/bin/php", str(CLIENTS / "pool.php")],
        "gomemcache": [str(built / "pool")],
        "spymemcached": ["/usr/bin/java", "-XX:TieredStopAtLevel=1", "-cp", f"{built}:{JAR}", "Pool"],
    }


class Instance:
    """One process of an application. It has an /etc/hosts of its own, so the servers keep their names when it moves."""

    def __init__(self, command: list[str]):
        self._command = command
        self._lock = threading.Lock()
        self._process: subprocess.Popen[str] | None = None

    def deploy(self, hosts: pathlib.Path, addresses: list[str]) -> None:
        launcher = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(hosts)]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        with self._lock:
            self.close()
            self._process = subprocess.Popen([*launcher, *self._command, *addresses], text=True, bufsize=1, **pipes)
        self.call("get", "started")

    def close(self) -> None:
        if self._process:
            with self._process:
                self._process.kill()

    def call(self, verb: str, key: str, value: int = 0) -> str | None:
        with self._lock:
            self._process.stdin.write(f"{verb} {key} {value}\n")
            line = self._process.stdout.readline().strip()
        if not line:
            raise EOFError(f"{self._command} has ended")
        if line.startswith("error"):
            raise LibraryError(line)
        return None if line == "none" else line


@dataclasses.dataclass
class Record:
    """What is known of one session, one counter and one lock."""

    # The session's last acknowledged version, and whether that was stored or deleted.
    known: tuple[int, bool] = (0, False)
    begun: int = 0
    writing: threading.Lock = dataclasses.field(default_factory=threading.Lock)
    attempts: list[None] = dataclasses.field(default_factory=list)
    counted: list[int] = dataclasses.field(default_factory=list)
    winners: list[None] = dataclasses.field(default_factory=list)


class Application:
    """Two instances of one library. They work on the same few keys at a time, so that they race for each first use."""

    def __init__(self, library: str, command: list[str]):
        self.library = library
        self.instances = [Instance([*command, library]) for _ in range(2)]
        self.requests = 0
        self.violations: list[str] = []
        self.errors: collections.Counter[str] = collections.Counter()
        self._records = [Record() for _ in range(KEYS)]
        self._turns = itertools.count()

    def session(self, number: int) -> str:
        return f"{self.library}:session:{number}"

    def fill(self) -> None:
        for number in range(KEYS):
            self._write(self.instances[0], number, "set")
            self.instances[0].call("set", f"{self.library}:counter:{number}")

    def work(self, instance: Instance, dice: random.Random, stop: threading.Event) -> None:
        while not stop.wait(0.01):
            number = (next(self._turns) // 4 - dice.choice((0, 0, 1, 10))) % KEYS
            try:
                match dice.choices(("get", "set", "delete", "incr", "add"), (50, 15, 5, 20, 10))[0]:
                    case "get":
                        self._read(instance, number)
                    case "incr":
                        self._count(instance, number)
                    case "add":
                        self._take_lock(instance, number)
                    case verb:
                        self._write(instance, number, verb)
                self.requests += 1
            except LibraryError as problem:
                self.errors[str(problem)[:60]] += 1

    def check_all(self) -> None:
        for number, check in itertools.product(range(KEYS), (self._read, self._count, self._take_lock)):
            check(self.instances[0], number)

    def warm(self, key: str) -> None:
        self.instances[0].call("get", key)

    def _write(self, instance: Instance, number: int, verb: str) -> None:
        record = self._records[number]
        with record.writing:
            record.begun += 1
            instance.call(verb, self.session(number), record.begun)
            record.known = (record.begun, verb == "set")

    def _read(self, instance: Instance, number: int) -> None:
        record = self._records[number]
        version, is_stored = record.known
        value = instance.call("get", self.session(number))
        if value is not None and not version <= int(value) <= record.begun:
            self.violations.append(f"stale: {self.session(number)} is {value} after version {version}")
        if value is None and is_stored and record.begun == version:
            self.violations.append(f"lost: {self.session(number)}")

    def _count(self, instance: Instance, number: int) -> None:
        record, key = self._records[number], f"{self.library}:counter:{number}"
        least = max(record.counted, default=0) + 1
        record.attempts.append(None)
        value = int(instance.call("incr", key) or 0)
        record.counted.append(value)
        if not least <= value <= len(record.attempts) or record.counted.count(value) > 1:
            self.violations.append(f"miscounted: {key} returned {record.counted} in {len(record.attempts)} attempts")

    def _take_lock(self, instance: Instance, number: int) -> None:
        record, key = self._records[number], f"{self.library}:lock:{number}"
        if instance.call("add", key):
            record.winners.append(None)
            if len(record.winners) > 1:
                self.violations.append(f"granted twice: {key}")
