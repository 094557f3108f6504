"""Runs `henge-load`, the load generator, and reads its result."""

from __future__ import annotations

import json
import pathlib
import shlex
import subprocess
from collections.abc import Iterable, Sequence
from typing import Any

from .nodes import ClusterError

# The generator's exit code after a wrong reply or a failed connection.
FAILED = 1


class GeneratorError(ClusterError):
    """The generator did not finish: a reply was wrong, a connection closed, or the time ran out."""

    def __init__(self, text: str, code: int):
        super().__init__(text)
        self.code = code


class Run:
    """One process of the generator. The kernel kills it if the thread that started it ends."""

    def __init__(self, command: list[str]):
        self._command = command
        self._process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *command],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def result(self, timeout: float = 1800.0) -> dict[str, Any]:
        """Waits for the process and returns its JSON report."""
        try:
            output, errors = self._process.communicate(timeout=timeout)
        except subprocess.TimeoutExpired:
            output, errors = "", f"it did not finish within {timeout:g} s"
        finally:
            self.stop()
        if self._process.returncode != 0 or not output:
            raise GeneratorError(f"{shlex.join(self._command)}\n{errors.strip()[-500:]}", self._process.returncode)
        report: dict[str, Any] = json.loads(output)
        return report

    def stop(self) -> None:
        with self._process:
            self._process.kill()


class Generator:
    """The `henge-load` in a directory of programs. `launcher` precedes its command."""

    def __init__(self, programs: pathlib.Path, launcher: Sequence[str] = ()):
        self._program = [*launcher, str(programs / "henge-load")]

    def start(self, mode: str, servers: Iterable[str], *arguments: object) -> Run:
        addresses = [word for server in servers for word in ("--server", server)]
        return Run([*self._program, mode, "--json", *addresses, *map(str, arguments)])
