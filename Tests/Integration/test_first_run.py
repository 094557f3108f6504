"""README's first screen for a new user: a clean Debian 12 with Swift, git and sudo, and a fresh clone of HEAD."""

from __future__ import annotations

import os
import pathlib
import shutil
import subprocess
import tempfile
import time
import unittest

import jobs
import skips
import support
from documents import TOP, blocks
from machines import clean_debian

# The seven libraries that Henge links with, what the Swift toolchain needs, and their dependencies.
PACKAGES_MAX = 42
# Mounts end with the mount namespace, and processes with the pid namespace.
ENTER = """
root=$1
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
mount --bind -o ro "$2" "$root/opt/swift"
exec chroot "$root" runuser --login user --command "set -eu; $3"
"""


def output(*command: object) -> str:
    return subprocess.run([str(word) for word in command], check=True, capture_output=True, text=True).stdout.strip()


class FirstRunTest(unittest.TestCase):
    def setUp(self) -> None:
        if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "--pid", "--fork", "true"]).returncode:
            raise skips.forced("a clean Debian needs root and namespaces")
        self.enterContext(jobs.machine_network())
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-first-run-")))
        self.root = clean_debian(directory, ["git", "sudo"])
        self.toolchain = pathlib.Path(output(TOP / "ops/setup", "--swift-path")).resolve().parents[2]
        (self.root / "opt/swift").mkdir()
        output("chroot", self.root, "useradd", "--create-home", "--shell", "/bin/bash", "user")
        (self.root / "etc/sudoers.d/user").write_text("user ALL=(ALL) NOPASSWD: ALL\n")
        home = self.root / "home/user"
        output("git", "clone", "--bare", "--no-local", TOP, home / "henge.git")
        # Swift packages come from the clones that the test build has made, so that the test downloads none again.
        for clone in (TOP / ".build/tests/repositories").iterdir():
            shutil.copytree(clone, home / "packages" / clone.name)
            origin = output("git", "-C", clone, "config", "remote.origin.url")
            key = f"url./home/user/packages/{clone.name}.insteadOf"
            output("git", "config", "--file", home / ".gitconfig", key, origin)
        output("chroot", self.root, "chown", "-R", "user:", "/home/user")

    def shell(self, script: str) -> str:
        command = ["unshare", "--mount", "--pid", "--kill-child", "sh", "-euc", ENTER, "sh"]
        done = subprocess.run(
            [*command, self.root, self.toolchain, script],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=5400,
        )
        self.assertEqual(done.returncode, 0, (done.stdout + done.stderr)[-4000:])
        return done.stdout

    def packages(self) -> set[str]:
        return set(output("chroot", self.root, "dpkg-query", "--show", "--showformat=${Package}\n").split())

    def enabled(self) -> set[pathlib.Path]:
        return {*self.root.glob("etc/systemd/*/*.wants/*"), *self.root.glob("etc/rc[2-5S].d/S*")}

    @support.long
    def test_readme_works_on_a_clean_debian_with_few_packages_and_no_service(self) -> None:
        packages, enabled, began = self.packages(), self.enabled(), time.monotonic()
        block, _ = blocks("README.md", "Try it")
        said = self.shell(f"git clone file:///home/user/henge.git; cd henge\n{block.text}")
        self.assertEqual(said.splitlines()[-1], "hello")
        added = self.packages() - packages
        support.reports.append(f"{len(added)} packages installed; an answer after {time.monotonic() - began:.0f} s")
        self.assertLessEqual(len(added), PACKAGES_MAX, sorted(added))
        self.assertEqual(self.enabled(), enabled)

        # The other entry points install what they need too. memcached and nutcracker come with services.
        self.assertIn("\nstale 0\nlost 0\n", self.shell("cd henge; cluster/demo"))
        self.assertRegex(self.shell("cd henge; ops/debian/build"), r"\A\S+/henge_\S+\.deb\n\Z")
        support.reports.append(f"{len(self.packages() - packages)} with cluster/demo and ops/debian/build")
        self.shell("cd henge; ops/setup bench")
        self.assertLessEqual({"memcached", "nutcracker"}, self.packages())
        self.assertEqual(self.enabled(), enabled)
        self.assertFalse((self.root / "usr/sbin/policy-rc.d").exists())
