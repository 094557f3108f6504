"""Revocations, and outdated, leaked and lost bundles, in a running cluster."""

from __future__ import annotations

import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time
import tomllib

import support
from documents import blocks
from harness import nodes
from test_setup import Running, applications, members
from test_users import PASSWORD, Talk, is_closed

KEYS = 200


class Bundles(Running):
    """Node N has the address 127.0.0.N and the directory nN."""

    def start(self, count: int, *arguments: str) -> str:
        said = self.init(*(f"127.0.0.{number}" for number in range(2, count + 1)), "--port", str(self.port), *arguments)
        settings = self.source / "node.toml"
        settings.write_text("workers = 1\n" + settings.read_text())
        self.henge("init")
        for number in range(1, count + 1):
            self.set_up_node(number, "node", "--detach")
        self.wait_for(count)
        return said

    def set_up_node(self, number: int, bundle: str = "node", *arguments: str, code: int = 0) -> str:
        return self.set_up(bundle, f"n{number}", "--node", f"127.0.0.{number}", *arguments, code=code)

    def socket_of(self, number: int) -> str:
        return f"unix:{self.top}/n{number}/data/admin.sock"

    def wait_for(self, count: int) -> None:
        nodes.poll("the socket", time.monotonic() + 60, (self.top / "n1/data/admin.sock").exists)
        self.henge("status", "--wait", "--nodes", count, "--timeout", "120s", "-n", self.socket_of(1))

    def secured(self, number: int, authority: str = "", offset: int = 3) -> Talk:
        host = f"127.0.0.{number}"
        talk = Talk((host, self.port + offset))
        self.addCleanup(talk.close)
        context = ssl.create_default_context(cadata=authority or (self.source / "ca.pem").read_text())
        talk.socket = context.wrap_socket(talk.socket, server_hostname=host)
        return talk

    def has_certificate(self, number: int) -> bool:
        """Whether the node presents that of the directory."""
        wanted = (self.source / "node.pem").read_text().partition("-----BEGIN PRIVATE")[0]
        with contextlib.closing(self.secured(number)) as talk:
            return talk.socket.getpeercert(True) == ssl.PEM_cert_to_DER_cert(wanted)

    def at(self, number: int, *arguments: object, code: int = 0, given: str = "") -> str:
        """A command at a node. Returns its standard output, or its error."""
        command = [support.henge, *map(str, arguments), "-n", self.socket_of(number)]
        done = subprocess.run(command, input=given, capture_output=True, text=True, timeout=180, cwd=self.top)
        self.assertEqual(done.returncode, code, f"{arguments}: {done.stdout}{done.stderr}")
        return done.stderr if code else done.stdout.strip()

    def admits(self, number: int, user: str, password: str = PASSWORD) -> bool:
        with contextlib.closing(self.secured(number)) as talk:
            return talk.log_in(user, password) == "STORED"

    def gateway_admits(self, user: str, password: str) -> bool:
        with contextlib.closing(self.talk("127.0.0.1", 10)) as talk:
            return talk.log_in(user, password) == "STORED"

    def accepts(self, number: int, token: str) -> bool:
        with contextlib.closing(self.secured(number, offset=2)) as talk:
            request = f"GET /v1/keyring HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n\r\n"
            talk.socket.sendall(request.encode())
            return talk.socket.recv(100).split()[1] == b"200"

    def send(self, number: signal.Signals, pid_file: str) -> None:
        pid = int((self.top / pid_file).read_text())
        os.kill(pid, number)
        if number == signal.SIGKILL:
            files = pathlib.Path(f"/proc/{pid}/task")
            nodes.poll("its end", time.monotonic() + 30, lambda: not any(files.glob("*/fd/*")))


def use(client: Talk, is_over: threading.Event) -> int:
    """Reads and rewrites its keys over one connection. Any miss, error or stale value fails. Returns the rounds."""
    rounds = 0
    while True:
        for key in (f"key:{number}" for number in range(KEYS)):
            if rounds and (value := client.get(key)) != str(rounds - 1):
                raise AssertionError(f"{key} is {value!r} in round {rounds}")
            if (reply := client.set(key, str(rounds))) != "STORED":
                raise AssertionError(f"set {key}: {reply}")
        rounds += 1
        if is_over.wait(0.02):
            return rounds


class TokenTest(Bundles):
    @support.long
    def test_one_command_revokes_on_all_nodes_and_no_bundle_or_backup_undoes_that(self) -> None:
        self.start(3)
        first = (self.source / "admin.token").read_text().strip()
        leaked = self.at(1, "token", "add", "contractor", "--role", "admin")
        self.assertEqual([self.accepts(number, leaked) for number in (1, 2, 3)], [True] * 3)
        self.assertIn("duplicate", self.at(2, "token", "add", "contractor", code=4))
        self.at(2, "user", "add", "before", given=PASSWORD)
        self.at(2, "app", "export")
        shutil.copytree(self.source, self.top / "backup")
        shutil.copy(self.source / "node.bundle", self.top / "backup/old.bundle")
        kept = self.at(3, "token", "add", "oncall")
        for command in ("token remove contractor", "token remove admin", "user remove before"):
            self.at(2, *command.split())

        def assert_revoked(number: int) -> None:
            found = [self.accepts(number, token) for token in (first, leaked, kept)]
            self.assertEqual((found, self.admits(number, "before")), ([False, False, True], False), number)

        for number in (1, 2, 3):
            assert_revoked(number)

        # A restored directory renews the certificate, and one node is enough for that.
        shutil.rmtree(self.source)
        (self.top / "backup").rename(self.source)
        self.henge("init", "--renew")
        self.set_up_node(1)
        nodes.poll("all nodes", time.monotonic() + 30, lambda: all(map(self.has_certificate, (1, 2, 3))))
        assert_revoked(1)

        def first_login() -> tuple[bool, bool]:
            with contextlib.suppress(OSError, EOFError):
                self.assertFalse(self.accepts(3, leaked))
            return self.has_certificate(3), self.admits(3, "before")

        self.send(signal.SIGKILL, "n3/henge.pid")
        shutil.rmtree(self.top / "n3")
        self.set_up_node(3, "old", "--detach")
        self.assertEqual(nodes.poll("the client port", time.monotonic() + 90, first_login, 0.01), (True, False))
        self.wait_for(3)
        assert_revoked(3)

        # In an outage, saved tokens work, and a revocation says that it has failed.
        for number in (1, 2, 3):
            self.send(signal.SIGKILL, f"n{number}/henge.pid")
        self.set_up_node(1, "node", "--detach")
        nodes.poll("the token", time.monotonic() + 60, lambda: self.accepts(1, kept))
        self.assertFalse(self.accepts(1, leaked))
        self.assertIn("no quorum", self.at(1, "token", "remove", "oncall", code=4))

    def test_a_lost_directory_is_rebuilt_and_brings_a_new_ca(self) -> None:
        password = applications(self.start(1, "--app", "shop", "--tls-name", "lb.example.test"))["shop"]["password"]
        self.set_up("shop", "web")
        self.assertEqual(self.local("shop").set("key", "value"), "STORED")
        self.source.rename(self.top / "lost")
        self.assertIn("lb.example.test", self.henge("init", "--recover", "lost/node.bundle"))
        self.assertIn("has a cluster", self.henge("init", "--recover", "lost/node.bundle", code=4))
        self.assertIn("--revoke finish", self.henge("init", "--renew", code=4))
        self.assertNotIn("restarting", self.set_up_node(1) + self.set_up("shop", "web"))
        self.henge("init", "--revoke", "finish")
        self.set_up_node(1)
        nodes.poll("the certificate", time.monotonic() + 30, lambda: self.has_certificate(1))
        self.assertTrue(self.admits(1, "shop", password))
        self.assertEqual(self.local("shop").get("key"), "value")
        self.henge("init", "--renew", "-d", "lost")
        self.assertIn("retired its CA", self.set_up_node(1, "../lost/node", "--yes", code=4))


class RotationTest(Bundles):
    def test_a_gateway_follows_a_rotation_and_is_not_served_before_it_has(self) -> None:
        old = applications(self.start(1, "--app", "shop"))["shop"]["password"]
        self.set_up("shop", "web")
        before, local = self.talk("127.0.0.1", 10), self.local("shop")
        self.assertEqual((before.log_in("shop", old), local.set("card", "private")), ("STORED", "STORED"))
        new = self.at(1, "app", "rotate", "shop")
        self.assertTrue(self.gateway_admits("shop", new) and self.admits(1, "shop", new))
        self.assertEqual(before.get("card"), "private")

        def old_hosts() -> list[str]:
            hosts = json.loads(self.at(1, "app", "show", "shop", "-o", "json"))["tenant"]["hosts"]
            return [host["name"] for host in hosts if host.get("usesOldSecret")]

        (host,) = nodes.poll("the host", time.monotonic() + 30, old_hosts)
        self.send(signal.SIGSTOP, "web/gateway-shop.pid")
        self.assertIn(host, self.henge("app", "rotate", "shop", "--finish", "-n", self.socket_of(1)))
        before.socket.sendall(b"get card\r\nset card 0 0 6\r\nforged\r\n")
        self.send(signal.SIGCONT, "web/gateway-shop.pid")
        with contextlib.suppress(ConnectionResetError):
            while reply := before.socket.recv(1000):
                self.assertNotRegex(reply, b"private|^STORED")
        self.assertEqual(nodes.poll("the gateway", time.monotonic() + 30, lambda: local.get("card")), "private")
        self.assertFalse(self.gateway_admits("shop", old) or self.admits(1, "shop", old))

        # A further user needs no bundle either.
        self.at(1, "user", "add", "reports", "--tenant", "shop", "--rights", "read", given=PASSWORD)
        reader = self.talk("127.0.0.1", 10)
        self.assertEqual((reader.log_in("reports", PASSWORD), reader.get("card")), ("STORED", "private"))
        self.at(1, "user", "remove", "reports")
        self.assertTrue(is_closed(reader.socket, 30))
        self.at(1, "app", "export")
        self.assertFalse((self.source / "apps/shop/password").exists())

        # The gateway has saved its users.
        for file in ("n1/henge.pid", "web/gateway-shop.pid"):
            self.send(signal.SIGKILL, file)
        self.set_up("shop", "web", "--detach")
        nodes.poll("the login", time.monotonic() + 30, lambda: self.gateway_admits("shop", new))
        self.assertFalse(self.gateway_admits("shop", old))

    def test_a_hot_restart_keeps_a_revocation_that_the_disk_has_lost(self) -> None:
        password = applications(self.start(1, "--app", "shop"))["shop"]["password"]
        self.set_up("shop", "web")
        self.at(1, "user", "add", "reports", "--tenant", "shop", given=PASSWORD)
        nodes.poll("the login", time.monotonic() + 30, lambda: self.gateway_admits("reports", PASSWORD))
        (file,) = nodes.poll("the file", time.monotonic() + 30, lambda: list(self.top.glob("web/**/credentials")))
        nodes.poll("the user", time.monotonic() + 30, lambda: b"reports" in file.read_bytes())
        outdated = file.read_bytes()
        self.at(1, "user", "remove", "reports")
        nodes.poll("the revocation", time.monotonic() + 30, lambda: b"reports" not in file.read_bytes())
        # No node can tell the successor.
        self.send(signal.SIGKILL, "n1/henge.pid")
        file.write_bytes(outdated)
        self.henge("restart", "-n", f"unix:{self.top}/web/gateway-shop.sock")
        self.assertTrue(self.gateway_admits("shop", password))
        self.assertFalse(self.gateway_admits("reports", PASSWORD))

    def test_a_new_gateway_key_is_reported_and_bundles_belong_to_the_user_of_sudo(self) -> None:
        self.start(1, "--app", "shop")
        user = 65534 if os.geteuid() == 0 else os.geteuid()
        self.launcher = ("env", f"SUDO_UID={user}")
        node = ("-n", self.socket_of(1))
        said = " ".join(self.henge("app", "rotate", "shop", "--gateway-key", *node).split())
        self.assertIn("added a gateway key for shop", said)
        self.assertIn("'henge app rotate shop --gateway-key --finish'", said)
        self.henge("app", "add", "news", *node)
        os.chown(self.source, user, -1)
        self.henge("app", "export", *node)
        for name in ("shop.bundle", "news.bundle", "henge-cluster/news.bundle", "henge-cluster/apps/news"):
            status = (self.top / name).stat()
            self.assertEqual((status.st_uid, status.st_mode & 0o77), (user, 0), name)

    def test_a_new_gateway_key_changes_no_installed_setting(self) -> None:
        self.start(1, "--app", "shop")
        source, installed = self.source / "apps/shop/gateway.toml", self.top / "web/gateway-shop.toml"
        listeners = f'listen = ["shop={self.port + 12}", '
        source.write_text("workers = 1\n" + source.read_text().replace("listen = [", listeners))
        self.henge("init")
        self.set_up("shop", "web", "--zone", "a")
        before, client = installed.read_text(), self.talk("127.0.0.1", 12)
        self.at(1, "app", "rotate", "shop", "--gateway-key", "--bundle", self.source / "rotated.bundle")
        self.assertNotIn("restarting", self.set_up("rotated", "web"))
        self.assertEqual(installed.read_text(), before)
        self.at(1, "app", "rotate", "shop", "--finish")
        nodes.poll("the new key", time.monotonic() + 30, lambda: client.set("key", "value") == "STORED")

        def settings(*arguments: str) -> dict:
            self.set_up("rotated", "web", "--no-start", *arguments)
            return tomllib.loads(installed.read_text())

        wanted = tomllib.loads(before)
        self.assertEqual(settings("--zone", "b"), {**wanted, "zone": "b"})
        del wanted["zone"]
        self.assertEqual(settings("--zone", ""), wanted)
        if os.geteuid() == 0:
            with_group = {**wanted, "client": {**wanted["client"], "unix-group": "61002"}}
            self.assertEqual([settings("--socket-group", "61002"), settings()], [with_group] * 2)
        self.assertEqual(settings("--socket-group", str(os.getegid())), wanted)

        # An edit on the host stays too, and the directory's bundle still asks before it replaces that.
        installed.write_text(installed.read_text().replace("workers = 1", "workers = 2"))
        self.assertEqual(settings(), {**wanted, "workers": 2})
        self.at(1, "app", "export")
        self.assertIn("gateway-shop.toml has changed", self.set_up("shop", "web", "--no-start", code=4))
        self.assertIn(f"127.0.0.1:{self.port + 10}", self.set_up("rotated", "new", "--no-start"))

    def test_a_gateway_takes_no_users_from_a_cluster_that_it_ignores(self) -> None:
        password = applications(self.start(1, "--app", "shop"))["shop"]["password"]
        # The gateway gets both nodes as seeds, and the second node forms a cluster with the same name and keys.
        self.henge("init", "127.0.0.2")
        self.set_up("shop", "web")
        self.henge("init", "--remove-node", "127.0.0.1")
        self.set_up_node(2)
        foreign = self.at(2, "app", "rotate", "shop")
        self.at(2, "app", "rotate", "shop", "--finish")
        self.send(signal.SIGKILL, "n1/henge.pid")
        log = self.top / "web/gateway-shop.log"
        nodes.poll("the warning", time.monotonic() + 30, lambda: "ignoring a node of another" in log.read_text())
        self.assertEqual([self.gateway_admits("shop", each) for each in (password, foreign)], [True, False])

    def test_no_command_overwrites_the_bundle_of_another_cluster(self) -> None:
        self.start(1, "--app", "shop")
        self.init("--app", "shop", "-d", "other")
        with self.unchanged(self.top / "other"):
            said = self.at(1, "app", "rotate", "shop", "--gateway-key", "--bundle", "other/shop.bundle", code=2)
        self.assertIn("in this cluster", said)


class RevocationTest(Bundles):
    @support.long
    def test_it_ends_only_when_no_leaked_gateway_key_works(self) -> None:
        self.start(1, "--app", "shop")
        self.at(1, "gateway-key", "add", "mine")
        self.at(1, "app", "export")
        self.assertIn("no revocation", self.henge("init", "--revoke", "finish", code=4))
        self.henge("init", "--revoke", "begin")
        self.assertIn("--revoke finish", self.henge("init", "--renew"))
        self.assertEqual((self.source / "ca.pem").read_text().count("BEGIN"), 2)
        self.assertIn("keyring rotate", self.set_up_node(1, code=4))
        for command in ("app rotate shop --gateway-key", "app rotate shop --finish", "app export"):
            self.at(1, *command.split())
        with self.unchanged(self.source):
            self.assertIn("has begun already", self.henge("init", "--revoke", "begin", code=4))
            self.assertIn("keys of mine still", self.henge("init", "--revoke", "finish", code=4))
        self.at(1, "gateway-key", "remove", "mine")
        self.at(1, "app", "export")
        # An interrupted run can be repeated.
        (self.source / ".node.pem.tmp").mkdir()
        self.henge("init", "--revoke", "finish", code=1)
        (self.source / ".node.pem.tmp").rmdir()
        self.henge("init", "--revoke", "finish")
        self.assertEqual(members(self.source / "node.bundle")["ca.pem"].count(b"BEGIN"), 1)
        self.assertEqual(self.changed_by("--renew"), {"node.pem", "node.bundle"})

    @support.long
    def test_nothing_in_a_leaked_bundle_works_afterwards_and_no_client_fails(self) -> None:
        password = applications(self.start(3, "--app", "shop"))["shop"]["password"]
        self.set_up("shop", "web")
        self.henge("init", "127.0.0.4")
        for name in ("node", "shop"):
            shutil.copy(self.source / f"{name}.bundle", self.source / f"leaked-{name}.bundle")
        begin, rotate, finish = (block.text for block in blocks("docs/security.md", "Revoke a leaked bundle"))

        def run(text: str, directory: str = ".") -> None:
            functions = f'sudo() {{ "$@"; }}; henge() {{ {os.path.abspath(support.henge)} "$@"; }}'
            environment = {**os.environ, "HENGE_NODE": self.socket_of(1)}
            command = ["sh", "-euc", f"{functions}\n{text}"]
            done = subprocess.run(command, cwd=self.top / directory, env=environment, capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stderr)

        def connect_anew() -> None:
            while not is_over.wait(0.05):
                for number in (1, 2, 3):
                    with contextlib.closing(self.secured(number, (self.top / "web/shop-ca.pem").read_text())) as talk:
                        self.assertEqual(talk.log_in("shop", password), "STORED")

        is_over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            try:
                clients = [pool.submit(use, self.local("shop"), is_over), pool.submit(connect_anew)]
                for step in (begin, finish):
                    run(step)
                    if step == begin:
                        run(rotate, "henge-cluster")
                    self.set_up_node(1)
                    nodes.poll("all nodes", time.monotonic() + 30, lambda: all(map(self.has_certificate, (2, 3))))
                    if step == begin:
                        self.at(2, "app", "rotate", "shop", "--gateway-key", "--bundle", self.source / "shop.bundle")
                    self.set_up("shop", "web")
                    if step == begin:
                        self.at(3, "app", "rotate", "shop", "--finish")
            finally:
                is_over.set()
            for client in clients:
                client.result()
        self.assertEqual(self.local("shop").set("key", "value"), "STORED")

        self.assertIn("does not serve", self.set_up_node(4, "leaked-node", "--timeout", "5s", code=124))
        self.assertIn("the node serves", self.set_up_node(4))
        self.wait_for(4)
        impostor = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        (self.top / "leaked.pem").write_bytes(members(self.source / "leaked-node.bundle")["node.pem"])
        impostor.load_cert_chain(self.top / "leaked.pem")
        with socket.create_server(("127.0.0.1", self.port)) as server, concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(lambda: impostor.wrap_socket(server.accept()[0], server_side=True).close())
            with self.assertRaises(ssl.SSLCertVerificationError):
                self.secured(1, (self.top / "web/shop-ca.pem").read_text(), offset=0)
        self.set_up("leaked-shop", "other", "--no-start")
        settings = self.top / "other/gateway-shop.toml"
        text = settings.read_text().replace(f":{self.port + 10}", f":{self.port + 12}")
        settings.write_text(text.replace(f":{self.port + 11}", f":{self.port + 13}"))
        self.assertIn("does not serve", self.set_up("leaked-shop", "other", "--keep", "--timeout", "5s", code=124))
