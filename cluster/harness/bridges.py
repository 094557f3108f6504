"""Real `henge bridge` processes."""

from __future__ import annotations

import json
import pathlib
import subprocess
import time
from collections.abc import Sequence
from typing import Any

from . import ports
from .nodes import HOST, ClusterError, http_get, poll
from .ports import text_of

Address = tuple[str, int]

# The commands that lead from the phase `old` to each phase.
STEPS: dict[str, list[tuple[str, ...]]] = {
    "old": [],
    "to-henge": [("switch", "--force")],
    "henge": [("switch", "--force"), ("finish", "--yes")],
    "to-old": [("switch", "--force"), ("back",)],
}


class Bridge:
    """A context: entering starts the process and waits until it responds, and leaving kills it."""

    def __init__(
        self,
        henge: str,
        directory: pathlib.Path,
        old: Address,
        target: Address,
        *arguments: str,
        listen: Address | None = None,
    ):
        self.henge, self.directory, self.log = henge, directory, directory.with_suffix(".log")
        client, self.admin = ((HOST, number) for number in ports.free(2))
        self.client = listen or client
        self._process: subprocess.Popen[bytes] | None = None
        self.command = [
            *(henge, "bridge", "serve", "--listen", text_of(self.client), "--admin", text_of(self.admin)),
            *("--old", text_of(old), "--henge", text_of(target), "--data-dir", str(directory), *arguments),
            *(() if "--flush-after-crash" in arguments else ("--keep-after-crash",)),
        ]

    def __enter__(self) -> Bridge:
        self.start("--new")
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def start(self, *arguments: str) -> None:
        """From the main thread, which the kernel's death signal follows."""
        command = ["setpriv", "--pdeathsig", "KILL", *self.command, *arguments]
        with open(self.log, "ab") as log:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        poll("the bridge", time.monotonic() + 60, lambda: self.pid and self.status(), 0.01)

    def stop(self) -> int:
        """Sends SIGTERM, and returns the exit code."""
        assert self._process, "it was never started"
        self._process.terminate()
        return self._process.wait(30)

    def kill(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()

    @property
    def pid(self) -> int:
        if self._process is None or self._process.poll() is not None:
            raise ClusterError(f"the bridge {self.directory.name} does not run\n{self.log.read_text()[-2000:]}")
        return self._process.pid

    def status(self) -> dict[str, Any]:
        return dict(json.loads(http_get(self.admin, "/v1/bridge", 30)[1]))

    def metrics(self) -> dict[str, float]:
        """By name, without `henge_bridge_`."""
        lines = http_get(self.admin, "/metrics", 30)[1].splitlines()
        samples = (line.removeprefix("henge_bridge_").split() for line in lines if line.startswith("henge_bridge_"))
        return {name: float(value) for name, value in samples}

    def enter(self, phase: str) -> None:
        """From the phase `old`."""
        for step in STEPS[phase]:
            run([self], *step)


def attempt(bridges: Sequence[Bridge], *arguments: str) -> subprocess.CompletedProcess[str]:
    """A `henge bridge` command against the admin sockets."""
    sockets = ",".join(f"unix:{bridge.directory}/admin.sock" for bridge in bridges)
    command = [bridges[0].henge, "bridge", *arguments, "-n", sockets]
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False)


def run(bridges: Sequence[Bridge], *arguments: str) -> str:
    """The output of a command that must succeed. It is repeated if it says so, as after a drain on a stalled host."""
    deadline = time.monotonic() + 30
    while (done := attempt(bridges, *arguments)).returncode != 0:
        if "try again" not in done.stderr or time.monotonic() > deadline:
            raise ClusterError(f"henge bridge {' '.join(arguments)} failed: {done.stdout}{done.stderr}")
    return done.stdout
