"""A group of machines that nobody has named grows, shrinks and is replaced under load."""

from __future__ import annotations

import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import signal
import ssl
import subprocess
import threading
import time
from collections.abc import Callable

import cloud
import skips
import support
from harness import nodes
from machines import NETWORK, Wire
from test_setup import Directories, applications
from test_users import Talk

GROUP = "cache.example.com"
# Route 53 returns no more addresses.
ANSWER_COUNT = 8
MEMORY_MIB = 32
KEYS = 1000
PATIENCE_SECONDS = 180


class Host:
    """A host name and a network of its own, without systemd. Files stand in for DNS and for its cloud."""

    def __init__(self, number: int, top: pathlib.Path):
        self.number, self.name, self.address = number, f"i-{number:02}f3a", f"{NETWORK}{number}"
        self.directory = top / self.name
        self.zone, self.socket = f"test-1{'abc'[number % 3]}", f"unix:{self.directory}/data/admin.sock"
        programs, self.units, self.hosts = (top / f"{self.name}.{part}" for part in ("programs", "units", "hosts"))
        self.units.mkdir()
        self.hosts.touch()
        self.cloud = cloud.Cloud(programs, self.name, self.zone)
        self.cloud.install("systemctl", '[ "$1 $2" = "enable --now" ] && touch "/etc/systemd/system/$3.enabled"\n')
        self.cloud.install(
            "henge",
            f'[ "$1" != setup ] || set -- "$@" -d {self.directory}\n'
            f'HENGE_NODE={self.socket} exec {os.path.abspath(support.henge)} "$@"\n',
        )
        places = {programs: cloud.PROGRAMS, self.units: "/etc/systemd/system", self.hosts: "/etc/hosts"}
        places |= {top / file: f"/etc/{file}" for file in ("host.conf", "nsswitch.conf")}
        mounts = "".join(f"mount --bind {source} {target}; " for source, target in places.items())
        script = f"{mounts}hostname {self.name}; ip link set lo up; echo; exec cat"
        command = ["unshare", "--net", "--uts", "--mount", "sh", "-ec", script]
        self._holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        if not self._holder.stdout.readline():
            raise skips.forced("no namespaces can be made here")
        self.pid = self._holder.pid

    def run(self, *command: object) -> subprocess.CompletedProcess[str]:
        enter = ["nsenter", "-t", str(self.pid), "-n", "-u", "-m", "timeout", str(2 * PATIENCE_SECONDS)]
        shell = ["sh", "-c", cloud.PRELUDE + f'cd {self.directory.parent} && exec "$@"', "sh"]
        return subprocess.run([*enter, *shell, *map(str, command)], input="", capture_output=True, text=True)

    def must(self, *command: object) -> subprocess.CompletedProcess[str]:
        done = self.run(*command)
        if done.returncode:
            raise AssertionError(f"{self.name}: {command} exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done

    def status(self, *arguments: object) -> str:
        return self.must("henge", "status", *arguments).stdout

    def run_enabled_unit(self) -> str:
        """Does what systemd does with the unit of the user data. Returns all that it prints."""
        (enabled,) = self.units.glob("*.enabled")
        unit = dict(re.findall(r"^(\w+)=(.*)$", enabled.with_suffix(".service").read_text(), re.M))
        done = self.must("env", *unit["Environment"].split(), *unit["ExecStart"].split())
        return done.stdout + done.stderr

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
        hosts = [self.enterContext(contextlib.closing(Host(number, self.top))) for number in range(1, 14)]
        self.addCleanup(Wire(hosts).close)
        self.web, *self.unused = hosts
        self.hosts, self.chance = hosts, random.Random(support.seed)

    def create(self, cluster_settings: str) -> str:
        """Runs the recipe's commands, with settings for small machines. Returns the application's password."""
        password = applications(self.web.must("sh", "-euc", cloud.CREATE).stdout)["shop"]["password"]
        settings = self.source / "node.toml"
        text = settings.read_text().replace('"50%"', f'"{MEMORY_MIB}MiB"')
        text = text.replace('forget-after = "1h"', cluster_settings)
        # The clients' keys are sessions, so that a full cache does not evict them.
        settings.write_text(f'workers = 1\n{text}[sessions]\nprefixes = ["gateway:", "tls:"]\n')
        self.web.must("sh", "-euc", cloud.CREATE + cloud.START)
        hooks = {call["lifecycle-hook-name"] for call in self.web.cloud.options("put-lifecycle-hook")}
        self.assertEqual(hooks, {"launch", "terminate"})
        return password

    def publish(self, hosts: list[Host]) -> None:
        """Each host gets its own answer. Its file is mounted, so it is overwritten in one write and never shrinks."""
        self.running = hosts
        for asker in self.hosts:
            answer = self.chance.sample(hosts, min(len(hosts), ANSWER_COUNT))
            with open(asker.hosts, "r+") as file:
                file.write("".join(f"{host.address} {GROUP}\n" for host in answer).ljust(1000, "\n"))

    def launch(self, count: int) -> None:
        def set_up(host: Host) -> float:
            start = time.monotonic()
            shutil.copy(self.web.cloud.secret, host.cloud.secret)
            done = host.must("user-data")
            self.assertEqual(host.cloud.results(), {"launch": "CONTINUE"}, done.stdout + done.stderr)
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

    def scale_in(self) -> str:
        """Ends the oldest machine after its hook, and returns the hook's output."""
        host = self.running[0]
        host.cloud.begin_termination()
        said = host.run_enabled_unit()
        self.assertIn("state=done", said)
        self.assertEqual(host.cloud.results()["terminate"], "CONTINUE")
        self.terminate(signal.SIGTERM)
        return said

    def fill(self) -> None:
        """Writes more than the running machines can store with a replica."""
        with contextlib.closing(Talk(str(self.web.directory / "shop.client.sock"))) as talk:
            for number in range(len(self.running) * MEMORY_MIB * 40):
                request = b"set page:%d 0 0 16000\r\n%s\r\n" % (number, self.chance.randbytes(16_000))
                self.assertEqual(talk.ask(request), "STORED")

    def settle(self) -> None:
        """Until the running machines are the only members, and all slices have their replicas."""

        def listed() -> list[str]:
            members = json.loads(self.running[-1].status("--wait", "--timeout", f"{PATIENCE_SECONDS}s", "-o", "json"))
            present = [m for m in members["members"] if m["liveness"] != "forgotten" and m["lifecycle"] != "left"]
            return sorted(f"{m['name']} in {m['zone']}" for m in present)

        wanted = [f"{host.name} in {host.zone}" for host in self.running]
        nodes.poll(f"the members {wanted}", time.monotonic() + PATIENCE_SECONDS, lambda: listed() == wanted, 0.5)

    @support.long
    def test_it_grows_to_nine_shrinks_to_three_and_is_replaced_without_a_lost_item_or_a_stale_value(self) -> None:
        password = self.create('forget-after = "4s"\nfill-delay = "2s"')
        self.launch(3)
        self.web.must("henge", "setup", self.source / "shop.bundle", "--zone", self.web.zone)
        self.fill()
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
                self.fill()
                for how in (signal.SIGTERM, signal.SIGKILL, signal.SIGKILL):
                    self.terminate(how)
                    self.settle()
                    self.assertRegex(self.scale_in(), r"evicts about \d+%")
                    self.settle()
                # A crash comes before its replacement, and a planned end after it.
                self.terminate(signal.SIGKILL)
                self.launch(1)
                for end in (self.scale_in, lambda: self.terminate(signal.SIGKILL)):
                    self.launch(1)
                    end()
                    self.settle()
            finally:
                is_over.set()
            for run, client in zip(runs, clients, strict=True):
                run.result()
                support.reports.append(f"{client.name}: {client.requests:,} requests, {client.failures} repeated")
        for host in self.running:
            self.assertRegex(host.status("--wait", "--nodes", 3, "--timeout", "60s"), r"(?m)^ok\b")

    @support.long
    def test_it_starts_with_more_machines_than_an_answer_has(self) -> None:
        self.create('forget-after = "1h"')
        self.launch(ANSWER_COUNT + 2)

    @support.long
    def test_after_the_loss_of_most_voters_one_command_is_enough(self) -> None:
        self.create('forget-after = "1h"\nfill-delay = "2s"')
        self.launch(3)
        first, second, survivor = self.running
        for _ in range(2):
            self.terminate(signal.SIGKILL)

        def advises_form(host: Host) -> bool:
            said = " ".join(host.run("henge", "status").stdout.split())
            lost = f"{GROUP} no longer lists {first.name} and {second.name}"
            return lost in said and f"'henge form' on {survivor.name}" in said

        replacement = self.unused[0]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            launch = pool.submit(self.launch, 2)
            deadline = time.monotonic() + PATIENCE_SECONDS
            nodes.poll("the advice", deadline, lambda: advises_form(survivor) and advises_form(replacement), 0.5)
            survivor.must("henge", "form", "--yes")
            launch.result()
