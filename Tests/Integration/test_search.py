"""`ops/search` runs new seeds, survives runs that crash or hang, and prints how to repeat each failure."""

from __future__ import annotations

import pathlib
import shlex
import subprocess
import tempfile
import unittest

from documents import TOP

SIMULATOR = """#!/bin/sh
echo "$*" >>"$0.calls"
case "$*" in
    '--links --seed 11') echo 'FAIL seed 11'; echo '     STALE: r7'; exit 1 ;;
    '--seed 12') kill -KILL $$ ;;
    '--links --seed 13') exec sleep 600 ;;
esac
"""


class SearchTest(unittest.TestCase):
    def setUp(self) -> None:
        self.simulator = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "the simulator"
        self.simulator.write_text(SIMULATOR)
        self.simulator.chmod(0o755)

    def search(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = [TOP / "ops/search", self.simulator, *arguments]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)

    def calls(self) -> list[str]:
        return pathlib.Path(f"{self.simulator}.calls").read_text().splitlines()

    def test_a_failure_a_crash_and_a_hang_are_reported_and_the_search_goes_on(self) -> None:
        done = self.search("10", "--first", "10", "--count", "6", "--timeout", "3")
        lines, program = done.stdout.splitlines(), shlex.quote(str(self.simulator))
        self.assertEqual((done.returncode, lines[-1]), (1, "3 passed, 3 failed"))
        self.assertCountEqual(self.calls(), [f"{'--links ' * (seed % 2)}--seed {seed}" for seed in range(10, 16)])
        for line in (
            f"FAIL (exit code 1); repeat with: {program} --links --seed 11 --log",
            "     STALE: r7",
            f"FAIL (crashed: Killed); repeat with: {program} --seed 12 --log",
            f"FAIL (no result after 3 s); repeat with: {program} --links --seed 13 --log",
        ):
            self.assertIn(line, lines)

    def test_each_search_has_new_seeds_and_ends_when_its_time_is_up(self) -> None:
        outputs = [self.search("0.002") for _ in range(2)]
        self.assertEqual([done.returncode for done in outputs], [0, 0])
        seeds = [call.split()[-1] for call in self.calls()]
        self.assertEqual(len(set(seeds)), sum(int(done.stdout.splitlines()[-1].split()[0]) for done in outputs))
        for done in outputs:
            self.assertIn(done.stdout.split()[3].rstrip(","), seeds)

    def test_bad_arguments_are_refused(self) -> None:
        for arguments in (["0"], ["nan"], ["1", "--count", "0"], ["1", "--jobs", "0"], ["1", "--first", "-1"]):
            self.assertEqual(self.search(*arguments).returncode, 2, arguments)
        self.simulator.unlink()
        self.assertIn("is not a program", self.search("1").stderr)
