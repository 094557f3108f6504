#!/usr/bin/python3
"""Runs the tests against real `henge` processes on loopback: run.py --henge PATH [--seed N] [--repeat N] [NAME…].

`run.py --memcached` runs those of real clients against one memcached: what fails there too is not Henge's.

A NAME is a part of a test's name. A line a test with its time and its counts; then the skipped tests with their
reasons; the closing line says how many passed, failed and were skipped. With CI=true, a skip that the machine does not
force is a failure (`skips.py`).
"""

from __future__ import annotations

import argparse
import pathlib
import random
import re
import sys
import time
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE.parents[1] / "cluster")]

import skips  # noqa: E402
import support  # noqa: E402


class Result(unittest.TestResult):
    def __init__(self, chosen: list[unittest.TestCase]):
        super().__init__()
        self.chosen = chosen
        self.passed = self.failed = 0
        self.skip_lines: list[str] = []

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
    return getattr(getattr(test, test._testMethodName), "is_long", False)


def is_failed_import(test: unittest.TestCase) -> bool:
    """Whether it stands in for a file that could not be imported. It fails with the reason."""
    return type(test).__module__ == "unittest.loader"


def anew(test: unittest.TestCase) -> unittest.TestCase:
    return test if is_failed_import(test) else type(test)(test._testMethodName)


def run(tests: list[unittest.TestCase]) -> int:
    """Runs the tests and prints the totals. Returns the exit code."""
    result = Result(tests)
    unittest.TestSuite(tests).run(result)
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
    parser.add_argument("names", nargs="*", help="parts of test names; all tests without")
    options = parser.parse_args()
    support.henge = options.henge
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
    if options.memcached:
        chosen = [test for test in chosen if getattr(test, "against_memcached", False)]
    again = [anew(test) for test in chosen for _ in range(options.repeat)]
    return run(again)


if __name__ == "__main__":
    sys.exit(main())
