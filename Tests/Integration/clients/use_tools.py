"""The command line tools of libmemcached: text, and binary where they can."""

from __future__ import annotations

import pathlib
import subprocess
import sys
import tempfile
from typing import Any

import rounds


class Library:
    VALUES = ["text", "ünïcode", "", "large " * 170_000]
    DELETE_ABSENT = False

    def __init__(self, address: tuple[str, int], protocol: str):
        self.server = f"--servers={address[0]}:{address[1]}"
        self.options = [self.server, *(["--binary"] if protocol == "binary" else [])]
        self.directory = tempfile.TemporaryDirectory(dir=pathlib.Path.cwd())

    def run(self, tool: str, *arguments: str) -> tuple[int, str]:
        done = subprocess.run([tool, *arguments], stdin=subprocess.DEVNULL, capture_output=True, timeout=60)
        return done.returncode, done.stdout.decode()

    def copy(self, key: str, value: str, *options: str) -> bool:
        """`memccp` stores a file under its name."""
        if not isinstance(value, str):
            raise rounds.Missing("memccat adds a line end, which is told apart in text only")
        path = pathlib.Path(self.directory.name) / key
        path.write_text(value)
        return self.run("memccp", *self.options, *options, str(path))[0] == 0

    def set(self, key: str, value: str) -> None:
        rounds.same(self.copy(key, value), True)

    def set_for(self, key: str, value: str, seconds: int) -> None:
        rounds.same(self.copy(key, value, f"--expire={seconds}"), True)

    def add(self, key: str, value: str) -> bool:
        return self.copy(key, value, "--add")

    def replace(self, key: str, value: str) -> bool:
        return self.copy(key, value, "--replace")

    def get(self, key: str) -> str | None:
        code, output = self.run("memccat", *self.options, key)
        return output.removesuffix("\n") if code == 0 else None

    def exists(self, key: str) -> bool:
        return self.run("memcexist", *self.options, key)[0] == 0

    def delete(self, key: str) -> bool:
        return self.run("memcrm", *self.options, key)[0] == 0

    def touch(self, key: str, seconds: int) -> bool:
        return self.run("memctouch", *self.options, f"--expire={seconds}", key)[0] == 0

    def stats(self) -> dict[str, str]:
        code, output = self.run("memcstat", *self.options)
        rounds.same(code, 0)
        return dict(line.strip().split(": ", 1) for line in output.splitlines() if line.startswith("\t"))

    def version(self) -> str:
        rounds.same(self.run("memcping", self.server)[0], 0)
        return self.stats()["version"]

    def flush(self) -> None:
        rounds.same(self.run("memcflush", *self.options)[0], 0)

    def dump(self, prefix: str) -> list[str]:
        """The keys that `memcdump` finds at this node."""
        code, output = self.run("memcdump", self.server)
        rounds.same(code, 0)
        return sorted(line for line in output.splitlines() if line.startswith(prefix))


def exist(writer: Any, reader: Any, key: str) -> None:
    """Asked with an `add` that stores nothing."""
    rounds.same(reader.exists(key), False)
    rounds.same(writer.get(key), None)
    writer.set(key, "value")
    rounds.same(reader.exists(key), True)


def dump(writer: Any, reader: Any, key: str) -> None:
    """One node lists every key once."""
    keys = sorted(f"{key}:{number}" for number in range(10))
    for one in keys:
        writer.set(one, "value")
    rounds.same(reader.dump(key), keys)


if __name__ == "__main__":
    rounds.serve(Library, exist, *([dump] if sys.argv[1] == "text" else []))
