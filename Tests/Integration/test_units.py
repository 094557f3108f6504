"""The units of `ops/systemd` under a running systemd, which is process 1 of namespaces of its own."""

from __future__ import annotations

import os
import pathlib
import re
import resource
import shutil
import socket
import statistics
import subprocess
import tempfile
import time

import steady
import support
from harness import nodes, ports
from harness.flood import flood
from harness.full_cache import RECENT_EVERY, FullCache
from harness.generator import Generator
from harness.pace import Pace
from machines import NETWORK, Machine, Wire, start_three_nodes, wait_for_three_nodes
from support import ClusterTest, reports
from test_tls import Authority
from test_users import Talk

UNITS = pathlib.Path(__file__).resolve().parents[2] / "ops" / "systemd"


class Units(ClusterTest):
    def setUp(self) -> None:
        self.machine = Machine("alone")
        self.addCleanup(self.machine.close)
        self.root, self.inside = self.machine.root, self.machine.said
        shutil.copy(support.henge, self.root / "usr/bin/henge")
        (self.root / "etc/henge").mkdir(exist_ok=True)
        # Of this machine, not of the one inside.
        self.inside("rm", "-rf", "/var/lib/henge")
        for name in ("henge.target", "henge@.service"):
            shutil.copy(UNITS / name, self.root / "etc/systemd/system")
        # As the package does it.
        one = (UNITS / "henge@.service").read_text().replace("%i", "henge")
        (self.root / "etc/systemd/system/henge.service").write_text(one)
        shutil.copy(UNITS / "henge.sysusers", self.root / "usr/lib/sysusers.d/henge.conf")
        self.assertNotIn("ailed", self.inside("systemd-sysusers"))
        self.inside("systemctl", "daemon-reload")

    def settings(self, name: str, *, client: int | None = None, key: str = "") -> str:
        """A settings file; a client port of another node makes the two be at odds. Returns the admin address."""
        client, cluster, admin = (f"127.0.0.1:{number}" for number in (client or ports.free(1)[0], *ports.free(2)))
        (self.root / f"etc/henge/{name}.toml").write_text(
            f'[client]\nlisten = "{client}"\n[admin]\nlisten = "{admin}"\n'
            f'[cluster]\nlisten = "{cluster}"\nkey-file = "{key}"\n'
        )
        return admin

    def wait_for(self, unit: str, state: str) -> None:
        nodes.poll(
            f"{unit} {state}; the journal says {self.inside('journalctl', '-u', unit, '-o', 'cat', '-n', '5')}",
            time.monotonic() + 20,
            lambda: self.inside("systemctl", "show", "-P", "SubState", unit) == state,
        )

    def served_at(self) -> tuple[str, int]:
        """Starts the unit with a client port that this process reaches."""
        self.addCleanup(Wire([self.machine]).close)
        (self.root / "etc/henge/henge.toml").write_text(f'[client]\nlisten = "{NETWORK}1"\n')
        self.assertEqual(self.inside("systemctl", "start", "henge"), "")
        self.assertEqual(self.machine.run("henge", "status", "--wait", "--timeout", "30s").returncode, 0)
        return (f"{NETWORK}1", 11_211)

    def restart_unit(self, name: str) -> None:
        self.assertEqual(self.inside("systemctl", "restart", f"henge@{name}"), "")
        wait_for_three_nodes(self.machine, name)


class UnitsTest(Units):
    @support.long
    def test_units_of_both_kinds_run_on_one_machine_and_are_reloaded(self) -> None:
        self.settings("henge")
        self.settings("n1")
        for order in (["henge", "henge@n1"], ["henge@n1", "henge"]):
            for unit in order:
                self.assertEqual(self.inside("systemctl", "start", unit), "")
                self.wait_for(unit, "running")
            for unit in order:
                self.assertEqual(self.inside("systemctl", "reload", unit), "")
                self.wait_for(unit, "running")
                self.assertEqual(self.inside("systemctl", "stop", unit), "")
                self.assertEqual(self.inside("systemctl", "show", "-P", "Result", unit), "success")
                # What is as it should be is no reason to worry.
                journal = self.inside("journalctl", "-u", unit, "-o", "cat")
                self.assertNotIn("lease lost", journal)
                self.assertNotIn("thread priority", journal)

    def boot_again(self) -> list[str]:
        """Starts what a boot would start, and returns the states of n1 and n2."""
        self.inside("systemctl", "stop", "henge.target")
        wanted = self.inside("systemctl", "show", "-P", "Wants", "multi-user.target").split()
        self.assertEqual(self.inside("systemctl", "start", *(unit for unit in wanted if unit.startswith("henge"))), "")
        return self.inside("systemctl", "is-active", "henge@n1", "henge@n2").split()

    @support.long
    def test_disabling_one_unit_leaves_the_others_enabled_and_under_the_target(self) -> None:
        self.settings("n1")
        self.settings("n2")
        self.inside("systemctl", "enable", "henge.target", "henge@n1", "henge@n2")
        self.inside("systemctl", "disable", "henge@n2")
        self.assertEqual(self.inside("systemctl", "is-enabled", "henge.target"), "enabled")
        self.assertEqual(self.boot_again(), ["active", "inactive"])
        self.assertEqual(self.inside("systemctl", "reload", "henge.target"), "")
        nodes.poll(
            "the reload",
            time.monotonic() + 20,
            lambda: "Reloaded" in self.inside("journalctl", "-u", "henge@n1", "-o", "cat"),
        )
        self.inside("systemctl", "stop", "henge.target")
        self.wait_for("henge@n1", "dead")

    def copy_postinst(self) -> None:
        shutil.copy(UNITS.parent / "debian/postinst", self.root / "root")
        (self.root / "usr/lib/henge").mkdir(exist_ok=True)
        shutil.copy(UNITS / "open-host-clock", self.root / "usr/lib/henge")

    def test_an_upgrade_of_the_package_enables_the_units_that_0_6_had_enabled(self) -> None:
        self.settings("n1")
        wants = self.root / "etc/systemd/system/henge.target.wants"
        wants.mkdir()
        (wants / "henge@n1.service").symlink_to("/etc/systemd/system/henge@.service")
        self.copy_postinst()
        self.assertEqual(self.inside("sh", "/root/postinst", "configure", "0.6.0"), "")
        self.assertEqual(self.inside("systemctl", "is-enabled", "henge.target"), "enabled")
        self.inside("systemctl", "disable", "henge.target")
        self.assertEqual(self.boot_again(), ["active", "inactive"])

    def test_a_restart_of_the_unit_keeps_connections_and_items(self) -> None:
        talk = Talk(self.served_at())
        self.addCleanup(talk.close)
        talk.set("key", "value")
        for command, is_same in ((("systemctl", "restart", "henge"), False), (("henge", "restart"), True)) * 2:
            process = self.inside("systemctl", "show", "-P", "MainPID", "henge")
            talk.socket.sendall(b"get k")
            self.assertEqual(self.machine.run(*command).returncode, 0)
            self.assertIn("value", talk.ask(b"ey\r\n", "END"), self.inside("journalctl", "-u", "henge", "-n", "20"))
            self.assertEqual(self.inside("systemctl", "show", "-P", "MainPID", "henge") == process, is_same)
            self.assertEqual(self.inside("systemctl", "show", "-P", "NFileDescriptorStore", "henge"), "0")
            self.assertEqual(self.machine.run("henge", "status", "--wait", "--timeout", "30s").returncode, 0)
        # Settings that fail the preflight make it a plain stop, and a start that fails.
        (self.root / "etc/henge/henge.toml").write_text("nonsense")
        self.assertNotEqual(self.machine.run("systemctl", "restart", "henge").returncode, 0)
        self.assertEqual(talk.socket.recv(1), b"")
        self.assertIn("restart refused", self.inside("journalctl", "-u", "henge", "-o", "cat"))

    @support.long
    def test_a_disk_tier_works_in_the_sandbox_and_survives_restarts_of_the_unit(self) -> None:
        address = self.served_at()
        with open(self.root / "etc/henge/henge.toml", "a") as file:
            file.write('[disk]\npath = "/mnt/ssd/henge"\nsize = "200M"\nread-timeout = "4s"\n')
        self.inside("install", "-d", "-o", "henge", "-g", "henge", "-m", "700", "/mnt/ssd/henge")
        refused = self.machine.run("henge", "restart")
        self.assertIn("ReadWritePaths=", refused.stdout + refused.stderr)

        drop_in = self.root / "etc/systemd/system/henge.service.d/disk.conf"
        drop_in.parent.mkdir()
        drop_in.write_text("[Service]\nReadWritePaths=/mnt/ssd/henge\n")
        self.inside("systemctl", "daemon-reload")
        value, keys = "v" * 50_000, [f"key:{index}" for index in range(2000)]
        for number, command in enumerate(("restart", "restart", "stop")):
            self.assertEqual(self.inside("systemctl", command, "henge"), "")
            self.assertEqual(self.inside("systemctl", "start", "henge"), "")
            self.assertEqual(self.machine.run("henge", "status", "--wait", "--timeout", "30s").returncode, 0)
            talk = Talk(address)
            self.addCleanup(talk.close)
            for key in keys if number == 0 else ():
                talk.set(key, value)
            journal = self.inside("journalctl", "-u", "henge", "-o", "cat")
            self.assertEqual([key for key in keys if talk.get(key) != value], [], journal)
        # Only the file system may lack AIO.
        self.assertNotIn("cannot create an AIO context", journal)

    @support.long
    def test_SIGUSR2_restarts_the_node_whoever_sends_it(self) -> None:
        talk = Talk(self.served_at())
        self.addCleanup(talk.close)
        talk.set("key", "value")

        def show(name: str) -> str:
            return self.inside("systemctl", "show", "-P", name, "henge")

        def wait_logged(words: str, count: int) -> None:
            journal = ("journalctl", "-u", "henge", "-o", "cat")
            nodes.poll(words, time.monotonic() + 30, lambda: self.inside(*journal).count(words) == count)

        process, file = show("MainPID"), self.root / "etc/henge/henge.toml"
        settings = file.read_text()
        file.write_text("nonsense")
        self.inside("kill", "-USR2", process)
        wait_logged("restart refused", 1)
        file.write_text(settings)
        self.inside("kill", "-USR2", process)
        wait_logged("serving clients", 2)
        self.assertEqual((show("MainPID"), talk.get("key")), (process, "value"))

        self.assertEqual(self.machine.run("henge", "status", "--wait", "--timeout", "30s").returncode, 0)
        self.inside("systemctl", "kill", "--kill-whom=main", "--signal=USR2", "henge")
        nodes.poll("the next main process", time.monotonic() + 30, lambda: show("MainPID") not in ("0", process))
        self.wait_for("henge", "running")
        self.assertEqual(self.machine.run("henge", "status", "--wait", "--timeout", "30s").returncode, 0)
        self.assertEqual((talk.get("key"), show("Result")), ("value", "success"))

    @support.long
    def test_an_upgrade_of_the_package_restarts_a_node_only_if_the_policy_allows_it(self) -> None:
        self.served_at()
        self.copy_postinst()
        policy = self.root / "usr/sbin/policy-rc.d"
        for code, restarts in ((101, 0), (0, 1)):
            policy.unlink(missing_ok=True)
            policy.write_text(f'#!/bin/sh\n[ "$*" = "henge.service restart" ] && exit {code}\nexit 0\n')
            policy.chmod(0o755)
            said = self.inside("sh", "/root/postinst", "configure", "0.3")
            self.assertEqual("policy-rc.d" in said, restarts == 0, said)
            self.assertEqual(self.inside("journalctl", "-u", "henge", "-o", "cat").count("took over"), restarts)

    @support.long
    def test_the_gateway_unit_keeps_connections_through_restarts_and_a_stop_of_the_node(self) -> None:
        host = self.served_at()[0]
        unit = subprocess.run([UNITS / "gateway-unit"], capture_output=True, check=True).stdout
        (self.root / "etc/systemd/system/henge-gateway.service").write_bytes(unit)
        (self.root / "etc/henge/gateway.toml").write_text(
            f'[client]\nlisten = "{host}:11311"\n[cluster]\nseeds = ["127.0.0.1"]\n[admin]\nlisten = "127.0.0.1:11313"\n'
        )
        self.inside("systemctl", "daemon-reload")
        self.assertEqual(self.inside("systemctl", "start", "henge-gateway"), "")
        talk = Talk((host, 11_311))
        self.addCleanup(talk.close)
        self.assertEqual(talk.set("key", "value"), "STORED")
        for command in ("systemctl restart henge-gateway", "henge restart -n unix:/run/henge/gateway/admin.sock"):
            self.assertEqual(self.machine.run(*command.split()).returncode, 0)
            self.assertEqual(talk.get("key"), "value")
        for command in ("reload henge-gateway", "stop henge", "start henge"):
            self.assertEqual(self.inside("systemctl", *command.split()), "")
        nodes.poll("a write", time.monotonic() + 30, lambda: talk.set("key", "new") == "STORED")

    @support.long
    def test_the_bridge_unit_fails_once_without_its_file(self) -> None:
        unit = subprocess.run([UNITS / "bridge-unit"], capture_output=True, check=True).stdout
        (self.root / "etc/systemd/system/henge-bridge@.service").write_bytes(unit)
        self.inside("systemctl", "daemon-reload")
        self.assertNotEqual(self.machine.run("systemctl", "start", "henge-bridge@typo").returncode, 0)
        self.assertIn("/etc/henge/bridge-typo.env", self.inside("systemctl", "status", "henge-bridge@typo"))
        self.assertEqual(self.inside("systemctl", "show", "-P", "SubState", "henge-bridge@typo"), "dead")

    @support.long
    def test_the_bridge_unit_continues_in_its_phase_after_a_kill(self) -> None:
        host = self.served_at()[0]
        unit = subprocess.run([UNITS / "bridge-unit"], capture_output=True, check=True).stdout
        (self.root / "etc/systemd/system/henge-bridge@.service").write_bytes(unit)
        (self.root / "etc/henge/bridge-mc1.env").write_text(
            f"BRIDGE_OPTIONS=--listen {host}:11311 --old 127.0.0.1:11411 --henge {host} --keep-after-crash --new\n"
        )
        self.inside("systemd-run", "memcached", "-u", "nobody", "-l", "127.0.0.1", "-p", "11411")
        self.inside("systemctl", "daemon-reload")
        self.assertEqual(self.inside("systemctl", "start", "henge-bridge@mc1"), "")

        def talk() -> Talk:
            opened = nodes.poll("the bridge", time.monotonic() + 30, lambda: Talk((host, 11_311)))
            self.addCleanup(opened.close)
            return opened

        def await_status(words: str) -> None:
            command = ("henge", "bridge", "status", "-n", "mc1")
            nodes.poll(words, time.monotonic() + 30, lambda: words in self.inside(*command), 0.2)

        await_status("no client goes direct")
        self.assertEqual(talk().set("key", "value"), "STORED")
        self.assertIn("to-henge", self.inside("henge", "bridge", "switch", "-n", "mc1", "--allow-items"))
        self.inside("systemctl", "kill", "-s", "KILL", "henge-bridge@mc1")
        await_status("to-henge")
        self.assertEqual(talk().get("key"), "value")
        # Without -n, the command still finds the one node.
        self.assertEqual(self.inside("henge", "get", "key"), "value")

    @support.long
    @support.quiet
    def test_libraries_at_their_defaults_do_not_notice_restarts_of_the_unit(self) -> None:
        self.addCleanup(Wire([self.machine]).close)
        addresses = start_three_nodes(self.machine)
        with steady.running(list(addresses.values()), self.machine.process_ids) as libraries:
            for number in range(100):
                self.restart_unit(f"n{number % 3 + 1}")
        self.assertFalse(libraries.faults)

    @support.long
    def test_a_thousand_connections_survive_restarts_of_the_unit(self) -> None:
        self.addCleanup(Wire([self.machine]).close)
        address = start_three_nodes(self.machine)["n1"]
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        idle = [self.enterContext(socket.create_connection(address, 10)) for _ in range(1000)]
        pauses = []
        for _ in range(9):
            with Pace({"n1": address}) as pace:
                pace.wait_started()
                self.restart_unit("n1")
            pauses.append(pace.figures["longest"])
        reports.append(f"longest pause: median {statistics.median(pauses):.0f} ms, greatest {max(pauses):.0f} ms")
        for connection in idle:
            connection.sendall(b"mn\r\n")
            self.assertEqual(connection.recv(16), b"MN\r\n")

    # A flood saturates the cores.
    @support.long
    @support.quiet
    def test_restarts_of_the_unit_keep_a_full_cache_and_fail_no_large_write(self) -> None:
        self.addCleanup(Wire([self.machine]).close)
        addresses, memory = start_three_nodes(self.machine), 64 << 20
        generator = Generator(pathlib.Path(support.henge).parent)
        cache = FullCache(generator, 3 * memory // 2, seed=support.seed)
        cache.fill_and_age(addresses)
        before = cache.census(addresses)
        self.assertLess(before.survival(before).before, len(before.sizes), "the cache is not full")
        for name in addresses:
            self.restart_unit(name)
        after = cache.census(addresses)
        self.assertGreaterEqual(before.survival(after).share, 0.99)
        self.assertGreaterEqual(before.survival(after, RECENT_EVERY).share, 0.999)
        with flood(generator, addresses, memory, seconds=20, seed=support.seed) as flooded:
            self.restart_unit("n1")
        self.assertEqual(flooded.reasons, [])
        self.assertGreater(flooded.stored, 0)

    @support.long
    def test_the_group_of_a_client_socket_does_not_reach_the_admin_socket(self) -> None:
        (self.root / "etc/tmpfiles.d/henge.conf").write_text("d /run/henge-clients 2750 henge www-data\n")
        self.inside("systemd-tmpfiles", "--create", "henge.conf")
        settings = '[client]\nunix-socket = "/run/henge-clients/henge.sock"\nunix-mode = "0660"\n'
        (self.root / "etc/henge/henge.toml").write_text(settings)
        self.assertEqual(self.inside("systemctl", "start", "henge"), "")
        self.assertEqual(self.machine.run("henge", "status", "--wait", "--timeout", "30s").returncode, 0)
        web = ("setpriv", "--reuid=www-data", "--regid=www-data", "--clear-groups")
        self.assertIn("curr_items", self.inside(*web, "memcstat", "--servers=/run/henge-clients/henge.sock"))
        self.assertIn("Permission denied", self.inside(*web, "henge", "status", "-n", "unix:/run/henge/henge/admin.sock"))

    @support.long
    def test_a_unit_reads_a_key_of_its_group_and_only_its_group_may_drain(self) -> None:
        key = "/etc/henge/cluster.key"
        admin = self.settings("henge", key=key)
        nodes.generate_key(support.henge, self.root / key[1:])
        self.assertEqual(self.inside("sh", "-c", f"chgrp henge {key} && chmod 640 {key}"), "")
        self.assertEqual(self.inside("systemctl", "start", "henge"), "")
        self.wait_for("henge", "running")
        self.assertIn("encrypts", self.inside("henge", "keyring", "list"))
        for place, words in (("unix:/run/henge/henge/admin.sock", "Permission denied"), (admin, "needs a token")):
            command = ["setpriv", "--reuid=65534", "--clear-groups", "henge", "drain", "henge", "-n", place]
            self.assertIn(words, self.inside(*command))
        events = self.inside("henge", "events")
        self.assertRegex(events, "drain by - from 127.0.0.1: .*role operate")
        # Or the service manager hands over a key that only root can read.
        self.assertEqual(self.inside("systemctl", "stop", "henge"), "")
        self.inside("sh", "-c", f"chown root:root {key} && chmod 600 {key}")
        self.settings("henge", key="/run/credentials/henge.service/cluster.key")
        drop_in = self.root / "etc/systemd/system/henge.service.d/key.conf"
        drop_in.parent.mkdir()
        drop_in.write_text(f"[Service]\nLoadCredential=cluster.key:{key}\n")
        self.inside("systemctl", "daemon-reload")
        self.inside("rm", "-r", "/var/lib/henge/henge")
        self.assertEqual(self.inside("systemctl", "start", "henge"), "")
        self.assertIn("encrypts", self.inside("henge", "keyring", "list"))
        exposure = self.inside("systemd-analyze", "security", "--no-pager", "henge.service").splitlines()[-1]
        found = re.search(r": ([\d.]+) ", exposure)
        self.assertTrue(found and float(found[1]) <= 1.3, exposure)

    @support.long
    def test_who_has_no_right_drains_and_reads_nothing_from_anywhere(self) -> None:
        place = f"{NETWORK}1"
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-rights-")))
        authority = Authority(directory, "authority")
        shutil.copy(authority.sign("henge", into="admin.pem", address=place), self.root / "etc/henge/admin.pem")
        self.inside("chown", "henge", "/etc/henge/admin.pem")
        tokens = ("--tokens-file", "/etc/henge/tokens")
        reader = self.machine.run("henge", "token", "add", "reader", *tokens).stdout.strip()
        self.inside("henge", "user", "add", "shop", "--no-password", "--users-file", "/etc/henge/users")
        self.inside("chgrp", "henge", "/etc/henge/tokens", "/etc/henge/users")
        self.inside("chmod", "640", "/etc/henge/tokens", "/etc/henge/users")
        (self.root / "etc/henge/henge.toml").write_text(
            f"""[client]
users-file = "/etc/henge/users"
[admin]
listen = "{place}:11213"
tokens-file = "/etc/henge/tokens"
tls-certificate = "/etc/henge/admin.pem"
tls-key = "/etc/henge/admin.pem"
"""
        )
        wire = Wire([self.machine])
        self.addCleanup(wire.close)
        self.assertEqual(self.inside("systemctl", "start", "henge"), "")
        self.assertEqual(self.machine.run("henge", "status", "--wait", "--timeout", "30s").returncode, 0)

        stranger = ["setpriv", "--reuid=65534", "--clear-groups", "henge", "drain", "henge", "--yes", "-n"]
        self.assertIn("Permission denied", self.inside(*stranger, "unix:/run/henge/henge/admin.sock"))
        secured = [f"https://{place}:11213", "--ca", str(authority.certificate)]
        tries = 0
        for token in ("", "henge_guess", reader):
            environment = {**os.environ, "HENGE_TOKEN": token}
            for command in (["drain", "henge", "--yes"], ["forget", "henge", "--yes"], ["keyring", "rotate"], ["reload"]):
                done = subprocess.run(
                    [support.henge, *command, "-n", *secured], env=environment, capture_output=True, text=True, timeout=30
                )
                self.assertEqual(done.returncode, 4, f"{token} {command}: {done.stdout}{done.stderr}")
                tries += 1
            # Whoever has no token does not even see who is there.
            done = subprocess.run([support.henge, "status", "-n", *secured], env=environment, capture_output=True, timeout=30)
            self.assertEqual(done.returncode, 0 if token == reader else 4)
        events = self.inside("henge", "events")
        for words in ("needs a token", "no such token", "reader has the role read"):
            self.assertRegex(events, f"forget by .* from {NETWORK}254.*{words}")
        self.assertGreaterEqual(events.count(f"from {NETWORK}254"), tries - 3)
        # Values are behind the client port only, and there whoever has not logged in gets none.
        talk = Talk((place, 11_211))
        self.addCleanup(talk.close)
        for line in ("flush_all", "get a"):
            self.assertIn("ERROR", talk.ask(line))
        self.assertEqual(self.inside("systemctl", "is-active", "henge"), "active")

    @support.long
    def test_units_try_a_taken_port_again_and_a_wrong_setting_not(self) -> None:
        taken = ports.free(1)[0]
        self.settings("n1", client=taken)
        self.settings("n2", client=taken)
        self.inside("systemctl", "start", "henge@n1")
        self.wait_for("henge@n1", "running")
        self.inside("systemctl", "start", "henge@n2")
        self.wait_for("henge@n2", "auto-restart")
        self.inside("systemctl", "stop", "henge@n1")
        self.wait_for("henge@n2", "running")
        self.inside("systemctl", "start", "henge@missing")
        self.wait_for("henge@missing", "failed")
        self.assertEqual(self.inside("systemctl", "show", "-P", "NRestarts", "henge@missing"), "0")
