"""README's commands as they stand there, and the scripts of the local cluster that they use."""

from __future__ import annotations

import os
import re
import socket
import subprocess
import tempfile

import support
from documents import TOP, blocks
from harness import ports
from support import ClusterTest

LINES_MAX = 100


class ReadmeTest(ClusterTest):
    def setUp(self) -> None:
        self.environment = {
            **os.environ,
            # The cluster is recorded there, so that another one of this user does not matter.
            "XDG_RUNTIME_DIR": self.enterContext(tempfile.TemporaryDirectory(prefix="henge-readme-")),
            "CLUSTER_PROGRAMS": os.path.dirname(os.path.abspath(support.henge)),
        }
        self.addCleanup(self.shell, "cluster/down")

    def shell(self, script: str, code: int = 0) -> str:
        done = subprocess.run(
            ["sh", "-euc", script], cwd=TOP, env=self.environment, capture_output=True, text=True, timeout=240
        )
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr if code else done.stdout

    def test_readme_is_short_and_all_its_commands_are_run(self) -> None:
        self.assertLessEqual((TOP / "README.md").read_text().count("\n"), LINES_MAX)
        found = [(block.heading, block.language) for block in blocks("README.md")]
        self.assertEqual(found, [("Try it", "sh"), ("Try it", "console")])

    def test_readme_leads_to_an_answer(self) -> None:
        block, miss = blocks("README.md", "Try it")
        output = self.shell(block.text)
        self.assertIn("3 nodes are up", output)
        address, path = re.findall(r"gateway +memcached clients (\S+) or (\S+)", output)[0]
        self.assertEqual(re.findall(r"127\.0\.0\.1:\d+", output)[0], address)
        self.assertEqual(re.findall(r"127\.0\.0\.1:\d+", (TOP / "README.md").read_text())[0], address)
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(5)
            client.connect(path)
            client.sendall(b"mg greeting v\r\n")
            self.assertEqual(client.recv(100), b"VA 5\r\nhello\r\n")
        self.assertEqual(output.splitlines()[-1:], re.findall(r"# (\S+)$", block.text, re.M))
        for port in re.findall(r"`(?:127\.0\.0\.1)?:(\d+)`", (TOP / "README.md").read_text()):
            with socket.create_connection(("127.0.0.1", int(port)), 5) as client:
                client.sendall(b"get greeting\r\n")
                self.assertEqual(client.recv(100), b"VALUE greeting 0 5\r\nhello\r\nEND\r\n")
        *commands, shown = miss.text.splitlines()
        said = self.shell("\n".join(command.removeprefix("$ ") for command in commands))
        self.assertEqual(re.sub(r"\d+", "0", said.strip()), re.sub(r"\d+", "0", shown))
        self.assertIn("already up", self.shell("cluster/up", 1))
        self.assertIn("the nodes are n1 n2 n3", self.shell("cluster/henge n4 status", 2))
        self.assertEqual(self.shell("cluster/down; cluster/down"), "stopped n1, n2, n3, gateway\nno cluster is up\n")
        self.assertTrue(ports.is_free(21_211) and ports.is_free(21_220))

    def test_cluster_up_names_bad_arguments_and_a_port_in_use_and_leaves_nothing(self) -> None:
        for arguments in ("0", "25", "three", "--base-port", "--base-port 65535", "--nodes 3"):
            self.assertIn("cluster/up: ", self.shell(f"cluster/up {arguments}", 2))
        # The client port of the second node, and that of the gateway.
        for port in (21_214, 21_217):
            with socket.create_server(("127.0.0.1", port)):
                self.assertIn("--base-port", self.shell("cluster/up 2", 1))
            self.assertTrue(ports.is_free(21_211))
        self.assertIn("no cluster is up", self.shell("cluster/henge n1 status", 1))

    @support.long
    def test_the_demo_loses_nothing_and_can_leave_its_cluster_up(self) -> None:
        output = self.shell(f"cluster/demo --keep --seed {support.seed}")
        self.assertIn("\nstale 0\nlost 0\n", output)
        self.assertRegex(output, r"(?s)without cache-aside.*an outdated price.*with cache-aside.*the current price")
        self.assertEqual(self.shell("cluster/henge n1 set a b; cluster/henge n3 get a"), "b")
        self.assertEqual(self.shell("cluster/down"), "stopped n1, n2, n3\n")
