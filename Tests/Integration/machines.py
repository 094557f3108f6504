"""Machines with a systemd of their own, in namespaces: over a throw-away copy of this one, or of a clean Debian."""

from __future__ import annotations

import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import jobs
import skips
from harness import namespaces

BOOT = pathlib.Path(__file__).resolve().parent / "boot-systemd.sh"
BOOT_TIMED_OUT = 2
# Where machines reach each other, and this process them.
NETWORK = "10.0.0."


class Machine:
    """Ends with `close`. Raises `unittest.SkipTest` where no systemd can start."""

    def __init__(self, name: str, root: pathlib.Path = pathlib.Path("/")):
        if os.geteuid() != 0:
            raise skips.forced("booting a systemd needs root")
        if not os.path.exists("/lib/systemd/systemd"):
            raise unittest.SkipTest("this needs systemd installed")
        self.name = name
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix=f"henge-{name}-"))
        if code := self._boot("start", str(root)).returncode:
            said = (self.directory / "log").read_text()[-300:]
            if code == BOOT_TIMED_OUT:
                self.close()
                raise TimeoutError(f"systemd did not finish its start: {said}")
            shutil.rmtree(self.directory, ignore_errors=True)
            raise skips.forced(f"no systemd starts here: {said}")
        # As this process sees its files.
        self.root = pathlib.Path(self._boot("path").stdout.strip())
        self.pid = int((self.directory / "pid").read_text())
        subprocess.run(["nsenter", "-t", str(self.pid), "-u", "hostname", name], check=True)

    def _boot(self, word: str, *arguments: str, timeout: float = 90) -> subprocess.CompletedProcess[str]:
        command = [str(BOOT), word, str(self.directory), *arguments]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=timeout)

    def run(self, *command: str, timeout: float = 90) -> subprocess.CompletedProcess[str]:
        return self._boot("run", *command, timeout=timeout)

    def said(self, *command: str) -> str:
        """All that a command printed, whatever came of it."""
        done = self.run(*command)
        return (done.stdout + done.stderr).strip()

    def process_ids(self) -> list[int]:
        """Of its systemd and the main processes of its units, as this process sees them."""
        children = pathlib.Path(f"/proc/{self.pid}/task/{self.pid}/children").read_text()
        return [self.pid, *map(int, children.split())]

    def close(self) -> None:
        self._boot("end")
        shutil.rmtree(self.directory, ignore_errors=True)


class Wire:
    """Connects machines: the first is 10.0.0.1. The calling thread, and what it starts, reaches them until `close`."""

    def __init__(self, machines: list[Machine]):
        self._home = namespaces.current()
        self._outside = namespaces.make()
        commands = ["link set lo up", "link add hub type bridge", f"addr add {NETWORK}254/24 dev hub", "link set hub up"]
        for number, machine in enumerate(machines, 1):
            commands.append(f"link add port{number} type veth peer name eth0 netns {machine.pid}")
            commands.append(f"link set port{number} master hub up")
        for command in commands:
            subprocess.run(["ip", *command.split()], check=True)
        for number, machine in enumerate(machines, 1):
            for command in (f"addr add {NETWORK}{number}/24 dev eth0", "link set eth0 up"):
                subprocess.run(["nsenter", "-t", str(machine.pid), "-n", "ip", *command.split()], check=True)

    def close(self) -> None:
        namespaces.enter(self._home)
        os.close(self._home)
        os.close(self._outside)


def start_three_nodes(machine: Machine) -> dict[str, tuple[str, int]]:
    """Runs henge@n1 to henge@n3 on the first machine of a `Wire`, and returns their client addresses."""
    seeds = ", ".join(f'"127.0.0.1:{number}1212"' for number in (1, 2, 3))
    for number in (1, 2, 3):
        (machine.root / f"etc/henge/n{number}.toml").write_text(
            f'name = "n{number}"\nworkers = 1\n[client]\nlisten = "{NETWORK}1:{number}1211"\n'
            f'[cluster]\nlisten = "127.0.0.1:{number}1212"\nseeds = [{seeds}]\n'
            f'[admin]\nlisten = "127.0.0.1:{number}1213"\n'
        )
    machine.run("systemctl", "start", "henge@n1", "henge@n2", "henge@n3").check_returncode()
    wait_for_three_nodes(machine, "n1")
    return {f"n{number}": (f"{NETWORK}1", number * 10_000 + 1211) for number in (1, 2, 3)}


def wait_for_three_nodes(machine: Machine, via: str) -> None:
    status = ("henge", "status", "--wait", "--nodes", "3", "--timeout", "30s")
    machine.run(*status, "-n", f"unix:/run/henge/{via}/admin.sock").check_returncode()


def clean_debian(directory: pathlib.Path, packages: list[str], suite: str = "bookworm") -> pathlib.Path:
    """An unpacked Debian with nothing but systemd and these packages. Takes half a minute."""
    root = directory / "debian"
    sources = [str(path) for path in pathlib.Path("/etc/apt/sources.list.d").glob("debian.sources")]
    if suite != "bookworm":
        own = pathlib.Path(*sources or ["/etc/apt/sources.list"])
        (directory / own.name).write_text(own.read_text().replace("bookworm", suite))
        sources = [str(directory / own.name)]
    command = ["mmdebstrap", "--quiet", "--variant=minbase", f"--include={','.join(['systemd-sysv', 'dbus', *packages])}"]
    with jobs.machine_network():
        subprocess.run([*command, suite, str(root), *(sources or ["/etc/apt/sources.list"])], check=True)
    return root
