"""`henge init` and `henge setup` with the package under systemd, by the unchanged commands of docs/install.md."""

from __future__ import annotations

import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
import time

import cloud
import support
import test_units
from documents import TOP, blocks
from harness import nodes
from machines import BOOT, NETWORK, Machine, Wire
from support import ClusterTest, reports
from test_setup import applications

INSTALL = "docs/install.md"
THREE_MACHINES, CHANGE, WITHOUT_ROOT = "Install on three machines", "Change the cluster", "Run without root"
# The heading of each block that is run here. test_package.py checks that none is left out.
HEADINGS = (*[THREE_MACHINES] * 4, CHANGE, *[cloud.HEADING] * 3, WITHOUT_ROOT)
NAMES = ("cache1", "cache2", "cache3", "cache4", "web")


def commands(heading: str) -> list[str]:
    return [block.text for block in blocks(INSTALL, heading)]


class HostsTest(ClusterTest):
    def machine(self, name: str) -> Machine:
        """A copy of this machine, which has the clients' libraries."""
        machine = Machine(name)
        self.addCleanup(machine.close)
        machine.run("sh", "-c", "rm -rf /etc/henge /var/lib/henge /usr/sbin/policy-rc.d; mkdir /srv/operator")
        # Debian maps a host's own name to loopback.
        hosts = [
            f"{'127.0.1.1' if each == name else NETWORK + str(index)} {each}" for index, each in enumerate(NAMES, 1)
        ]
        (machine.root / "etc/hosts").write_text("\n".join(["127.0.0.1 localhost", *hosts, ""]))
        # Everything here runs as root.
        (machine.root / "usr/local/bin/sudo").write_text('#!/bin/sh\nexec "$@"\n')
        (machine.root / "usr/local/bin/sudo").chmod(0o755)
        return machine

    def shell(self, machine: Machine, text: str, code: int = 0) -> str:
        done = machine.run("sh", "-euc", f"cd /srv/operator\n{text}", timeout=400)
        said = done.stdout + done.stderr
        if done.returncode != code:
            self.fail(
                f"{machine.name}: {text} exited with {done.returncode}: {said}{machine.said('journalctl', '-n30')}"
            )
        return said

    def on_all(self, machines: list[Machine], text: str) -> list[str]:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return list(pool.map(lambda machine: self.shell(machine, text), machines))

    def package(self) -> pathlib.Path:
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="henge-package-"))
        command = [TOP / "ops/debian/build", "--program", support.henge, "--output", directory]
        done = subprocess.run(
            command, env={**os.environ, "DPKG_DEB_COMPRESSOR_TYPE": "none"}, capture_output=True, text=True
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        return pathlib.Path(done.stdout.strip())

    def start_application(self, machine: Machine, name: str, said: str) -> subprocess.Popen[str]:
        """It knows only what `henge init` has printed, the installed CA certificate and its socket."""
        found = applications(said)[name]
        found["gateway"] = f"unix:/run/henge-clients/{name}/{name}.client.sock"
        shutil.copy(TOP / "Tests/Integration/clients/application.py", machine.root / "srv")
        command = [BOOT, "run", machine.directory, "setpriv", "--reuid=65534", "--regid=www-data", "--clear-groups"]
        command += ["/usr/bin/python3", "/srv/application.py", f"/etc/henge/{name}-ca.pem"]
        command += [found[field] for field in ("user", "password", "gateway", "servers")]
        process = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.assertEqual(process.stdout.readline(), "ready\n")
        return process

    def finish_application(self, name: str, process: subprocess.Popen[str]) -> None:
        counts = json.loads(process.communicate(timeout=120)[0])
        reports.append(f"{name}: {counts['requests']:,} requests under load, {len(counts['faults'])} misses or errors")
        self.assertEqual(counts["faults"], [])
        self.assertGreater(counts["requests"], 0)

    @support.long
    def test_a_secured_cluster_is_set_up_and_changed_under_load_without_a_miss(self) -> None:
        machines = [self.machine(name) for name in NAMES]
        caches, web = machines[:4], machines[4]
        self.addCleanup(Wire(machines).close)
        install, init, set_up_node, set_up_shop = commands(THREE_MACHINES)
        package = self.package()
        for machine in machines:
            shutil.copy(package, machine.root / "srv/operator")
        self.on_all(machines, install)
        directory = web.root / "srv/operator/henge-cluster"

        def deliver(name: str, *targets: Machine) -> None:
            for target in targets:
                shutil.copy(directory / f"{name}.bundle", target.root / "srv/operator")

        def connect(number: int) -> ssl.SSLSocket:
            context = ssl.create_default_context(cafile=directory / "ca.pem")
            connection = socket.create_connection((f"{NETWORK}{number}", 11_214), 20)
            return context.wrap_socket(connection, server_hostname=f"cache{number}")

        def serial(number: int) -> str:
            with connect(number) as connection:
                return connection.getpeercert()["serialNumber"]

        said = self.shell(web, init)
        deliver("node", *machines)
        self.assertIn("none of the bundle's nodes", self.shell(web, set_up_node, code=4))
        self.assertIn("would start henge.service", self.shell(caches[0], "henge setup node.bundle --dry-run"))
        self.assertEqual(os.listdir(caches[0].root / "etc/henge"), ["henge.toml"])
        # One node of three has no quorum.
        self.assertIn("on the other nodes", self.shell(caches[0], "henge setup node.bundle --timeout 5s", code=124))
        for output in self.on_all(caches[:3], set_up_node):
            self.assertIn("the node serves", output)
        without_sudo = "setpriv --reuid=65534 --regid=65534 --clear-groups henge status"
        self.assertIn("use sudo", self.shell(caches[0], without_sudo, code=5))
        deliver("shop", web)
        # As sudo does for the user who runs the application.
        self.shell(web, "SUDO_GID=65534 henge setup shop.bundle")
        socket_file = "/run/henge-clients/shop/shop.client.sock"
        self.assertEqual(web.said("stat", "-c", "%U %g %a", socket_file), "henge 65534 660")
        self.assertIn("admin sockets", self.shell(web, "henge setup shop.bundle --socket-group henge", code=2))
        self.shell(web, "henge setup shop.bundle --socket-group 61002")
        self.assertEqual(web.said("stat", "-c", "%g", socket_file), "61002")
        # As at a boot.
        self.shell(web, f"{set_up_shop}systemctl stop henge-gateway@shop")
        self.shell(web, "rm -r /run/henge-clients; systemd-tmpfiles --create --prefix /run/henge-clients")
        # Later runs keep the group.
        self.shell(web, "SUDO_GID=65534 henge setup shop.bundle")
        self.assertEqual(web.said("stat", "-c", "%G", socket_file), "www-data")
        for machine, file in ((caches[0], "cluster.key"), (caches[0], "node.pem"), (web, "gateway-shop.key")):
            self.assertEqual(machine.said("stat", "-c", "%U %G %a", f"/etc/henge/{file}"), "root henge 640")
        self.assertEqual(
            web.said("systemctl", "is-enabled", "henge-gateway@shop", "henge.target").split(), ["enabled"] * 2
        )

        shop = self.start_application(web, "shop", said)
        self.assertRaises(ConnectionRefusedError, socket.create_connection, (f"{NETWORK}1", 11_211), 20)
        with connect(1) as anonymous:
            anonymous.sendall(b"get key:1:0\r\n")
            self.assertRegex(anonymous.recv(1000), rb"\ACLIENT_ERROR ")
        admin = "henge status --wait --nodes 3 --timeout 3m -n https://cache2 --ca henge-cluster/ca.pem"
        self.shell(web, admin, code=4)
        self.shell(web, f"HENGE_TOKEN=$(cat henge-cluster/admin.token) {admin}")

        before = serial(1)
        (change,) = commands(CHANGE)
        self.assertEqual(re.findall(r"henge setup (\S+)", self.shell(web, change)), ["node.bundle"])
        remote = "-n https://cache2 --ca henge-cluster/ca.pem --bundle henge-cluster/blog.bundle"
        added = self.shell(web, f"HENGE_TOKEN=$(cat henge-cluster/admin.token) henge app add blog {remote}")
        servers = applications(said)["shop"]["servers"]
        said = added.replace("  user ", f"  servers    {servers}\n  user ", 1)
        deliver("node", *caches)
        for machine in caches:
            self.assertNotIn("restarting", self.shell(machine, set_up_node))
        deliver("blog", web)
        self.shell(web, set_up_shop.replace("shop", "blog") + set_up_shop)
        blog = self.start_application(web, "blog", said)
        self.shell(caches[3], "henge status --wait --nodes 4 --timeout 3m")
        serials = {serial(number) for number in (1, 2, 3, 4)}
        self.assertEqual(len(serials - {before}), len(serials), "a node serves the old certificate")
        self.assertEqual(len(serials), 1)
        # An upgrade of the package restarts every gateway in place.
        self.assertNotIn("old version", self.shell(web, "dpkg --install henge_*.deb"))
        for name in ("shop", "blog"):
            self.assertIn("took over", web.said("journalctl", "-u", f"henge-gateway@{name}"))
        self.finish_application("shop", shop)
        self.finish_application("blog", blog)
        nodes.poll(
            "a clean report of doctor",
            time.monotonic() + 60,
            lambda: caches[0].run("henge", "doctor").returncode == 0,
            2,
        )

        # A host can run a node and a gateway.
        deliver("shop", caches[0])
        self.shell(caches[0], f"{set_up_shop}henge status")
        self.shell(web, "apt-get purge -y henge")
        self.assertEqual(web.said("systemctl", "list-units", "--no-legend", "--state=active", "henge*.service"), "")
        self.assertEqual(web.said("find", "/etc/systemd/system", "/etc/tmpfiles.d", "-name", "henge*"), "")

    @support.long
    def test_an_autoscaling_group_scales_out_and_in_under_load_without_a_miss(self) -> None:
        machines = [self.machine(name) for name in ("i-1f3a", "i-2c07", "i-39b4", "i-4e55", "web")]
        caches, web = machines[:4], machines[4]
        self.addCleanup(Wire(machines).close)
        programs = cloud.PROGRAMS.lstrip("/")
        clouds = [cloud.Cloud(each.root / programs, each.name, f"z{at % 3}") for at, each in enumerate(machines)]
        init, user_data = cloud.PRELUDE + cloud.CREATE, cloud.PRELUDE + "user-data"
        install, _, _, set_up_shop = commands(THREE_MACHINES)
        package = self.package()
        for machine in machines:
            shutil.copy(package, machine.root / "srv/operator")
            (machine.root / "etc/host.conf").write_text("multi on\n")
        self.on_all(machines, install)
        said = self.shell(web, init)
        group = applications(said)["shop"]["servers"].partition(":")[0]

        def publish(*numbers: int) -> None:
            for machine in machines:
                records = "".join(f"{NETWORK}{number} {group}\n" for number in numbers)
                (machine.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {machine.name}\n{records}")

        for each in clouds[:4]:
            shutil.copy(clouds[4].secret, each.secret)
        publish(1, 2, 3)
        self.on_all(caches[:3], user_data)
        self.shell(web, f"cd henge-cluster\n{set_up_shop}")
        # The application's TLS connection goes to a machine that stays.
        publish(2, 3)
        shop = self.start_application(web, "shop", said)

        # The launch template's bundle becomes outdated.
        self.shell(web, "henge init --renew")
        shutil.copy(web.root / "srv/operator/henge-cluster/node.bundle", caches[0].root / "srv/operator")
        self.shell(caches[0], "henge setup node.bundle")
        publish(1, 2, 3, 4)
        self.shell(caches[3], user_data)
        renewed = (web.root / "srv/operator/henge-cluster/node.pem").read_text().partition("-----BEGIN PRIVATE")[0]
        self.assertEqual(ssl.get_server_certificate((f"{NETWORK}4", 11_214)), renewed)
        self.shell(caches[3], "henge status --wait --nodes 4 --timeout 3m")
        clouds[0].begin_termination()
        completed = {"launch": "CONTINUE", "terminate": "CONTINUE"}
        nodes.poll("the end of the hook", time.monotonic() + 200, lambda: clouds[0].results() == completed, 0.5)
        self.shell(caches[0], "systemctl stop henge")
        publish(2, 3, 4)
        self.shell(caches[3], "henge status --wait --nodes 3 --timeout 3m")
        self.finish_application("shop", shop)

    @support.long
    def test_an_ordinary_user_runs_a_cluster_in_directories(self) -> None:
        machine = self.machine("laptop")
        shutil.copy(support.henge, machine.root / "usr/bin/henge")
        (machine.root / "srv/commands").write_text(*commands(WITHOUT_ROOT))
        user = "setpriv --reuid=65534 --regid=65534 --clear-groups"
        said = self.shell(machine, f"chown 65534 .; {user} sh -eu /srv/commands")
        self.assertIn("the gateway of shop serves at 127.0.0.1:11221", said)
        self.assertIn("use sudo", self.shell(machine, f"{user} henge setup henge-cluster/shop.bundle", code=4))


class FailureTest(test_units.Units):
    @support.long
    def test_a_unit_that_fails_or_cannot_join_is_explained_and_corrected(self) -> None:
        (self.root / "etc/henge/henge.toml").unlink(missing_ok=True)
        self.inside("henge", "init", "127.0.0.1", "127.0.0.2", "--app", "shop", "-d", "/srv/c")
        self.assertIn("install this release's henge package", self.inside("henge", "setup", "/srv/c/shop.bundle"))
        settings = self.root / "srv/c/node.toml"
        good = settings.read_text()
        for text, words in (
            (
                good.replace("[client]", '[client]\ntls-client-ca = "/srv/missing.pem"'),
                r"did not start: .*missing\.pem",
            ),
            (good, "started henge.service"),
            ("weight = 2\n" + good, r"stopping the node.*\nstarted henge.service"),
        ):
            settings.write_text(text)
            self.inside("henge", "init", "-d", "/srv/c")
            self.assertRegex(self.inside("henge", "setup", "/srv/c/node.bundle", "--node=127.0.0.1", "--detach"), words)
