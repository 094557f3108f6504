"""The overload cases of `cluster/bench`: their figures, and those that its smoke run leaves out."""

from __future__ import annotations

import json
import os
import pathlib
import subprocess
import tempfile
import threading
import time
import unittest
from collections.abc import Iterable
from typing import Any

import skips
import support
from documents import TOP
from harness import bench, bench_compression, bench_misses, bench_overload, bench_trial
from harness.bench_cases import DISK, OVERLOAD
from harness.bench_figures import Figure
from harness.bench_servers import run_seconds
from harness.full_cache import MISSING, Census
from harness.nodes import ClusterError


class OverloadCasesTest(unittest.TestCase):
    def test_every_listed_case_can_be_run(self) -> None:
        self.assertEqual(list(bench_overload.RUN), list(OVERLOAD))

    def test_a_figure_misses_its_aim_only_beyond_the_bound_or_without_a_value(self) -> None:
        met = [Figure("", 0, at_most=0), Figure("", 0.99, at_least=0.99), Figure("", 5), Figure("", None)]
        missed = [Figure("", 1, at_most=0), Figure("", 0.98, at_least=0.99), Figure("", None, at_most=1)]
        self.assertEqual([figure for figure in met + missed if figure.line().endswith("missed")], missed)

    def test_a_missing_item_is_a_figure_and_a_changed_one_is_a_failure(self) -> None:
        self.assertEqual(bench_trial.survival(Census([1, 2]), Census([1, MISSING])).lost, 1)
        self.assertRaises(ClusterError, bench_trial.survival, Census([1, 2]), Census([1, 3]))

    def test_cpu_time_includes_threads_that_have_exited(self) -> None:
        def spin() -> None:
            while time.thread_time() < 0.05:
                pass

        before = run_seconds(os.getpid())
        for _ in range(4):
            thread = threading.Thread(target=spin)
            thread.start()
            thread.join()
        self.assertGreaterEqual(run_seconds(os.getpid()) - before, 0.2)

    @support.long
    def test_the_page_and_verb_cases_that_the_smoke_run_leaves_out_work(self) -> None:
        self.assertEqual([case["case"] for case in self.smoke(bench.NOT_IN_SMOKE)], list(bench.NOT_IN_SMOKE))

    # A flood saturates the cores.
    @support.long
    @support.quiet
    def test_the_cases_that_the_smoke_run_leaves_out_work_with_encryption(self) -> None:
        names = [name for name in OVERLOAD if name not in bench.SMOKE_OVERLOAD]
        names = [*bench_misses.RUN, *bench_compression.RUN, *DISK, *names]
        self.assertEqual([case["case"] for case in self.smoke(names) if case["figures"]], names)

    def smoke(self, names: Iterable[str]) -> list[dict[str, Any]]:
        results = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "results.json")
        programs = pathlib.Path(support.henge).resolve().parent
        options = ["--smoke", "--encrypted", "--programs", programs, "--json", results]
        command = ["setpriv", "--pdeathsig", "TERM", TOP / "cluster/bench", *options]
        done = subprocess.run(
            [*command, *(f"--case={name}" for name in names)], capture_output=True, text=True, timeout=900
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        report = json.loads(results.read_text())
        for skipped in report["skipped"]:
            raise skips.forced(skipped["why"])
        return report["cases"]
