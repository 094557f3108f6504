"""`henge app` on a cluster that `henge init` and `henge setup` have made."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import threading
import time

import support
from harness import nodes
from test_setup import Running, applications, members
from test_users import Talk, is_closed

HOSTS = ("127.0.0.1", "127.0.0.2", "127.0.0.3")


class AppTest(Running):
    def start(self, *names: str, hosts=HOSTS) -> dict[str, str]:
        """Returns the passwords. `first.bundle` keeps the nodes' first bundle."""
        added = (f"--app={name}" for name in names)
        printed = applications(self.henge("init", *hosts, *added, "--port", self.port))
        settings = self.source / "node.toml"
        settings.write_text("workers = 1\n" + settings.read_text())
        self.henge("init")
        shutil.copy(self.source / "node.bundle", self.source / "first.bundle")
        (self.top / "web").mkdir(0o700)
        shutil.copy(self.source / "ca.pem", self.top / "web/shop-ca.pem")
        for host in hosts:
            self.henge("setup", self.source / "node.bundle", "-d", host, "--node", host, "--detach")
        self.settle(len(hosts))
        return {name: each["password"] for name, each in printed.items()}

    def settle(self, count: int) -> None:
        nodes.poll("the admin socket", time.monotonic() + 60, (self.top / HOSTS[0] / "data/admin.sock").exists)
        self.at(HOSTS[0], "status", "--wait", "--nodes", count, "--timeout", "150s")

    def at(self, host: str, *arguments: object, code: int = 0) -> str:
        return self.henge(*arguments, "-n", f"unix:{self.top}/{host}/data/admin.sock", code=code)

    def add(self, name: str, *arguments: object) -> str:
        said = self.at(HOSTS[0], "app", "add", name, "--bundle", self.source / f"{name}.bundle", *arguments)
        return applications(said)[name]["password"]

    def listed(self, host: str = HOSTS[0]) -> dict[str, dict]:
        return {each["name"]: each for each in json.loads(self.at(host, "app", "list", "-o", "json"))["applications"]}

    def login(self, host: str, name: str, password: str) -> Talk | None:
        talk = nodes.poll("the port", time.monotonic() + 60, lambda: self.talk(host, 3, is_secured=True))
        return talk if talk.log_in(name, password) == "STORED" else None

    def reinstall(self, *hosts: str, bundle: str) -> None:
        for host in hosts:
            os.kill(int((self.top / host / "henge.pid").read_text()), signal.SIGKILL)
            shutil.rmtree(self.top / host)
        time.sleep(0.5)
        for host in hosts:
            self.set_up(bundle, host, "--node", host, "--detach")

    def test_one_command_adds_and_one_removes_and_no_old_bundle_undoes_that(self) -> None:
        old = self.start("shop", "blog")["blog"]
        blog = self.login(HOSTS[1], "blog", old)
        self.assertEqual(blog.set("post", "old"), "STORED")
        self.assertIn("pass --yes", self.at(HOSTS[0], "app", "remove", "blog", code=2))
        self.assertIn("exists", self.at(HOSTS[0], "app", "add", "shop", code=4))
        other = ("--bundle", self.source / "node.bundle")
        self.assertIn("no bundle of news", self.at(HOSTS[0], "app", "add", "news", *other, code=2))
        news = self.add("news", "--port", self.port + 12, "--sessions", "all", "--reserve", "20%")
        self.set_up("news", "web")
        self.assertEqual(self.local("news").set("story", "new"), "STORED")

        # This client always has requests in flight.
        def pipeline() -> None:
            with contextlib.suppress(OSError):
                while True:
                    blog.socket.sendall(b"".join(b"set busy%d 0 0 1 noreply\r\nx\r\n" % key for key in range(200)))

        busy = threading.Thread(target=pipeline, daemon=True)
        busy.start()
        self.at(HOSTS[2], "app", "remove", "blog", "--yes")
        self.assertEqual([self.login(host, "blog", old) for host in HOSTS], [None] * 3)
        busy.join(30)
        self.assertFalse(busy.is_alive())
        self.at(HOSTS[0], "get", "post", "--tenant", "blog", code=1)
        self.assertRegex(self.at(HOSTS[0], "events"), r"flush of blog from \S+ by henge app")

        self.reinstall(HOSTS[2], bundle="first")
        self.assertIsNone(self.login(HOSTS[2], "blog", old))
        self.assertEqual(self.login(HOSTS[2], "news", news).get("story"), "new")
        listed = self.listed(HOSTS[2])
        self.assertEqual(
            (list(listed), listed["news"]["share"], listed["news"]["allSessions"]), (["news", "shop"], 0.2, True)
        )
        new = self.add("blog")
        self.assertIsNone(self.login(HOSTS[0], "blog", old))
        self.assertIsNone(self.login(HOSTS[0], "blog", new).get("post"))

    def test_an_export_has_the_new_port_of_an_application_that_was_added_again(self) -> None:
        self.start("shop", "blog", hosts=HOSTS[:1])
        kept = self.source / "apps/blog/gateway.toml"
        kept.write_text("workers = 1\n" + kept.read_text())
        self.at(HOSTS[0], "app", "remove", "shop", "--yes")
        self.add("shop", "--port", self.port + 20)
        self.at(HOSTS[0], "app", "export")
        self.assertIn(f"127.0.0.1:{self.port + 20}".encode(), members(self.source / "shop.bundle")["gateway.toml"])
        self.assertFalse((self.source / "apps/shop/password").exists())
        self.assertIn("workers = 1", kept.read_text())

    @support.long
    def test_an_export_outlasts_the_reinstallation_of_all_nodes(self) -> None:
        passwords = self.start("shop", "blog", hosts=HOSTS[:1])
        passwords["news"] = self.add("news", "--port", self.port + 12)
        self.at(HOSTS[0], "app", "remove", "blog", "--yes")
        self.at(HOSTS[0], "app", "set", "shop", "--sessions", "sid:,cart:")
        self.assertIn("henge app export", self.at(HOSTS[0], "doctor"))
        self.assertIn("node.bundle", self.at(HOSTS[0], "app", "export"))
        self.assertIn("no bundle has changed", self.at(HOSTS[0], "app", "export"))
        self.assertFalse((self.source / "blog.bundle").exists())
        self.reinstall(HOSTS[0], bundle="node")
        self.settle(1)
        self.assertNotIn("henge app export", self.at(HOSTS[0], "doctor"))
        self.assertEqual([name for name in passwords if self.login(HOSTS[0], name, passwords[name])], ["shop", "news"])
        self.assertEqual(self.listed()["shop"]["sessionPrefixes"], ["cart:", "sid:"])
        self.set_up("news", "web")

        # A revoked password stays revoked under the first bundle.
        shop = self.login(HOSTS[0], "shop", passwords["shop"])
        self.at(HOSTS[0], "user", "remove", "shop")
        self.assertTrue(is_closed(shop.socket, 30))
        self.set_up("first", HOSTS[0], "--yes")
        self.assertEqual([name for name in passwords if self.login(HOSTS[0], name, passwords[name])], ["news"])

    @support.long
    def test_a_hundred_applications_serve_and_sixteen_keep_their_sessions(self) -> None:
        passwords = self.start(*(f"app{number}" for number in range(99)), hosts=HOSTS[:1])
        passwords["last"] = self.add("last")
        listed = self.listed()
        self.assertEqual((len(listed), sum("sessionShare" in each for each in listed.values())), (100, 16))
        clients = {name: self.login(HOSTS[0], name, password) for name, password in passwords.items()}
        for name, client in clients.items():
            self.assertEqual(client.set("memc.sess.1", name), "STORED")
        for name in ("app0", "last"):
            for key in range(1000):
                self.assertEqual(clients[name].set(f"page{key}", os.urandom(25_000).hex()), "STORED")
        for name in (name for name in listed if "sessionShare" in listed[name]):
            self.assertEqual(clients[name].get("memc.sess.1"), name)
