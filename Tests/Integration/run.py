#!/usr/bin/python3
"""Runs the tests against real `henge` processes on loopback: run.py --henge PATH [--jobs N] [--seed N] [NAME…].

`run.py --memcached` runs those of real clients against one memcached: what fails there too is not Henge's.

A NAME is a part of a test's name. A line a test with its time and its counts; then the skipped tests with their
reasons; the closing line says how many passed, failed and were skipped. With CI=true, a skip that the machine does not
force is a failure (`skips.py`).

With `--jobs`, tests run side by side (`jobs.py`). Those marked `@support.quiet` always run last, and alone.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import os
import pathlib
import random
import re
import sys
import time
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE.parents[1] / "cluster")]

import jobs  # noqa: E402
import skips  # noqa: E402
import support  # noqa: E402
import topics  # noqa: E402
from harness import ports  # noqa: E402

# The groups of tests that jobs take. They are forked, so they find them here.
_groups: list[list[unittest.TestCase]] = []

SLOWEST_COUNT = 30


def cpu_seconds() -> float:
    """The CPU time of this process and of the descendants that have ended and were waited for."""
    return sum(os.times()[:4])


class Result(unittest.TestResult):
    def __init__(self, chosen: list[unittest.TestCase]):
        super().__init__()
        self.chosen = chosen
        self.passed = self.failed = 0
        self.skip_lines: list[str] = []
        self.cpu_times: list[tuple[float, str]] = []
        # A test is also charged for the class fixtures that ran since the test before it.
        self.cpu_counted = cpu_seconds()

    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        self.began = time.monotonic()
        support.reports.clear()
        self.problems: list[str] = []
        self.reason = ""

    def addError(self, test: unittest.TestCase, err) -> None:
        if not isinstance(test, unittest.TestCase):
            # A class that could not be set up: none of its tests ran, and none of them speaks for itself.
            print(f"             FAILED  {test}\n{self._exc_info_to_string(err, test)}", flush=True)
            self.failed += 1
            return
        self.problems.append(self._exc_info_to_string(err, test))

    addFailure = addError

    def addSkip(self, test: unittest.TestCase, reason: str) -> None:
        if isinstance(test, unittest.TestCase):
            self.reason = reason
            if skips.is_failure(reason):
                self.problems.append("with CI=true a test may be skipped only if the machine cannot run it")
            return
        # A class was skipped while it was set up; unittest does not report its tests.
        for each in self.chosen:
            if f"({type(each).__module__}.{type(each).__qualname__})" in str(test):
                self.startTest(each)
                self.addSkip(each, reason)
                self.stopTest(each)

    def addSubTest(self, test: unittest.TestCase, subtest: unittest.TestCase, err) -> None:
        if err is not None:
            self.problems.append(self._exc_info_to_string(err, test))

    def stopTest(self, test: unittest.TestCase) -> None:
        super().stopTest(test)
        name = re.sub(r"^test ", "", test.id().rpartition(".")[2].replace("_", " "))
        before, self.cpu_counted = self.cpu_counted, cpu_seconds()
        self.cpu_times.append((self.cpu_counted - before, f"{type(test).__module__}: {name}"))
        outcome = "FAILED " if self.problems else "skipped" if self.reason else "ok     "
        print(f"{time.monotonic() - self.began:7.1f} s  {outcome} {name}{': ' if self.reason else ''}{self.reason}")
        for line in support.reports:
            print(f"             {line}")
        for problem in self.problems:
            print("             " + problem.rstrip().replace("\n", "\n             "))
        sys.stdout.flush()
        if self.problems:
            self.failed += 1
        elif self.reason:
            self.skip_lines.append(f"skipped: {name}: {' '.join(self.reason.split())}")
        else:
            self.passed += 1


def tests_of(suite: unittest.TestSuite):
    for part in suite:
        if isinstance(part, unittest.TestSuite):
            yield from tests_of(part)
        else:
            yield part


def is_long(test: unittest.TestCase) -> bool:
    return any(getattr(owner, "is_long", False) for owner in (test, getattr(test, test._testMethodName)))


def is_quiet(test: unittest.TestCase) -> bool:
    return any(getattr(marked, "is_quiet", False) for marked in (test, getattr(test, test._testMethodName)))


def is_failed_import(test: unittest.TestCase) -> bool:
    """Whether it stands in for a file that could not be imported. It fails with the reason."""
    return type(test).__module__ == "unittest.loader"


def anew(test: unittest.TestCase) -> unittest.TestCase:
    return test if is_failed_import(test) else type(test)(test._testMethodName)


def grouped(tests: list[unittest.TestCase], isolated: bool) -> list[list[unittest.TestCase]]:
    """The tests that one job runs together, largest groups first.

    A class with `setUpClass` is set up once. Without namespaces a file stays together, because it may use fixed ports.
    """
    groups: dict[object, list[unittest.TestCase]] = {}
    for index, test in enumerate(tests):
        shares_setup = type(test).setUpClass.__func__ is not unittest.TestCase.setUpClass.__func__
        key = type(test).__module__ if not isolated else type(test) if shares_setup else index
        groups.setdefault(key, []).append(test)
    return sorted(groups.values(), key=len, reverse=True)


def run_group(index: int) -> tuple[str, int, int, list[str], list[tuple[float, str]]]:
    """In a job: the output of a group, how many tests passed and failed, the lines of skips, and the CPU times."""
    ports.forget()
    result = Result(_groups[index])
    with contextlib.redirect_stdout(io.StringIO()) as output:
        unittest.TestSuite(_groups[index]).run(result)
    return output.getvalue(), result.passed, result.failed, result.skip_lines, result.cpu_times


def run(tests: list[unittest.TestCase], job_count: int = 1) -> int:
    """Runs the tests and prints the totals. Returns the exit code."""
    global _groups
    result = Result(tests)
    others = [test for test in tests if not is_quiet(test)]
    if job_count > 1:
        isolated = jobs.have_namespaces()
        _groups = grouped(others, isolated)
        outcomes = jobs.run(run_group, len(_groups), jobs=job_count, isolated=isolated)
        for output, passed, failed, skip_lines, cpu_times in outcomes:
            print(output, end="", flush=True)
            result.passed += passed
            result.failed += failed
            result.skip_lines += skip_lines
            result.cpu_times += cpu_times
        others, result.cpu_counted = [], cpu_seconds()
    unittest.TestSuite(others + [test for test in tests if is_quiet(test)]).run(result)
    for seconds, name in sorted(result.cpu_times, reverse=True)[:SLOWEST_COUNT]:
        print(f"{seconds:7.1f} s of CPU  {name}")
    for line in result.skip_lines:
        print(line)
    print(f"{result.passed} passed, {result.failed} failed, {len(result.skip_lines)} skipped")
    return 0 if tests and not result.failed else 1


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    tested = parser.add_mutually_exclusive_group(required=True)
    tested.add_argument("--henge", help="the program to test")
    tested.add_argument("--memcached", action="store_true", help="test the real clients themselves, with one memcached")
    parser.add_argument("--library", default="", help="only real clients with this in their name")
    parser.add_argument("--seed", type=int, default=None, help="repeats the load of an earlier run")
    parser.add_argument("--repeat", type=int, default=1, metavar="N", help="runs each test N times in a row")
    parser.add_argument("--long", action="store_true", help="runs the tests that take long, instead of the others")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="runs N tests at a time")
    parser.add_argument("--quiet-tests", choices=("skip", "only"), help="selects by the mark @support.quiet")
    parser.add_argument("--topic", choices=topics.PATTERNS, help="only the files of this topic (topics.py)")
    parser.add_argument("names", nargs="*", help="parts of test names; all tests without")
    options = parser.parse_args()
    if not 1 <= options.jobs <= jobs.COUNT_MAX:
        parser.error(f"--jobs takes a number from 1 to {jobs.COUNT_MAX}")
    support.henge = options.henge and str(pathlib.Path(options.henge).absolute())
    support.against_memcached = options.memcached
    support.library = options.library
    support.seed = options.seed if options.seed is not None else random.SystemRandom().randrange(1 << 32)
    print(f"seed {support.seed}", flush=True)
    found = unittest.TestLoader().discover(str(HERE), pattern="test_*.py", top_level_dir=str(HERE))
    names = [name.replace("_", " ") for name in options.names]
    chosen = [
        test for test in tests_of(found) if not names or any(name in test.id().replace("_", " ") for name in names)
    ]
    if options.long or not names:
        chosen = [test for test in chosen if is_failed_import(test) or is_long(test) == options.long]
    if options.quiet_tests:
        chosen = [test for test in chosen if is_quiet(test) == (options.quiet_tests == "only")]
    if options.topic:
        chosen = [test for test in chosen if is_failed_import(test) or topics.of(test) == options.topic]
    if options.memcached:
        chosen = [test for test in chosen if getattr(test, "against_memcached", False)]
    again = [anew(test) for test in chosen for _ in range(options.repeat)]
    return run(again, options.jobs)


if __name__ == "__main__":
    sys.exit(main())
