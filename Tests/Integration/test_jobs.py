"""`run.py --jobs`: tests run side by side without sharing ports, and quiet tests run last."""

from __future__ import annotations

import contextlib
import io
import json
import os
import pathlib
import tempfile
import time
import unittest
from unittest import mock

import jobs
import run
import skips
import support
from harness import nodes, ports


def network() -> str:
    return os.readlink("/proc/thread-self/ns/net")


class JobsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def meet(self, index: int) -> dict:
        """Returns only if the other job runs at the same time."""
        (self.directory / str(index)).touch()
        nodes.poll("the other job", time.monotonic() + 60, (self.directory / str(1 - index)).exists)
        with jobs.machine_network():
            outside = network()
        return {"ports": ports.free(200), "network": network(), "outside": outside}

    def run_tests(self, *tests: unittest.TestCase) -> tuple[int, str]:
        # A job of the outer run starts jobs here.
        with mock.patch.object(jobs, "_machine_network", None), contextlib.redirect_stdout(io.StringIO()) as output:
            return run.run(list(tests), 2), output.getvalue()

    def two_jobs(self, *, isolated: bool) -> list[dict]:
        def sample(index: int) -> unittest.TestCase:
            def test_it(_: unittest.TestCase) -> None:
                (self.directory / f"{index}.json").write_text(json.dumps(self.meet(index)))

            return type("Sample", (unittest.TestCase,), {"test_it": test_it, "__module__": f"file{index}"})("test_it")

        with mock.patch.object(jobs, "have_namespaces", lambda: isolated):
            code, output = self.run_tests(sample(0), sample(1))
        self.assertEqual(code, 0, output)
        return [json.loads((self.directory / f"{index}.json").read_text()) for index in (0, 1)]

    def test_without_namespaces_each_job_has_ports_of_its_own(self) -> None:
        first, second = sorted(self.two_jobs(isolated=False), key=lambda job: job["ports"][0])
        self.assertLess(max(first["ports"]), min(second["ports"]))
        self.assertEqual({first["network"], second["network"]}, {network()})

    def test_each_job_has_a_network_namespace_and_can_step_out_of_it(self) -> None:
        if not jobs.have_namespaces():
            raise skips.forced("no network namespaces")
        first, second = self.two_jobs(isolated=True)
        self.assertEqual(len({first["network"], second["network"], network()}), 3)
        self.assertEqual({first["outside"], second["outside"]}, {network()})

    def test_the_results_of_all_jobs_add_up_and_a_quiet_test_runs_last(self) -> None:
        ended = self.directory / "ended"

        class Sample(unittest.TestCase):
            @support.quiet
            def test_quiet(self) -> None:
                self.assertTrue(ended.exists())

            def test_passes(self) -> None:
                ended.touch()

            def test_fails(self) -> None:
                self.fail("on purpose")

            def test_is_skipped(self) -> None:
                raise skips.forced("on purpose")

        code, output = self.run_tests(*map(Sample, ("test_quiet", "test_passes", "test_fails", "test_is_skipped")))
        self.assertEqual((code, output.splitlines()[-1]), (1, "2 passed, 1 failed, 1 skipped"))
        self.assertIn("AssertionError: on purpose", output)
