"""A group of machines that nobody has named grows, shrinks and is replaced under load."""

from __future__ import annotations

import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import signal
import ssl
import subprocess
import threading
import time
from collections.abc import Callable

import skips
import support
from harness import nodes
from machines import NETWORK, Wire
from test_setup import Directories, applications
from test_users import Talk

GROUP = "cache.example.test"
KEYS = 1000
PATIENCE_SECONDS = 180


class Host:
    """A host name and a network of its own, without systemd. It resolves names by the files in `top`."""

    def __init__(self, number: int, top: pathlib.Path):
        self.number, self.name, self.address = number, f"i-{number:02}f3a", f"{NETWORK}{number}"
        self.directory = top / self.name
        mounts = "".join(f"mount --bind {top / file} /etc/{file}; " for file in ("hosts", "host.conf", "nsswitch.conf"))
        script = f"{mounts}hostname {self.name}; ip link set lo up; echo; exec cat"
        command = ["unshare", "--net", "--uts", "--mount", "sh", "-ec", script]
        self._holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        if not self._holder.stdout.readline():
            raise skips.forced("no namespaces can be made here")
        self.pid = self._holder.pid

    def henge(self, *arguments: object) -> str:
        command = ["nsenter", "-t", str(self.pid), "-n", "-u", "-m", os.path.abspath(support.henge)]
        command += map(str, arguments)
        done = subprocess.run(command, input="", capture_output=True, text=True, timeout=2 * PATIENCE_SECONDS)
        if done.returncode:
            raise AssertionError(f"{self.name}: {arguments} exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout

    def status(self, *arguments: object) -> str:
        return self.henge("status", *arguments, "-n", f"unix:{self.directory}/data/admin.sock")

    def switch_off(self, how: signal.Signals) -> None:
        """After SIGKILL, not even a reset of its connections arrives."""
        unplug = ["nsenter", "-t", str(self.pid), "-n", "ip", "link", "set", "eth0", "down"]
        if how == signal.SIGKILL:
            subprocess.run(unplug, capture_output=True)
        for file in self.directory.glob("*.pid"):
            process = int(file.read_text())
            file.unlink()
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, how)
            command = pathlib.Path(f"/proc/{process}/cmdline")
            nodes.poll("its end", time.monotonic() + 60, lambda c=command: not c.exists() or not c.read_bytes())
        subprocess.run(unplug, capture_output=True)

    def close(self) -> None:
        self.switch_off(signal.SIGKILL)
        self._holder.communicate()


class Client:
    """Reads and rewrites its own keys. After a failure, it connects again and repeats the request."""

    def __init__(self, name: str, connect: Callable[[], Talk]):
        self.name, self._connect, self._talk = name, connect, None
        self.requests = self.failures = 0
        self._values: dict[str, str] = {}
        for number in range(KEYS):
            self._write(f"{name}:{number}")

    def _ask(self, request: Callable[[Talk], object]) -> object:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            self.requests += 1
            try:
                self._talk = self._talk or self._connect()
                return request(self._talk)
            except (OSError, EOFError):
                self.failures += 1
                self.close()
                if time.monotonic() > deadline:
                    raise

    def _write(self, key: str) -> None:
        def write(talk: Talk) -> None:
            self._values[key] = str(self.requests)
            if (reply := talk.set(key, self._values[key])) != "STORED":
                raise OSError(reply)

        self._ask(write)

    def _read(self, key: str) -> None:
        if (value := self._ask(lambda talk: talk.get(key))) != self._values[key]:
            raise AssertionError(f"{key} is {value!r}, not {self._values[key]!r}")

    def run(self, is_over: threading.Event) -> None:
        """Half of the keys are never written again, so a loss cannot go unnoticed."""
        chance, keys = random.Random(f"{support.seed} {self.name}"), list(self._values)
        while not is_over.wait(0.005):
            self._write(chance.choice(keys[::2])) if chance.random() < 0.3 else self._read(chance.choice(keys))
        for key in keys:
            self._read(key)

    def close(self) -> None:
        if self._talk:
            self._talk.close()
        self._talk = None


class GroupTest(Directories):
    def setUp(self) -> None:
        if os.geteuid() != 0:
            raise skips.forced("only root can make namespaces")
        super().setUp()
        self.running: list[Host] = []
        (self.top / "host.conf").write_text("multi on\n")
        (self.top / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
        (self.top / "hosts").touch()
        hosts = [self.enterContext(contextlib.closing(Host(number, self.top))) for number in range(1, 14)]
        self.addCleanup(Wire(hosts).close)
        self.web, *self.unused = hosts

    def publish(self, hosts: list[Host]) -> None:
        """The file is mounted, so it is overwritten in one write and never shrinks."""
        self.running = hosts
        with open(self.top / "hosts", "r+") as file:
            file.write("".join(f"{host.address} {GROUP}\n" for host in hosts).ljust(1000, "\n"))

    def launch(self, count: int) -> None:
        def set_up(host: Host) -> float:
            start = time.monotonic()
            host.henge("setup", self.source / "node.bundle", "-d", host.directory, "--timeout", f"{PATIENCE_SECONDS}s")
            return time.monotonic() - start

        new, self.unused = self.unused[:count], self.unused[count:]
        self.publish(self.running + new)
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            support.reports.append(f"{count} new: ready after {max(pool.map(set_up, new)):.1f} s")
        self.settle()

    def terminate(self, how: signal.Signals) -> None:
        """Ends the oldest machine. Its record goes last, as with a health check."""
        self.running[0].switch_off(how)
        self.publish(self.running[1:])

    def settle(self) -> None:
        """Until the running machines are the only members, and all slices have their replicas."""

        def listed() -> list[str]:
            members = json.loads(self.running[-1].status("--wait", "--timeout", f"{PATIENCE_SECONDS}s", "-o", "json"))
            return sorted(m["name"] for m in members["members"] if m["liveness"] != "forgotten")

        wanted = [host.name for host in self.running]
        nodes.poll(f"the members {wanted}", time.monotonic() + PATIENCE_SECONDS, lambda: listed() == wanted, 0.5)

    @support.long
    def test_it_grows_to_nine_shrinks_to_three_and_is_replaced_without_a_lost_item_or_a_stale_value(self) -> None:
        password = applications(self.henge("init", "--group", GROUP, "--app", "shop"))["shop"]["password"]
        settings = self.source / "node.toml"
        text = settings.read_text().replace('"50%"', '"64MiB"')
        settings.write_text("workers = 1\n" + text.replace('"1h"', '"4s"\nfill-delay = "2s"'))
        self.henge("init")
        self.launch(3)
        self.web.henge("setup", self.source / "shop.bundle", "-d", self.web.directory)
        context, chance = ssl.create_default_context(cafile=self.source / "ca.pem"), random.Random(support.seed)

        def connect_by_tls() -> Talk:
            with contextlib.ExitStack() as stack:
                talk = stack.enter_context(contextlib.closing(Talk((chance.choice(self.running).address, 11_214))))
                talk.socket = context.wrap_socket(talk.socket, server_hostname=GROUP)
                talk.socket.settimeout(8)
                self.assertEqual(talk.log_in("shop", password), "STORED")
                stack.pop_all()
            return talk

        gateway = Client("gateway", lambda: Talk(str(self.web.directory / "shop.client.sock")))
        clients, is_over = [gateway, Client("tls", connect_by_tls)], threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            runs = [pool.submit(self.enterContext(contextlib.closing(client)).run, is_over) for client in clients]
            try:
                self.launch(6)
                for how in (signal.SIGTERM, signal.SIGKILL) * 3:
                    self.terminate(how)
                    self.settle()
                # A crash comes before its replacement, and a planned end after it.
                self.terminate(signal.SIGKILL)
                self.launch(1)
                for how in (signal.SIGTERM, signal.SIGKILL):
                    self.launch(1)
                    self.terminate(how)
                    self.settle()
            finally:
                is_over.set()
            for run, client in zip(runs, clients, strict=True):
                run.result()
                support.reports.append(f"{client.name}: {client.requests:,} requests, {client.failures} repeated")
        for host in self.running:
            self.assertRegex(host.status("--wait", "--nodes", 3, "--timeout", "60s"), r"(?m)^ok\b")
