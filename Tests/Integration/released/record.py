#!/usr/bin/python3
"""Records the data directories and interfaces of a released commit: record.py COMMIT.

Run it once for each new release. Never record a release again to make a test pass.
"""

from __future__ import annotations

import argparse
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "Tests/Integration"), str(ROOT / "cluster")]

from released import directories, interfaces  # noqa: E402

# Names that depend on timing are dropped by keeping only those that all runs have.
RUNS = 3


def observe(program: str, commit: str) -> set[str]:
    # Of the first release, only metrics and stats are compared: it has no manual and no API description.
    if commit == "11db6d2":
        with interfaces.running(program, all_features=False) as cluster:
            return interfaces.of_monitoring(cluster, ("", "cluster"))
    api = interfaces.output("git", "-C", ROOT, "show", f"{commit}:ops/api.json")
    with interfaces.running(program, all_features=True) as cluster:
        live = interfaces.of_monitoring(cluster) | interfaces.of_commands(cluster)
    return live | interfaces.of_program(program) | interfaces.of_api(api)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="the release's commit, abbreviated to seven digits")
    commit = parser.parse_args().commit
    program = subprocess.check_output([ROOT / "ops/build-release", commit], text=True).strip()
    interfaces.recording(commit).parent.mkdir(exist_ok=True)
    names = set.intersection(*(observe(program, commit) for _ in range(RUNS)))
    interfaces.recording(commit).write_text("".join(f"{name}\n" for name in sorted(names)))
    for count in directories.SIZES:
        directories.record(program, commit, count)


if __name__ == "__main__":
    main()
