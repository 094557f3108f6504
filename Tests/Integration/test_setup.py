"""`henge init`, and `henge setup` into directories: without root and systemd."""

from __future__ import annotations

import base64
import concurrent.futures
import contextlib
import gzip
import hashlib
import io
import json
import os
import pathlib
import pty
import random
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tarfile
import tempfile
import time
import tomllib
from collections.abc import Callable, Sequence

import skips
import support
from harness import nodes, ports
from support import ClusterTest
from test_users import Talk, is_closed

NODE_FILES = {"node.toml", "cluster.key", "access", "node.pem", "ca.pem"}
DESCRIPTION = {"bundle.json", "SHA256SUMS"}


def applications(output: str) -> dict[str, dict[str, str]]:
    """What `henge init` prints about each application."""
    found = re.findall(r"^application +(\S+)\n((?:  .*\n)+)", output, re.M)
    return {name: dict(re.findall(r"^  (\w+) +(\S+)", text, re.M)) for name, text in found}


def members(bundle: pathlib.Path) -> dict[str, bytes]:
    with tarfile.open(bundle) as archive:
        return {member.name: archive.extractfile(member).read() for member in archive}


def packed(files: dict[str, bytes], *more: tarfile.TarInfo) -> bytes:
    """An archive with correct checksums."""
    files = {name: content for name, content in files.items() if name != "SHA256SUMS"}
    sums = "".join(f"{hashlib.sha256(content).hexdigest()}  {name}\n" for name, content in files.items())
    result = io.BytesIO()
    with tarfile.open(fileobj=result, mode="w", format=tarfile.USTAR_FORMAT) as archive:
        for name, content in {**files, "SHA256SUMS": sums.encode()}.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
        for member in more:
            archive.addfile(member)
    return result.getvalue()


def snapshot(directory: pathlib.Path) -> dict[str, tuple[bytes, int, int]]:
    """It differs if a file was written, even with the same content."""
    return {
        str(path.relative_to(directory)): (path.read_bytes() if path.is_file() else b"", status.st_mode, status.st_ino)
        for path in directory.rglob("*")
        for status in [path.lstat()]
    }


class Directories(ClusterTest):
    # What each `henge` command is preceded by.
    launcher: Sequence[str] = ()

    def setUp(self) -> None:
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-setup-")))
        self.source, self.host = self.top / "henge-cluster", self.top / "host"

    def henge(self, *arguments: object, code: int = 0, program: object = None) -> str:
        """All that it prints. No mode may depend on the umask."""
        command = [*self.launcher, program or support.henge, *map(str, arguments)]
        done = subprocess.run(command, input="", capture_output=True, text=True, timeout=180, umask=0, cwd=self.top)
        self.assertEqual(done.returncode, code, f"{arguments}: {done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def init(self, *arguments: str) -> str:
        """Its nodes are addresses, so that no test asks a name server."""
        return self.henge("init", "127.0.0.1", *arguments)

    def install(self, bundle: object, *arguments: str, code: int = 0) -> str:
        return self.henge("setup", self.source / str(bundle), "-d", self.host, "--no-start", *arguments, code=code)

    @contextlib.contextmanager
    def unchanged(self, directory: pathlib.Path):
        before = snapshot(directory)
        yield
        self.assertEqual(snapshot(directory), before)

    def changed_by(self, *arguments: str) -> set[str]:
        before = snapshot(self.source)
        self.henge("init", *arguments)
        after = snapshot(self.source)
        return {name for name in {*before, *after} if before.get(name) != after.get(name)} - {"cluster.json"}


class InitTest(Directories):
    def verify(self, host: str, authority: pathlib.Path | None = None) -> bool:
        """Whether a strict client accepts the nodes' certificate for that host."""
        command = [
            "openssl",
            "verify",
            "-x509_strict",
            "-purpose",
            "sslserver",
            "-CAfile",
            authority or self.source / "ca.pem",
        ]
        command += ["-verify_hostname" if host[0].isalpha() else "-verify_ip", host, self.source / "node.pem"]
        return subprocess.run(command, capture_output=True).returncode == 0

    def test_each_bundle_holds_only_its_own_secrets(self) -> None:
        said = self.henge("init", "cache1", "Cache2.example.test.,192.0.2.3", "--app", "shop", "--app", "blog")
        printed = applications(said)
        self.assertEqual(printed["shop"]["servers"], "cache1:11214,cache2.example.test:11214,192.0.2.3:11214")
        self.assertEqual([printed[name]["gateway"] for name in printed], ["127.0.0.1:11221", "127.0.0.1:11223"])
        self.assertIn("sudo henge setup node.bundle", said)
        for path in [self.source, *self.source.rglob("*")]:
            self.assertEqual(path.stat().st_mode & 0o777, 0o700 if path.is_dir() else 0o600, path)
        self.assertEqual(
            [self.verify(host) for host in ("cache2.example.test", "192.0.2.3", "web")], [True, True, False]
        )

        def secret(name: str) -> bytes:
            return max((self.source / name).read_bytes().splitlines()[-3:], key=len)

        nowhere = [secret("ca.key"), secret("admin.token"), *(each["password"].encode() for each in printed.values())]
        self.assertEqual(set(members(self.source / "node.bundle")), NODE_FILES | DESCRIPTION)
        for text in nowhere:
            self.assertNotIn(text, gzip.decompress((self.source / "node.bundle").read_bytes()))
        for name, other in (("shop", "blog"), ("blog", "shop")):
            bundle = self.source / f"{name}.bundle"
            self.assertEqual(set(members(bundle)), {"gateway.toml", "gateway.key", "access", "ca.pem"} | DESCRIPTION)
            self.assertEqual(members(bundle)["access"].split()[-1], b"AAAAAA", "its list is empty")
            for text in (*nowhere, secret("cluster.key"), secret(f"apps/{other}/gateway.key"), b"PRIVATE KEY"):
                self.assertNotIn(text, gzip.decompress(bundle.read_bytes()))
            self.assertNotIn(other.encode(), members(bundle)["gateway.toml"] + members(bundle)["bundle.json"])
        for file in self.source.rglob("*.toml"):
            self.assertNotRegex(file.read_text(), "(users|tokens|gateways)-file")
        subprocess.run(
            "tar -xf henge-cluster/node.bundle && sha256sum --quiet -c SHA256SUMS", shell=True, cwd=self.top, check=True
        )

    def test_it_names_the_nodes_that_need_the_new_bundle(self) -> None:
        self.assertIn("# on each node", self.henge("init", "cache1", "cache2", "cache3"))
        self.assertIn("# on cache4\n", self.henge("init", "cache4"))
        self.assertIn("# on any one node", self.henge("init", "--renew"))
        self.assertIn("# on each node", self.henge("init", "--remove-node", "cache1"))

    def test_a_rebuilt_directory_changes_only_the_seeds_of_a_gateway_until_it_is_edited(self) -> None:
        self.init("--app", "shop")
        source = self.source / "apps/shop/gateway.toml"
        source.write_text("workers = 3\n" + source.read_text())

        def installed(*arguments: str) -> dict:
            self.henge("init", *arguments)
            self.install("shop.bundle")
            return tomllib.loads((self.host / "gateway-shop.toml").read_text())

        wanted = installed()
        self.source.rename(self.top / "lost")
        self.assertEqual(installed("--recover", "lost/node.bundle"), wanted)
        wanted["cluster"]["seeds"].append("127.0.0.2:11212")
        self.henge("init", "--revoke", "finish")
        self.assertEqual(installed("127.0.0.2"), wanted)
        defaults = source.read_text()
        source.write_text("workers = 2\n" + defaults)
        self.assertEqual(installed()["workers"], 2)
        source.write_text(defaults)
        self.assertNotIn("workers", installed())

    @support.long
    def test_another_run_changes_only_what_it_is_asked_to(self) -> None:
        first = self.henge("init", "cache1", "cache2", "cache3", "--app", "shop")
        self.assertEqual(self.changed_by("cache1", "cache2", "cache3", "--app", "shop"), set())
        self.assertEqual(self.changed_by("cache4"), {"node.pem", "node.bundle"})
        self.assertTrue(self.verify("cache4"))
        self.assertEqual(self.changed_by("--renew"), {"node.pem", "node.bundle"})
        self.assertTrue(self.verify("cache1"))
        # The operator's own edits reach the bundle, and stay.
        settings = self.source / "node.toml"
        text = re.sub(r"seeds = \[(.*)\]", r"seeds = [  # three\n  \1,\n]", settings.read_text())
        settings.write_text(text.replace('"50%"', '"1G"  # mine'), newline="\r\n")
        self.assertEqual(self.changed_by(), {"node.bundle"})
        self.assertEqual(self.changed_by("--remove-node", "cache2"), {"node.pem", "node.bundle", "shop.bundle"})
        files = members(self.source / "node.bundle")
        self.assertIn(b'memory = "1G"', files["node.toml"])
        for text in (files["node.toml"], members(self.source / "shop.bundle")["gateway.toml"]):
            self.assertIn(b'seeds = ["cache1:11212", "cache3:11212", "cache4:11212"]\n', text)
        self.assertFalse(self.verify("cache2"))
        password = applications(first)["shop"]["password"]
        self.assertEqual((self.source / "apps/shop/password").read_text(), password + "\n")
        self.assertNotIn(password, self.henge("init"), "the cluster may have another one by now")

    def test_what_changed_the_access_in_an_earlier_release_is_refused_and_names_its_command(self) -> None:
        self.init("--app", "shop")
        self.install("node.bundle")
        with self.unchanged(self.top):
            for command, words in (
                ("init --app news", "henge app add news"),
                ("init --remove-app shop", "henge app remove shop"),
                ("token add oncall --tokens-file henge-cluster/tokens", "henge token"),
                ("user remove shop --users-file host/users", "henge app rotate"),
            ):
                self.assertIn(words, self.henge(*command.split(), code=4))
        (self.source / "users").write_text("ann - read -\n")
        with self.unchanged(self.top):
            self.assertIn("henge app export", self.henge("init", code=4))

    def test_seeds_that_the_operator_has_written_last_until_the_next_change_of_the_seeds(self) -> None:
        def seeds(*arguments: str) -> list[str]:
            self.henge("init", *arguments)
            return tomllib.loads(members(self.source / "node.bundle")["node.toml"].decode())["cluster"]["seeds"]

        seeds("cache1")
        self.assertEqual(seeds("cache2"), ["cache1:11212", "cache2:11212"])
        settings = self.source / "node.toml"
        settings.write_text(settings.read_text().replace('"cache1:11212"', '"mine"'))
        self.assertEqual(seeds(), ["mine"])
        self.assertEqual(seeds("--remove-node", "cache1"), ["cache2:11212"])

    @support.long
    def test_tls_names_are_in_the_certificate_only_and_outlast_a_renewal(self) -> None:
        self.henge("init", "cache1", "--app", "shop")
        added = ("--tls-name", "LB.example.test.,*.nodes.example.test", "--tls-name", "[2001:db8:0::1]")
        self.assertEqual(self.changed_by(*added), {"node.pem", "node.bundle"})
        self.assertEqual(self.changed_by(*added), set())
        self.henge("init", "--renew")
        names = ("lb.example.test", "a7.nodes.example.test", "2001:db8::1", "a.b.nodes.example.test")
        self.assertEqual(list(map(self.verify, names)), [True, True, True, False])
        self.henge("init", "--remove-tls-name", "*.nodes.example.test")
        self.assertEqual(list(map(self.verify, names)), [True, False, True, False])
        self.assertIn("no TLS name cache1", self.henge("init", "--remove-tls-name", "cache1", code=2))

    def test_a_group_is_the_seed_and_any_machine_installs_its_bundle(self) -> None:
        def installed(*arguments: str) -> tuple[str | None, list[str]]:
            self.assertNotIn("warning", self.install("node.bundle", *arguments))
            settings = tomllib.loads((self.host / "henge.toml").read_text())
            self.assertEqual(settings["cluster"]["forget-after"], "1h")
            return settings.get("name"), settings["cluster"]["seeds"]

        self.henge("init", "192.0.2.1", "--app", "shop")
        changed = self.changed_by("--group", "Pool.example.test", "--remove-node", "192.0.2.1")
        self.assertEqual(changed, {"node.pem", "node.bundle", "shop.bundle"})
        self.assertIn(b'seeds = ["pool.example.test:11212"]', members(self.source / "shop.bundle")["gateway.toml"])
        self.assertEqual(installed(), (None, ["pool.example.test:11212"]))
        self.assertEqual(installed("--node", "mine")[0], "mine")
        said = self.henge("init", "--group", "new.example.test")
        self.assertEqual(applications(said)["shop"]["servers"], "new.example.test:11214")
        self.assertEqual(installed(), ("mine", ["new.example.test:11212"]))
        self.assertTrue(self.verify("new.example.test") and self.verify("pool.example.test"))

    def test_a_pair_is_told_of_the_witness_and_of_available(self) -> None:
        self.assertRegex(self.henge("init", "cache1", "cache2"), r'(?s)witness.*partition = "available"')
        self.assertNotIn("witness", self.henge("init", "cache3"))

    def test_a_renewal_extends_an_expiring_ca_and_keeps_a_certificate_of_another(self) -> None:
        self.init()
        authority, old = self.source / "ca.pem", self.top / "old.pem"
        subprocess.run(
            ["openssl", "x509", "-in", authority, "-key", self.source / "ca.key", "-days", "9", "-out", old], check=True
        )
        shutil.copy(old, authority)
        self.assertIn("ca.pem", self.changed_by("--renew"))
        self.assertTrue(self.verify("localhost") and self.verify("localhost", old))
        self.init("-d", "other")
        shutil.copy(self.top / "other/node.pem", self.source)
        with self.unchanged(self.source):
            self.assertIn("another CA", self.henge("init", "--renew", code=4))

    @support.long
    def test_odd_arguments_leave_nothing_behind(self) -> None:
        hosts = (
            "",
            "a b",
            "a:11211",
            "../a",
            "a,DNS:b",
            'a"',
            "0.0.0.0",
            "10.0.0.256",
            "*.test",
            "é",
            "a" * 64,
            "a\x1b[2J",
        )
        names = ("", "node", "default", "../a", "a.b", "Shop", "a b", "a\nb", "a=1", "%i", "a" * 33)
        for arguments in (
            *([host] for host in hosts),
            *(["cache1", f"--app={name}"] for name in names),
            [],
            *(["--group", group] for group in ("", "192.0.2.1", "a,b", "*.a.test", "a:11212")),
            *(["cache1", "--tls-name", name] for name in ("", "*", "*.test", "a.*.test", "a:1", "a,URI:b", "::", "é")),
            ["--tls-name", "a.test"],
            ["cache1", "--remove-tls-name", "a.test"],
            ["--renew"],
            ["cache1", "localhost"],
            ["cache1", "--port", "65535"],
        ):
            said = self.henge("init", *arguments, code=2)
            self.assertRegex(said, r"\Ahenge: [^\n\x1b]+\n\Z")
        self.assertEqual(os.listdir(self.top), [])

    @support.long
    def test_a_mistake_in_the_directory_changes_nothing(self) -> None:
        (self.top / "notes").write_text("mine")
        with self.unchanged(self.top):
            self.assertIn("is not empty", self.henge("init", "cache1", "-d", ".", code=2))
        self.init()
        with self.unchanged(self.source):
            for arguments, words in (
                (["--remove-node", "127.0.0.1"], "needs 1 to"),
                (["--port", "12000"], "for a new cluster"),
            ):
                self.assertIn(words, self.henge("init", *arguments, code=2))
        for name, damaged in (
            ("node.toml", "memroy = 1"),
            ("node.toml", ""),
            ("node.toml", re.sub(r"\nkey-file.*", "", (self.source / "node.toml").read_text())),
            ("node.toml", 'cluster.name = ""'),
            ("access", "x"),
            ("access", ""),
            ("access", None),
            ("cluster.key", None),
            ("cluster.json", "{"),
            ("cluster.json", re.sub(r"henge-\w+", "", (self.source / "cluster.json").read_text())),
        ):
            file, good = self.source / name, (self.source / name).read_bytes()
            file.unlink() if damaged is None else file.write_text(damaged)
            with self.unchanged(self.source):
                self.assertIn(name, self.henge("init", "--renew", code=2))
            file.write_bytes(good)

    @support.long
    def test_a_run_that_fails_at_any_file_can_be_repeated(self) -> None:
        def fail_at(name: str, *arguments: str) -> None:
            obstacle = (self.source / name).with_name(f".{os.path.basename(name)}.tmp")
            obstacle.mkdir()
            self.assertIn(name, self.henge("init", *arguments, code=1))
            obstacle.rmdir()

        self.source.mkdir()
        fail_at("cluster.json", "127.0.0.1")
        # A first run that is interrupted later leaves a cluster.json, and starts again.
        self.henge("init", "127.0.0.1", "-d", "other")
        inventory = json.loads((self.top / "other/cluster.json").read_text())
        (self.source / "cluster.json").write_text(json.dumps(inventory | {"revision": 0}))
        fail_at("access", "127.0.0.1", "--app", "shop")
        self.init("--app", "shop")
        for name in ("node.pem", "cluster.json", "node.bundle"):
            fail_at(name, "127.0.0.2", "--renew")
        self.henge("init", "127.0.0.2")
        self.assertEqual(members(self.source / "node.bundle")["node.pem"], (self.source / "node.pem").read_bytes())
        self.assertTrue(self.verify("127.0.0.2"))

    def test_parallel_runs_all_arrive(self) -> None:
        hosts = [f"cache{number}" for number in range(5)]
        with concurrent.futures.ThreadPoolExecutor(len(hosts)) as pool:
            list(pool.map(lambda host: self.henge("init", host), hosts))
        self.assertCountEqual(json.loads(members(self.source / "node.bundle")["bundle.json"])["nodes"], hosts)


class InstallTest(Directories):
    def test_a_zone_stays_through_later_runs_and_changed_settings(self) -> None:
        self.init("--app", "shop")
        for bundle, source, name in (
            ("node.bundle", "node.toml", "henge.toml"),
            ("shop.bundle", "apps/shop/gateway.toml", "gateway-shop.toml"),
        ):
            self.install(bundle, "--zone", "east-1a")
            (self.source / source).write_text("workers = 2\n" + (self.source / source).read_text())
            self.henge("init")
            for arguments, zone in (((), "east-1a"), (("--zone", "b"), "b"), (("--zone", ""), None), ((), None)):
                self.install(bundle, *arguments)
                settings = tomllib.loads((self.host / name).read_text())
                self.assertEqual((settings.get("zone"), settings["workers"]), (zone, 2))
            with self.unchanged(self.host):
                self.assertIn("zone", self.install(bundle, "--zone", "z" * 64, code=2))

    def test_a_dry_run_and_a_repetition_change_nothing(self) -> None:
        self.init("--app", "shop")
        self.host = self.top / 'a "b" é\\'
        self.assertIn(f"would create {self.host}/access", self.install("node.bundle", "--dry-run"))
        self.assertFalse(self.host.exists())
        for name, settings in (("node", ["henge.toml"]), ("shop", ["gateway-shop.toml", "--gateway"])):
            self.install(f"{name}.bundle")
            self.henge("config", "check", self.host / settings[0], *settings[1:])
            with self.unchanged(self.host):
                self.assertIn("up to date", self.install(f"{name}.bundle"))
        node, gateway = (tomllib.loads((self.host / f"{name}.toml").read_text()) for name in ("henge", "gateway-shop"))
        self.assertEqual((node["name"], node["cluster"]["name"]), ("127.0.0.1", gateway["cluster"]["name"]))
        self.assertEqual(node["cluster"]["key-file"], str(self.host / "cluster.key"))
        self.assertEqual(gateway["client"]["listen"][-1], f"shop={self.host}/shop.client.sock")
        self.assertEqual(self.host.stat().st_mode & 0o777, 0o710, "the socket's group can enter, but not list it")
        for path in self.host.iterdir():
            self.assertEqual(path.stat().st_mode & 0o077, 0o044 if path.name.endswith("ca.pem") else 0, path)
        (self.host / "cluster.key").chmod(0o644)
        (self.host / "access").unlink()
        self.henge("init", "--renew")
        with self.unchanged(self.host):
            planned = self.install("node.bundle", "--dry-run")
        self.assertEqual(
            re.findall(r"would (\w+) .*/(.*)", planned),
            [("update", "node.pem"), ("correct", "cluster.key"), ("create", "access")],
        )
        self.install("node.bundle")
        self.assertEqual((self.host / "cluster.key").stat().st_mode & 0o777, 0o600)

    @support.long
    def test_settings_may_have_any_form_of_toml(self) -> None:
        def inline(section: str, table: dict) -> str:
            return f"{section} = {{ {', '.join(f'{key!r} = {json.dumps(table[key])}' for key in table)} }}\n"

        def dotted(section: str, table: dict) -> str:
            return "".join(f'"{section}" . {key} = {json.dumps(table[key], indent=1)} # [a]\r\n' for key in table)

        def rewrite(file: pathlib.Path, form: Callable[[str, dict], str]) -> None:
            document = tomllib.loads(file.read_text("utf-8-sig"))
            lines = (form(k, v) if isinstance(v, dict) else f"{k} = {json.dumps(v)}\n" for k, v in document.items())
            file.write_text("".join(lines), "utf-8-sig")

        self.init("--app", "shop")
        for number, form in enumerate((inline, dotted), 2):
            for file in ("node.toml", "apps/shop/gateway.toml"):
                rewrite(self.source / file, form)
            self.assertIn("No bundle has changed", self.henge("init"))
            self.assertEqual(self.changed_by(f"127.0.0.{number}"), {"node.pem", "node.bundle", "shop.bundle"})
            self.install("node.bundle", "--node", "127.0.0.1")
            self.install("shop.bundle")
            node, gateway = (tomllib.loads((self.host / f"{n}.toml").read_text()) for n in ("henge", "gateway-shop"))
            self.assertEqual([len(each["cluster"]["seeds"]) for each in (node, gateway)], [number] * 2)
            self.assertEqual(node["cluster"]["key-file"], str(self.host / "cluster.key"))
        # An installed file keeps its form, and counts as changed by the operator.
        rewrite(self.host / "gateway-shop.toml", inline)
        with self.unchanged(self.host):
            self.assertIn("up to date", self.install("shop.bundle"))
            self.henge("init", "--remove-node", "127.0.0.3")
            self.assertIn("has changed since", self.install("shop.bundle", code=4))

    def test_a_directory_with_other_files_stays_closed_and_a_wrong_group_changes_nothing(self) -> None:
        self.init("--app", "shop")
        self.host.mkdir(0o700)
        (self.host / "notes").touch()
        (self.host / "notes").chmod(0o644)
        with self.unchanged(self.top):
            for bundle, group, words in (
                ("shop", "no such\x1b", "no group"),
                ("shop", "", "no group"),
                ("node", "0", "nodes'"),
            ):
                said = self.install(f"{bundle}.bundle", "--socket-group", group, code=2)
                self.assertRegex(said, rf"\Ahenge: --socket-group[^\n\x1b]+{words}[^\n\x1b]+\n\Z")
        self.install("shop.bundle")
        self.assertEqual(self.host.stat().st_mode & 0o777, 0o700)

    def test_no_changed_or_newer_file_is_replaced_without_consent(self) -> None:
        self.init()
        shutil.copy(self.source / "node.bundle", self.source / "old")
        self.install("node.bundle")
        key, mine = self.host / "cluster.key", self.henge("keyring", "generate")
        key.write_text(mine)
        self.henge("init", "--renew")
        with self.unchanged(self.host):
            self.assertIn(f"{key} has changed", self.install("node.bundle", code=4))
            self.assertIn("would ask", self.install("node.bundle", "--dry-run"))
        self.assertIn("updated", self.install("node.bundle", "--keep"))
        self.install("node.bundle", code=4)
        for answer, is_kept in ((b"\n", True), (b"y\n", False)):
            master, terminal = pty.openpty()
            with open(master, "r+b", 0) as keyboard, open(terminal, "r+b", 0):
                keyboard.write(answer)
                command = [support.henge, "setup", self.source / "node.bundle", "-d", self.host, "--no-start"]
                subprocess.run(command, stdin=terminal, stdout=terminal, timeout=60, check=True)
            self.assertEqual(key.read_text() == mine, is_kept)
        self.assertEqual((self.host / "cluster.key.replaced").read_text(), mine)
        with self.unchanged(self.host):
            self.assertIn("node.pem is from a newer bundle", self.install("old", code=4))
        self.install("old", "--yes")
        self.assertEqual((self.host / "node.pem").read_bytes(), members(self.source / "old")["node.pem"])

    def test_it_asks_about_files_of_others_except_the_sample(self) -> None:
        self.init()
        self.host.mkdir()
        sample, settings = self.henge("config", "sample"), self.host / "henge.toml"
        for text in (sample.replace("#level", "level"), "# mine\n"):
            settings.write_text(text)
            with self.unchanged(self.host):
                self.assertIn("henge.toml was not written by", self.install("node.bundle", code=4))
        settings.write_text(sample)
        # An interrupted run has written some files, but not its record.
        (self.host / ".access.tmp").mkdir()
        self.install("node.bundle", code=1)
        (self.host / ".access.tmp").rmdir()
        self.install("node.bundle")
        self.assertIn("cluster.key", settings.read_text())

    @support.long
    def test_a_bundle_of_another_cluster_changes_nothing(self) -> None:
        self.init("--app", "shop")
        self.init("--app", "shop", "-d", "other")
        self.install("node.bundle")
        self.install("shop.bundle")
        with self.unchanged(self.host):
            for name in ("node", "shop"):
                self.assertIn("here belongs to", self.install(self.top / f"other/{name}.bundle", "--yes", code=4))
        (self.host / "henge.setup.json").unlink()
        (self.host / "data").mkdir()
        (self.host / "data/node.json").write_text("{}")
        with self.unchanged(self.top):
            self.assertIn("has the data of a node", self.install(self.top / "other/node.bundle", "--yes", code=4))
            self.assertIn("directory of 'henge init'", self.henge("setup", "other/node.bundle", "-d", "other", code=2))

    @support.long
    def test_a_bundle_fits_into_user_data_and_may_be_packed_again(self) -> None:
        self.init("--app", "shop", "--app", "blog")
        self.assertLess(len(base64.encodebytes((self.source / "node.bundle").read_bytes())), 8192)
        self.install("node.bundle")
        folder = "f" * 120

        def install_after(command: str, code: int) -> str:
            script = f"mkdir -p {folder}; tar -xf node.bundle -C {folder}; ({command}) >again"
            subprocess.run(script, shell=True, cwd=self.source, check=True)
            with self.unchanged(self.host):
                return self.install("again", code=code)

        for command in (
            "gunzip <node.bundle",
            "gzip <node.bundle",
            "cat node.bundle; echo",
            r"gunzip <node.bundle; printf '\r\n'",
            "gunzip <node.bundle | split -b 4000 --filter gzip; head -c 99 /dev/zero",
            f"tar --format=posix --pax-option=comment=a -cz {folder}",
            f"tar --format=gnu -c ./{folder}",
            f"cd {folder}; tar --format=v7 -c *",
            f"cd {folder}; touch ._access .DS_Store; tar -c .",
        ):
            self.assertIn("up to date", install_after(command, 0), command)
        for command, cause in (
            ("xz <node.bundle", "compressed with xz"),
            ("base64 <node.bundle", "in base64"),
            # Only the start of a file is tested for base64, because a large one would take seconds.
            ("base64 <node.bundle; head -c 15M /dev/zero", "in base64"),
            ("cat node.bundle; printf x", "damaged"),
            ("iconv -f latin1 -t utf-8 <node.bundle", "saved as text"),
            ("tar -c node.bundle", "contains 'node.bundle'"),
            (f"cd {folder}; echo >>access; tar -c .", "'access' does not match"),
        ):
            self.assertIn(cause, install_after(command, 2))

    @support.long
    def test_a_damaged_or_hostile_bundle_changes_nothing(self) -> None:
        self.init("--app", "shop")
        good, files = (self.source / "node.bundle").read_bytes(), members(self.source / "node.bundle")
        shop, chance = members(self.source / "shop.bundle"), random.Random(support.seed)

        def flipped(good: bytes) -> bytes:
            place = chance.randrange(len(good))
            return good[:place] + bytes([good[place] ^ 0xFF]) + good[place + 1 :]

        def special(name: str, kind: bytes) -> tarfile.TarInfo:
            member = tarfile.TarInfo(name)
            member.type, member.linkname = kind, "../outside"
            return member

        without_list = {name: content for name, content in files.items() if name != "access"}
        forms = good, gzip.decompress(good)
        damaged = [
            *(flipped(form) for form in forms for _ in range(8)),
            *(form[:size] for form in forms for size in (0, 512, -1024, chance.randrange(len(form)))),
            *(form + b"more" for form in forms),
            gzip.compress(bytes(17 << 20), 1),
            packed({"README": b"another archive"}),
            packed(without_list),
            packed({**files, "node.toml": b""}),
            packed({name: content for name, content in shop.items() if name != "access"}),
            packed({**shop, "gateway.toml": re.sub(rb"gateway-key-file.*", b"", shop["gateway.toml"])}),
            *(packed({**files, name: b"x"}) for name in ("../outside", f"{self.top}/outside", "a/b", "\x1b[2J")),
            *(packed({**files, name: b"junk"}) for name in sorted(NODE_FILES)),
            *(
                packed(without_list, special("access", kind))
                for kind in (tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.FIFOTYPE)
            ),
            packed(files, special("access", tarfile.REGTYPE)),
            packed({**files, "bundle.json": files["bundle.json"].replace(b'"format" : 1', b'"format" : 2')}),
            packed({**shop, "bundle.json": shop["bundle.json"].replace(b'"shop"', b'"../outside"')}),
            packed({**shop, "cluster.key": files["cluster.key"]}),
        ]
        for index, content in enumerate(damaged):
            (self.source / "bad").write_bytes(content)
            with self.subTest(index), self.unchanged(self.top):
                self.assertRegex(self.install("bad", "--yes", code=2), r"\Ahenge: cannot use [^\n\x1b]+\n\Z")
        # Another program's archive is as good, also from a pipe.
        command = [support.henge, "setup", "/dev/stdin", "-d", self.host, "--no-start"]
        subprocess.run(command, input=packed(files), capture_output=True, timeout=60, check=True)
        self.assertEqual((self.host / "access").read_bytes(), files["access"])


class Running(Directories):
    """Helpers for the processes that `henge setup` starts."""

    def setUp(self) -> None:
        super().setUp()
        self.addCleanup(self.stop_all)
        self.port = nodes.poll("free ports", time.monotonic() + 30, self.free_ports)

    @staticmethod
    def free_ports() -> int | None:
        (first,) = ports.free(1)
        return first if all(ports.is_free(first + offset) for offset in (1, 2, 3, 10, 11, 12, 13)) else None

    def stop_all(self) -> None:
        for file in self.top.glob("*/*.pid"):
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(file.read_text()), signal.SIGKILL)

    def set_up(self, name: str, directory: str, *arguments: str, code: int = 0) -> str:
        return self.henge("setup", self.source / f"{name}.bundle", "-d", directory, *arguments, code=code)

    def talk(self, host: str, offset: int, *, is_secured: bool = False) -> Talk:
        talk = Talk((host, self.port + offset))
        self.addCleanup(talk.close)
        if is_secured:
            context = ssl.create_default_context(cafile=self.top / "web/shop-ca.pem")
            talk.socket = context.wrap_socket(talk.socket, server_hostname=host)
        return talk

    def local(self, application: str) -> Talk:
        talk = Talk(str(self.top / f"web/{application}.client.sock"))
        self.addCleanup(talk.close)
        return talk


class RunningTest(Running):
    def may_connect(self, application: str, group: int) -> bool:
        """As another user than this one."""
        command = ["setpriv", "--reuid=61001", f"--regid={group}", "--clear-groups", "/usr/bin/python3", "-c"]
        command += ["import socket, sys; socket.socket(socket.AF_UNIX).connect(sys.argv[1])"]
        done = subprocess.run([*command, self.top / f"web/{application}.client.sock"], capture_output=True, text=True)
        self.assertRegex(done.stderr, r"\A\Z|PermissionError")
        return done.returncode == 0

    @support.long
    def test_a_gateway_needs_the_password_or_the_group_of_its_socket(self) -> None:
        if os.geteuid() != 0:
            raise skips.forced("only root can act as other users")
        self.top.chmod(0o711)
        printed = applications(self.init("--app", "shop", "--app", "blog", "--port", str(self.port)))
        self.set_up("node", "n1")
        said = self.set_up("shop", "web")
        self.assertRegex(said, rf"socket +{self.top}/web/shop.client.sock .*group root")
        self.assertRegex(said, rf"server +127.0.0.1:{self.port + 10} .*user shop, with the password")
        local = self.local("shop")
        self.assertEqual(local.set("card", "private"), "STORED")
        remote = self.talk("127.0.0.1", 10)
        self.assertIn("CLIENT_ERROR", remote.ask("get card"))
        self.assertIn("CLIENT_ERROR", self.talk("127.0.0.1", 10).log_in("blog", printed["blog"]["password"]))
        self.assertEqual(remote.log_in("shop", printed["shop"]["password"]), "STORED")
        self.assertEqual(remote.get("card"), "private")

        def groups_of(application: str) -> list[int]:
            return [group for group in (0, 61002, 61003) if self.may_connect(application, group)]

        self.set_up("blog", "web", "--socket-group", "61002")
        self.assertEqual((groups_of("shop"), groups_of("blog")), ([0], [61002]))
        self.set_up("shop", "web", "--socket-group", "61003")
        self.assertIn("up to date", self.set_up("shop", "web"))
        self.assertEqual((groups_of("shop"), local.get("card")), ([61003], "private"))

    def test_nodes_and_gateways_are_started_reloaded_and_revoked(self) -> None:
        said = self.init("127.0.0.2", "--app", "shop", "--port", str(self.port))
        self.assertIn("pass --node", self.set_up("node", "n1", code=2))
        with socket.create_server(("127.0.0.1", self.port + 10)):
            self.assertIn("address already in use", self.set_up("shop", "web", code=4))
        self.assertEqual(os.listdir(self.top), ["henge-cluster"])
        self.assertIn(
            "does not serve yet", self.set_up("node", "n1", "--node", "127.0.0.1", "--timeout", "1s", code=124)
        )
        self.assertIn("the node serves", self.set_up("node", "n2", "--node", "127.0.0.2"))
        self.assertIn("the node serves", self.set_up("node", "n1"))
        self.assertIn(f"serves at {applications(said)['shop']['gateway']}", self.set_up("shop", "web"))
        shop, direct = self.local("shop"), self.talk("127.0.0.2", 3, is_secured=True)
        self.assertEqual(shop.set("key", "value"), "STORED")
        self.assertEqual(direct.log_in("shop", applications(said)["shop"]["password"]), "STORED")
        self.assertEqual(direct.get("key"), "value")
        self.assertIn("CLIENT_ERROR", self.talk("127.0.0.1", 3, is_secured=True).ask("get key"))

        at_node = ("-n", f"unix:{self.top}/n1/data/admin.sock")
        self.henge("app", "add", "blog", "--port", self.port + 12, "--bundle", self.source / "blog.bundle", *at_node)
        self.henge("init", "--renew")
        for directory in ("n1", "n2"):
            self.assertNotIn("start", self.set_up("node", directory))
        self.set_up("blog", "web")
        blog = self.local("blog")
        self.assertEqual((blog.get("key"), blog.ask("flush_all"), direct.get("key")), (None, "OK", "value"))
        renewed = self.talk("127.0.0.2", 3, is_secured=True)
        self.assertNotEqual(renewed.socket.getpeercert(True), direct.socket.getpeercert(True))

        # A setting that cannot be reloaded restarts the process in place.
        settings = self.source / "apps/shop/gateway.toml"
        settings.write_text("workers = 2\n" + settings.read_text())
        self.henge("init")
        self.assertIn("in place, for workers", self.set_up("shop", "web"))
        self.assertEqual(shop.get("key"), "value")

        self.henge("app", "remove", "shop", "--yes", *at_node)
        nodes.poll("the revocation", time.monotonic() + 30, lambda: shop.get("key") is None)
        self.assertTrue(is_closed(direct.socket, 30))

    @support.long
    def test_a_node_that_cannot_join_takes_corrected_settings_and_a_corrected_key(self) -> None:
        self.init("127.0.0.2", "--port", str(self.port))
        self.set_up("node", "n1", "--node", "127.0.0.1", "--detach")
        nodes.poll("its start", time.monotonic() + 60, (self.top / "n1/data/admin.sock").exists)
        key, settings = self.source / "cluster.key", self.source / "node.toml"
        for file, text in (
            (settings, "workers = 1\nweight = 2\n" + settings.read_text()),
            (key, self.henge("keyring", "generate")),
        ):
            file.write_text(text)
            self.henge("init")
            self.assertIn("started process", self.set_up("node", "n1", "--detach"))
        self.assertIn("the node serves", self.set_up("node", "n2", "--node", "127.0.0.2"))

    def test_a_process_that_stops_is_reported_with_its_reason(self) -> None:
        self.init("--port", str(self.port))
        settings = self.source / "node.toml"
        settings.write_text(
            settings.read_text().replace("[client]", f'[client]\ntls-client-ca = "{self.top}/missing.pem"')
        )
        self.henge("init")
        self.assertRegex(self.set_up("node", "n1", code=1), r"the node has stopped: .*missing\.pem.*henge\.log")
