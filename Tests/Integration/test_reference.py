"""The generated reference pages in docs/ match the program."""

from __future__ import annotations

import pathlib
import re
import subprocess
import sys
import unittest

import support

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The files that write /metrics.
METRIC_SOURCES = (
    *ROOT.glob("Sources/Node/NodeAdmin/Metrics/*.swift"),
    ROOT / "Sources/Admin/AdminServer/AdminGate.swift",
)


class ReferenceTest(unittest.TestCase):
    def test_the_generated_pages_are_up_to_date(self) -> None:
        command = [sys.executable, str(ROOT / "ops/generate-docs"), "--henge", support.henge, "--check"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
        if done.returncode != 0:
            self.fail(f"ops/generate-docs --check exited with {done.returncode}\n{done.stdout}{done.stderr}")

    def test_the_help_lists_each_command_of_the_reference_once(self) -> None:
        shown = subprocess.run([support.henge, "--help"], capture_output=True, text=True, timeout=60, check=True).stdout
        listed = re.findall(r"(?m)^  ([a-z][a-z-]*)", shown)
        self.assertEqual(listed, re.findall(r"(?m)^## henge (\S+)$", (ROOT / "docs/commands.md").read_text()))
        self.assertEqual(len(listed), len(set(listed)))
        self.assertEqual(listed[:2], ["init", "setup"])

    def test_the_metrics_page_lists_every_metric_in_the_source(self) -> None:
        # The page comes from a scrape, which misses a metric whose feature is disabled in the scraped cluster.
        source = "".join(path.read_text() for path in METRIC_SOURCES)
        defined = set(re.findall(r'(?:"|# HELP )((?:henge|memcached|process)_\w+)', source))
        listed = set(re.findall(r"^\| `(\w+)` \|", (ROOT / "docs/metrics.md").read_text(), re.MULTILINE))
        # Those of gateways and of the near cache are on the gateway's page.
        listed |= set(re.findall(r"^\| `(henge_\w+)` \|", (ROOT / "docs/gateway.md").read_text(), re.MULTILINE))
        self.assertEqual(
            defined,
            listed,
            "run ops/generate-docs; if a metric is still missing, enable its feature in that script's scrape()",
        )
