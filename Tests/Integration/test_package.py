"""The Debian package on clean machines, set up with the unchanged commands of docs/install.md and docs/by-hand.md."""

from __future__ import annotations

import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import documents
import steady
import support
import test_containers
import test_release
import test_setup_hosts
from documents import TOP, blocks
from harness import load, nodes
from harness.checker import Checker
from machines import NETWORK, Machine, Wire, clean_debian, start_three_nodes
from support import ClusterTest, reports

INSTALL, BY_HAND = "docs/install.md", "docs/by-hand.md"
# The sections of those pages whose commands the tests below run.
HEADINGS = CHECK, SYSTEMD, BUILD = ("Check the installation", "Run under systemd", "Build the package")
BY_HAND_HEADINGS = ("Start three nodes", "Run several nodes on one machine", "Change settings")
THREE_NODES, SEVERAL_NODES, CHANGE_SETTINGS = BY_HAND_HEADINGS
PROGRAM_BYTES_MAX = 40 << 20
# What the program may need of a Debian that has nothing else.
LIBRARIES = {"libc6", "libstdc++6", "libgcc-s1", "libsystemd0", "libgcrypt20", "libssl3", "liblz4-1", "zlib1g"}


def commands(heading: str, page: str = INSTALL) -> str:
    """The only code block of that section."""
    (block,) = blocks(page, heading)
    return block.text


class InstallPageTest(ClusterTest):
    """Separate from `PackageTest`, so that it also runs where that one is skipped."""

    def test_every_block_of_the_install_page_is_run_by_a_test(self) -> None:
        headings = (*test_release.HEADINGS, *test_setup_hosts.HEADINGS, *HEADINGS, *test_containers.HEADINGS)
        tested = [(heading, "sh") for heading in headings]
        self.assertCountEqual([(block.heading, block.language) for block in blocks(INSTALL)], tested)
        # An indented fence, as in a list, must not escape the comparison.
        fences = re.findall(r"^\s*(?:```|~~~)", (TOP / INSTALL).read_text(), re.M)
        self.assertEqual(len(fences), 2 * len(tested))

    def test_every_shell_block_of_the_page_on_hand_written_files_is_run_by_a_test(self) -> None:
        self.assertEqual(tuple(block.heading for block in blocks(BY_HAND) if block.language == "sh"), BY_HAND_HEADINGS)


class PackageTest(ClusterTest):
    directory: pathlib.Path
    packages: list[pathlib.Path]
    debian: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        # Before it costs half a minute to find out.
        Machine("trial").close()
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="henge-package-")))
        # The second one only serves as an upgrade, and compression takes most of a build's time.
        cls.packages = [cls.build(1), cls.build(2, DPKG_DEB_COMPRESSOR_TYPE="none")]
        depends = cls.field(cls.packages[0], "Depends")
        libraries = {part.split()[0] for part in depends.split(",")} - {"systemd-standalone-sysusers"}
        cls.debian = clean_debian(cls.directory, sorted(libraries))

    @classmethod
    def build(cls, revision: int, **variables: str) -> pathlib.Path:
        command = [TOP / "ops/debian/build", "--program", os.path.abspath(support.henge), "--output", cls.directory]
        command += ["--revision", str(revision)]
        done = subprocess.run(command, env={**os.environ, **variables}, capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"no package: {done.stderr}")
        return pathlib.Path(done.stdout.strip())

    @staticmethod
    def field(package: pathlib.Path, name: str) -> str:
        return subprocess.run(["dpkg-deb", "-f", package, name], capture_output=True, text=True, check=True).stdout.strip()

    def machines(self, *names: str) -> list[Machine]:
        machines = []
        for name in names:
            machines.append(Machine(name, self.debian))
            self.addCleanup(machines[-1].close)
            # Everything here runs as root.
            sudo = machines[-1].root / "usr/local/bin/sudo"
            sudo.write_text('#!/bin/sh\nexec "$@"\n')
            sudo.chmod(0o755)
        return machines

    def shell(self, machine: Machine, text: str) -> str:
        """Runs commands in root's home directory and returns their output. Each of them must succeed."""
        done = machine.run("sh", "-euc", f"cd /root\n{text}", timeout=180)
        self.assertEqual(done.returncode, 0, f"{machine.name}: {done.stdout}{done.stderr}")
        return done.stdout

    def checkout(self) -> pathlib.Path:
        """A stand-in for a source tree, whose build script delivers the package under test."""
        tree = self.directory / "checkout"
        script = tree / "ops/debian/build"
        script.parent.mkdir(parents=True)
        script.write_text(f"#!/bin/sh -e\nmkdir -p .build/debian\ncp '{self.packages[0]}' .build/debian\n")
        script.chmod(0o755)
        return tree

    @support.long
    def test_package_is_small_and_needs_little_and_lintian_finds_no_error(self) -> None:
        # The program of the other tests is partly unoptimized, and larger than the one that users get.
        built = subprocess.check_output([TOP / "ops/debian/build", "--output", self.directory / "optimized"], text=True)
        package = pathlib.Path(built.strip())
        needed = {part.split()[0] for part in self.field(package, "Depends").split(",")}
        self.assertLessEqual(needed - {"systemd-standalone-sysusers"}, LIBRARIES)
        subprocess.run(["dpkg-deb", "-x", package, self.directory / "content"], check=True)
        size = (self.directory / "content/usr/bin/henge").stat().st_size
        self.assertLessEqual(size, PROGRAM_BYTES_MAX)
        reports.append(f"the program has {size / (1 << 20):.1f} MiB, the package {package.stat().st_size / (1 << 20):.1f}")
        done = subprocess.run(["lintian", "--allow-root", "--fail-on", "error", package], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout)
        pages = sorted((self.directory / "content/usr/share/man").rglob("*.gz"))
        self.assertGreater(len(pages), 20)
        manual = self.directory / "content/usr/share/doc/henge"
        self.assertTrue((manual / INSTALL).is_file())
        self.assertEqual(documents.broken_links(manual), [])
        for page in pages:
            shown = subprocess.run(["man", "--warnings", "-l", page], capture_output=True, text=True)
            self.assertEqual((shown.returncode, shown.stderr), (0, ""), page.name)

    @support.long
    @support.quiet
    def test_libraries_at_their_defaults_do_not_notice_installations(self) -> None:
        (machine,) = self.machines("served")
        self.addCleanup(Wire([machine]).close)
        shutil.copy(self.packages[0], machine.root / "root/henge.deb")
        self.shell(machine, "apt-get install -y ./henge.deb")
        with steady.running(list(start_three_nodes(machine).values()), machine.process_ids) as libraries:
            for _ in range(34):
                self.shell(machine, "dpkg --install henge.deb")
        self.assertFalse(libraries.faults)
        self.assertEqual(machine.said("journalctl", "-u", "henge@*", "-o", "cat").count("took over"), 3 * 34)

    @support.long
    def test_package_is_installed_and_upgraded_and_leaves_nothing(self) -> None:
        (machine,) = self.machines("alone")

        def files() -> set[str]:
            hidden = "/proc /sys /dev /run /tmp /mnt /var/log /var/cache /var/lib/dpkg /var/lib/apt /var/lib/systemd /var/tmp /root".split()
            pruned = " -o ".join(f"-path {path}" for path in hidden)
            found = machine.run("sh", "-c", rf"find / \( {pruned} \) -prune -o -print").stdout.splitlines()
            # Copies of the files of users.
            return {path for path in found if not path.endswith("-")}

        def show(name: str) -> str:
            return machine.said("systemctl", "show", "-P", name, "henge")

        def install(package: pathlib.Path) -> str:
            shutil.copy(package, machine.root / "root")
            done = machine.run("apt-get", "install", "-y", f"/root/{package.name}", timeout=120)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            return done.stdout + done.stderr

        before, users = files(), (machine.root / "etc/passwd").read_text()
        install(self.packages[0])
        self.assertEqual(show("ActiveState"), "inactive")
        self.assertEqual(machine.said("systemctl", "enable", "--now", "henge").count("ailed"), 0)
        self.assertEqual(machine.run("henge", "status", "--wait", "--timeout", "30s").returncode, 0)
        (machine.root / "etc/henge/henge.toml").write_text('[log]\nlevel = "debug"\n')
        self.assertEqual(machine.said("systemctl", "reload", "henge"), "")
        self.assertIn('log.level = "debug"', machine.said("henge", "config", "print", "-n", "127.0.0.1"))
        (machine.root / "etc/henge/henge.toml").write_text('[log]\nlevel = "loud"\n')
        self.assertNotEqual(machine.run("systemctl", "reload", "henge").returncode, 0)
        self.assertIn("henge.toml:2:1: log.level", machine.said("journalctl", "-u", "henge", "-o", "cat"))
        (machine.root / "etc/henge/henge.toml").write_text("")

        process = show("MainPID")
        machine.said("henge", "set", "greeting", "hello")
        install(self.packages[1])
        self.assertEqual((show("MainPID"), machine.said("henge", "get", "greeting")), (process, "hello"))
        self.assertEqual(machine.said("readlink", f"/proc/{process}/exe"), "/usr/bin/henge")
        self.assertEqual((show("ActiveState"), show("Result")), ("active", "success"))

        # Where the new program could not talk to the others, the old one goes on.
        stranger = machine.root / "usr/local/bin/henge"
        stranger.write_text('#!/bin/sh\n[ "$2" != --compatible ] || exit 4\nexec /usr/bin/henge "$@"\n')
        stranger.chmod(0o755)
        process = show("MainPID")
        # apt has its own idea of where programs are.
        said = machine.said("dpkg", "--install", f"/root/{self.packages[1].name}")
        self.assertIn("henge.service still runs the old version", said)
        self.assertEqual(machine.said("readlink", f"/proc/{process}/exe"), "/usr/bin/henge (deleted)")

        # So does a node that fails the check of its restart.
        stranger.unlink()
        (machine.root / "etc/henge/henge.toml").write_text('[log]\nlevel = "loud"\n')
        said = machine.said("dpkg", "--install", f"/root/{self.packages[1].name}")
        self.assertRegex(said, r"(?s)this program would not start: .*log\.level.*henge\.service still runs the old version")
        self.assertEqual(show("MainPID"), process)
        self.assertEqual((show("ActiveState"), show("Result")), ("active", "success"))
        (machine.root / "etc/henge/henge.toml").write_text("")

        identity = (machine.root / "var/lib/henge/henge/node.json").read_text()
        machine.said("apt-get", "remove", "-y", "henge")
        self.assertEqual(machine.said("systemctl", "is-active", "henge"), "inactive")
        self.assertEqual((machine.root / "var/lib/henge/henge/node.json").read_text(), identity)
        foreign = "/etc/systemd/system/henge-backup.timer"
        machine.said("ln", "-s", "/opt/hengest/henge-backup.timer", foreign)
        machine.said("apt-get", "purge", "-y", "henge")
        self.assertEqual(files() ^ before, {foreign})
        self.assertEqual((machine.root / "etc/passwd").read_text(), users)

    @support.long
    def test_package_runs_several_nodes_on_one_machine(self) -> None:
        (machine,) = self.machines("shared")
        shutil.copy(self.packages[0], machine.root / "root")
        self.shell(machine, f"apt-get install -y ./{self.packages[0].name}")
        self.shell(machine, commands(SEVERAL_NODES, BY_HAND))
        names = self.shell(machine, "henge status --names -n unix:/run/henge/n3/admin.sock")
        self.assertEqual(sorted(names.split()), ["n1", "n2", "n3"])

    @support.long
    def test_package_makes_three_machines_a_cluster_that_restarts_and_upgrades_without_a_miss(self) -> None:
        machines = self.machines("n1", "n2", "n3")
        wire = Wire(machines)
        self.addCleanup(wire.close)
        run = self.shell
        tree = self.checkout()
        subprocess.run(["sh", "-euc", commands(BUILD)], cwd=tree, check=True)
        nodes.generate_key(support.henge, tree / "cluster.key")

        for machine in machines:
            for file in (tree / "cluster.key", *tree.glob(".build/debian/*.deb")):
                shutil.copy(file, machine.root / "root")
        with concurrent.futures.ThreadPoolExecutor() as all_at_once:
            for done in [all_at_once.submit(run, machine, commands(THREE_NODES, BY_HAND)) for machine in machines]:
                done.result()
        keyring = json.loads(run(machines[0], "henge keyring list -o json"))
        self.assertEqual(len(keyring["keys"]), 1)
        self.assertEqual([member["keys"] for member in keyring["members"]], [keyring["keys"]] * 3)
        self.assertRegex(run(machines[0], commands(CHECK)), r"hello\n?\Z")
        self.assertEqual(run(machines[2], "henge get greeting").strip(), "hello")
        self.assertIn("active (running)", run(machines[0], commands(SYSTEMD)))

        addresses = {machine.name: (f"{NETWORK}{number}", 11_211) for number, machine in enumerate(machines, 1)}
        keys = [f"package:{index}" for index in range(20_000)]
        checker = Checker(keys)
        load.fill(checker, addresses, keys, seed=support.seed)
        change = commands(CHANGE_SETTINGS, BY_HAND) + commands("Restart a node", "docs/operations.md")
        with load.Load(
            addresses, keys, checker, seed=support.seed, libraries=support.BOTH, mix=load.Mix(sets=0.1, deletes=0.0)
        ) as running:
            for machine in machines:
                running.progress(1_000)
                run(machine, change)
            restarted = running.counts.asked
            # A node that drains whenever it stops is upgraded by a hand-over all the same.
            run(machines[0], 'printf "[stop]\\non-stop = \\"drain\\"\\n" >> /etc/henge/henge.toml; systemctl restart henge')
            run(machines[0], "henge status --wait --timeout 60s")
            for machine in machines:
                shutil.copy(self.packages[1], machine.root / "root")
                run(machine, f"apt-get install -y ./{self.packages[1].name}")
                self.assertEqual(re.findall("still runs the old|not settled|draining", machine.said("journalctl")), [])
                running.progress(1_000)
        last = load.sweep(checker, addresses, keys)
        self.report(running.counts, checker, f"load, {restarted:,} during restarts, the rest during upgrades")
        self.report(last, checker, "every key through every node")
        self.assertEqual(running.broken, [])
        for counts in (running.counts, last):
            self.assertEqual((counts.missed, counts.errors), (0, 0), running.trouble)
        self.assertEqual((checker.stale, checker.lost, checker.foreign), (0, 0, 0))
