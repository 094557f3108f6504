"""Runs every snippet of docs/clients.md against a real cluster, with nothing changed but the addresses.

A snippet's `=>` comments are the lines that it must print.
"""

from __future__ import annotations

import os
import pathlib
import re
import subprocess
import tempfile
import time

import pymemcache.client.base

from documents import TOP, Block, blocks
from harness.nodes import Cluster
from support import ClusterTest, reports
from test_clients import ENVIRONMENT, GO, JAR, PYTHON

PAGE = "docs/clients.md"
SNIPPET_SECONDS = 120

# By heading and language of the fence: the name of the snippet's file, and the command that runs it.
RUNNERS = {
    ("Rails", "ruby"): ("snippet.rb", ["/usr/bin/ruby"]),
    ("Dalli", "ruby"): ("snippet.rb", ["/usr/bin/ruby"]),
    ("Django", "python"): ("snippet.py", [PYTHON]),
    ("pymemcache", "python"): ("snippet.py", [PYTHON]),
    ("pylibmc", "python"): ("snippet.py", [PYTHON]),
    ("python-memcached", "python"): ("snippet.py", [PYTHON]),
    ("python-binary-memcached", "python"): ("snippet.py", [PYTHON]),
    ("emcache", "python"): ("snippet.py", [str(ENVIRONMENT)]),
    ("meta-memcache", "python"): ("snippet.py", [str(ENVIRONMENT)]),
    ("PHP", "php"): ("snippet.php", ["/usr/bin/php"]),
    ("Java", "java"): ("Main.java", ["/usr/bin/java", "-XX:TieredStopAtLevel=1", "-cp", JAR]),
    ("Go", "go"): ("snippet.go", ["/usr/bin/go", "run"]),
    ("Perl", "perl"): ("snippet.pl", ["/usr/bin/perl"]),
    ("Command-line tools", "sh"): ("snippet.sh", ["/bin/sh", "-eu"]),
}

# `cache2:11211` or `"cache2", 11211`. Without a digit it is the page's load balancer.
ADDRESS = re.compile(r"""\bcache([123]?)(:|["'], )11211\b""")
FENCE = re.compile(r"^[ \t>]*(?:```|~~~)", re.M)


class Snippet(Block):
    @property
    def output(self) -> list[str]:
        return re.findall(r"(?:#|//) => (.*)$", self.text, re.M)

    def addressed_to(self, cluster: Cluster) -> str:
        """The text with the cluster's addresses. The first node stands in for the load balancer."""

        def address(match: re.Match[str]) -> str:
            host, port = cluster.nodes[int(match[1] or 1) - 1].client
            return f"{host}{match[2]}{port}"

        return ADDRESS.sub(address, self.text)


def snippets() -> list[Snippet]:
    return [Snippet(block.heading, block.language, block.text) for block in blocks(PAGE)]


class ClientDocsTest(ClusterTest):
    def test_every_block_of_the_clients_page_has_a_runner_and_shows_its_output(self) -> None:
        page = (TOP / PAGE).read_text()
        found = snippets()
        self.assertEqual(len(FENCE.findall(page)), 2 * len(found), "a fenced block is not extracted as a snippet")
        self.assertEqual({(snippet.heading, snippet.language) for snippet in found}, set(RUNNERS))
        for snippet in found:
            self.assertTrue(snippet.output, f"{snippet.heading}: no '=>' comment shows the output")

    def test_every_snippet_of_the_clients_page_prints_what_its_comments_show(self) -> None:
        cluster = self.cluster()
        client = pymemcache.client.base.Client(cluster.nodes[0].client, timeout=10, default_noreply=False)
        self.addCleanup(client.close)
        times = []
        for snippet in snippets():
            with self.subTest(snippet.heading):
                # The snippets share their keys.
                self.assertTrue(client.flush_all())
                began = time.monotonic()
                done = self.run_snippet(snippet, cluster)
                times.append(f"{snippet.heading} {time.monotonic() - began:.1f} s")
                self.assertEqual(
                    (done.returncode, done.stdout.splitlines()),
                    (0, snippet.output),
                    f"{snippet.heading}\n{done.stderr}",
                )
        reports.append(", ".join(times))

    def run_snippet(self, snippet: Snippet, cluster: Cluster) -> subprocess.CompletedProcess[str]:
        name, command = RUNNERS[snippet.heading, snippet.language]
        # An address that is left as it is would send the snippet to a server that is not this test's.
        self.assertRegex(snippet.text, ADDRESS)
        self.assertNotIn("11211", ADDRESS.sub("", snippet.text), f"{snippet.heading}: an address is not recognized")
        with tempfile.TemporaryDirectory(prefix="henge-client-docs-") as directory:
            pathlib.Path(directory, name).write_text(snippet.addressed_to(cluster))
            return subprocess.run(
                [*command, name],
                cwd=directory,
                env={**os.environ, **GO},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=SNIPPET_SECONDS,
            )
