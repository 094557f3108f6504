"""Real `henge gateway` processes in front of a `Cluster`."""

from __future__ import annotations

import os
import pathlib
import signal
import subprocess
import time
from collections.abc import Sequence

from . import ports
from .nodes import HOST, Cluster, ClusterError, clock_arguments, http_get, poll
from .ports import text_of

# A launcher. No flag turns local reads off.
WITHOUT_LOCAL_READS = ("env", "HENGE_CLIENT_LOCAL_READS=false")


def add_key(henge: str, gateways_file: pathlib.Path, name: str, *options: str) -> pathlib.Path:
    """Adds a key to a gateways file, and returns a new file beside that for `--gateway-key-file`."""
    command = [henge, "gateway-key", "add", name, "--gateways-file", str(gateways_file), *options]
    key = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    path = gateways_file.with_name(f"{name}-{len(list(gateways_file.parent.glob('*.key')))}.key")
    path.touch(0o600)
    path.write_text(key)
    return path


class Gateway:
    """A context: entering starts the process and waits until it is ready, and leaving ends it.

    `places` are the client and the admin address. `launcher` precedes the command. `seeds` are all nodes unless
    given; with None, they must come from a settings file.
    """

    def __init__(
        self,
        cluster: Cluster,
        name: str = "g1",
        *,
        arguments: Sequence[str] = (),
        seeds: str | None = "",
        places: Sequence[tuple[str, int]] = (),
        launcher: Sequence[str] = (),
    ):
        self.name, self._henge = name, cluster.henge
        self.client, self.admin = places or [(HOST, number) for number in ports.free(2)]
        self.log = cluster.directory / f"{name}.log"
        self.socket = cluster.directory / f"{name}.sock"
        self.data = cluster.directory / f"{name}.state"
        self.process: subprocess.Popen[bytes] | None = None
        if seeds == "":
            seeds = ",".join(node.cluster_address for node in cluster.nodes)
        self._command = [
            *("setpriv", "--pdeathsig", "KILL", *launcher, cluster.henge, "gateway", "--name", name),
            *(() if seeds is None else ("--seeds", seeds, *clock_arguments(cluster.henge, seeds, arguments))),
            *("--listen", text_of(self.client), "--admin", text_of(self.admin), "--admin-socket", str(self.socket)),
            *(() if self.admin[0].startswith("127.") else ("--admin-insecure",)),
            *arguments,
        ]

    def __enter__(self) -> Gateway:
        self.start()
        try:
            self.wait_ready()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self) -> None:
        """From the main thread, which the kernel's death signal follows."""
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                self._command,
                # Unlike --data-dir, the gateways of all releases accept this.
                env={**os.environ, "STATE_DIRECTORY": str(self.data)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    @property
    def pid(self) -> int:
        if self.process is None or self.process.poll() is not None:
            raise ClusterError(f"{self.name} does not run\n{self.log.read_text()[-2000:]}")
        return self.process.pid

    def is_ready(self) -> bool:
        return bool(self.pid) and http_get(self.admin, "/readyz")[0] == 200

    def wait_ready(self, timeout: float = 30.0) -> None:
        try:
            poll(f"{self.name} ready", time.monotonic() + timeout, self.is_ready, 0.01)
        except ClusterError as problem:
            raise ClusterError(f"{problem}\n{self.log.read_text()[-2000:]}") from None

    def metrics(self) -> dict[str, float]:
        lines = http_get(self.admin, "/metrics")[1].splitlines()
        samples = (line.rpartition(" ") for line in lines if line and not line.startswith("#"))
        return {sample: float(value) for sample, _, value in samples}

    def run(self, *arguments: str) -> None:
        """A `henge` command against the admin socket, which must succeed."""
        command = [self._henge, *arguments, "-n", f"unix:{self.socket}"]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
        if done.returncode != 0:
            raise ClusterError(f"henge {' '.join(arguments)} failed for {self.name}: {done.stdout}{done.stderr}")

    def close(self) -> int | None:
        """SIGTERM, and SIGKILL ten seconds later. Returns the exit code."""
        if self.process is None:
            return None
        self.process.send_signal(signal.SIGCONT)
        self.process.terminate()
        try:
            return self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            return self.process.wait()
