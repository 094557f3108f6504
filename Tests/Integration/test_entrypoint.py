"""What the entry point of the container image runs. test_containers.py runs it in the image."""

from __future__ import annotations

import os
import pathlib
import subprocess
import tempfile
import unittest

import support
from documents import TOP

# Prints its command line instead of starting a server.
HENGE = """#!/bin/sh
case $1 in serve | gateway) echo "$* in ${{HENGE_DATA_DIR-no directory}}" ;; *) exec '{henge}' "$@" ;; esac
"""


class EntrypointTest(unittest.TestCase):
    def setUp(self) -> None:
        self.programs = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in (("henge", HENGE.format(henge=os.path.abspath(support.henge))), ("top", "#!/bin/sh\n")):
            (self.programs / name).write_text(text)
            (self.programs / name).chmod(0o755)
        for name in ("memcached", "docker-entrypoint.sh"):
            (self.programs / name).symlink_to(TOP / "ops/container/entrypoint")

    def start(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        variables = {"PATH": f"{self.programs}:/usr/bin:/bin", "HENGE_DATA_DIR": str(self.programs)}
        command = [TOP / "ops/container/entrypoint", *arguments]
        return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=30)

    def test_each_way_to_start_memcached_starts_a_node(self) -> None:
        for arguments in (
            ("-m", "64"),
            ("memcached", "-m", "64"),
            ("/usr/local/bin/memcached", "-m", "64"),
            ("/opt/bitnami/memcached/bin/memcached", "-m", "64"),
            ("sh", "-c", "memcached -m $((2 * 32))"),
            ("/bin/bash", "-ec", "exec docker-entrypoint.sh memcached -m 64"),
            ("env", "A=1", "memcached", "-m", "64"),
            ("docker-entrypoint.sh", "-m", "64"),
            ("serve", "-m", "64"),
            ("henge", "serve", "-m", "64"),
        ):
            self.assertEqual(self.start(*arguments).stdout, f"serve -m 64 in {self.programs}\n", arguments)
        self.assertEqual(self.start().stdout, f"serve in {self.programs}\n")
        self.assertEqual(self.start("-e", "/a/memcached").stdout, f"serve -e /a/memcached in {self.programs}\n")

    def test_another_program_gets_its_arguments_and_sets_the_exit_code(self) -> None:
        done = self.start("sh", "-c", 'echo "$1"; exit 7', "sh", "two  words")
        self.assertEqual((done.returncode, done.stdout), (7, "two  words\n"))

    def test_a_command_of_henge_takes_precedence_over_a_program(self) -> None:
        for name in ("top", "set", "status"):
            self.assertIn(f"henge {name}", self.start(name, "--help").stdout)
        self.assertEqual(self.start(str(self.programs / "top"), "--help").stdout, "")
        self.assertIn("gateway", self.start("--help").stdout)

    def test_a_gateway_gets_no_data_directory(self) -> None:
        for arguments in (("gateway",), ("henge", "gateway")):
            self.assertEqual(self.start(*arguments).stdout, "gateway in no directory\n")

    def test_a_misspelt_command_is_reported_by_henge(self) -> None:
        done = self.start("stauts")
        self.assertEqual(done.returncode, 2)
        self.assertIn("stauts", done.stderr)
