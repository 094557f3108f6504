"""Real libraries at their default settings that keep using a cache; `clients/steady.py` describes the programs."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Collection, Iterator

from harness import nodes
from harness.ports import text_of
from stalls import ProcessIds, StallMonitor
from support import reports
from test_clients import CLIENTS, ENVIRONMENT, GO, JAR, PYTHON

# The others have no login of their own.
WITH_LOGIN = ("dalli", "rails", "django", "pylibmc", "php-persistent", "php-per-request", "spymemcached")
# The libraries that `running` leaves out.
FURTHER_COMMANDS = {
    **{name: [PYTHON, str(CLIENTS / "steady.py")] for name in ("binary-memcached", "pylibmc-binary")},
    **{name: [str(ENVIRONMENT), str(CLIENTS / "steady.py")] for name in ("emcache", "meta-memcache")},
    "memcached-fast": ["/usr/bin/perl", str(CLIENTS / "steady.pl")],
}


@dataclasses.dataclass
class Outcome:
    """It is filled in when the programs have ended."""

    # By program, the first lines that are neither an accepted timeout nor its number of cycles.
    faults: dict[str, list[str]] = dataclasses.field(default_factory=dict)


def commands(built: pathlib.Path, only: str) -> dict[str, list[str]]:
    """Of the libraries with `only` in their name."""
    for name, command in (
        ("spymemcached", ["/usr/bin/javac", "-d", built, "-cp", JAR, CLIENTS / "Steady.java"]),
        ("gomemcache", ["/usr/bin/go", "build", "-o", built / "steady", CLIENTS / "steady.go"]),
    ):
        if only in name:
            subprocess.run(command, env={**os.environ, **GO}, check=True)
    python, ruby = [PYTHON, str(CLIENTS / "steady.py")], ["/usr/bin/ruby", str(CLIENTS / "steady.rb")]
    php = ["/usr/bin/php", str(CLIENTS / "steady.php")]
    known = {
        **dict.fromkeys(("dalli", "rails"), ruby),
        **dict.fromkeys(("python-memcached", "pymemcache", "django", "pylibmc"), python),
        **dict.fromkeys(("php-persistent", "php-per-request"), php),
        "gomemcache": [str(built / "steady")],
        "spymemcached": ["/usr/bin/java", "-XX:TieredStopAtLevel=1", "-cp", f"{built}:{JAR}", "Steady"],
    }
    return {name: command for name, command in known.items() if only in name}


@contextlib.contextmanager
def program(
    command: list[str], addresses: list[tuple[str, int]], log: pathlib.Path, environment: dict[str, str] | None = None
) -> Iterator[subprocess.Popen]:
    with open(log, "wb") as output, open(f"{log}.errors", "wb") as errors:
        arguments = [*command, *map(text_of, addresses)]
        process = subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=output, stderr=errors, env=environment)
    with process:
        try:
            yield process
        finally:
            process.kill()


def cycles(log: pathlib.Path) -> list[str]:
    """The faults that a program has printed in each of its completed cycles."""
    return log.read_text().split("ready\n")[:-1]


@contextlib.contextmanager
def running(
    addresses: list[tuple[str, int]],
    servers: ProcessIds,
    *,
    login: tuple[str, str] | None = None,
    allowed_timeouts: Collection[str] = (),
    only: str = "",
) -> Iterator[Outcome]:
    """Runs every library with the first address and with all.

    A timeout is a fault unless its kind is allowed, or the host stalled the `servers` or gomemcache during that call.
    """
    environment = {**os.environ, **({"MEMCACHE_USERNAME": login[0], "MEMCACHE_PASSWORD": login[1]} if login else {})}
    outcome, lines = Outcome(), {}
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="henge-steady-")))
        programs = {}
        for name, command in commands(directory, only).items():
            for count in sorted({1, len(addresses)}) if not login or name in WITH_LOGIN else ():
                log = directory / f"{name} with {count} of {len(addresses)} addresses"
                programs[log] = stack.enter_context(program([*command, name], addresses[:count], log, environment))

        def is_ready(log: pathlib.Path) -> bool:
            if programs[log].poll() is not None:
                raise nodes.ClusterError(f"{log.name} has ended: {pathlib.Path(f'{log}.errors').read_text()}")
            return "ready" in log.read_text()

        nodes.poll("all libraries", time.monotonic() + 120, lambda: all(map(is_ready, programs)))
        # Calls can time out while twenty programs start.
        skipped = {log: len(log.read_text().splitlines()) for log in programs}
        # The other libraries have timeouts too long for their own stalls to matter.
        impatient = [process.pid for log, process in programs.items() if log.name.startswith("gomemcache")]
        with StallMonitor(lambda: [*servers(), *impatient]).running() as monitor:
            yield outcome
            for process in programs.values():
                process.stdin.close()
            for log, process in programs.items():
                process.wait(30)
                lines[log.name] = [line for line in log.read_text().splitlines()[skipped[log] :] if line != "ready"]
    outcome.faults = _faults(lines, monitor, allowed_timeouts)


def _faults(lines: dict[str, list[str]], monitor: StallMonitor, allowed: Collection[str]) -> dict[str, list[str]]:
    """Also reports the timeouts that are no faults."""
    counts: collections.Counter[str] = collections.Counter()
    faults = {}
    for name, said in lines.items():
        left = []
        for line in said:
            if not line.startswith("TIMEOUT "):
                left.append(line)
                continue
            _, began, ended, kind, *_ = line.split()
            call = float(began), float(ended)
            if kind.removesuffix(":") in allowed:
                counts["allowed"] += 1
            elif monitor.excuses(*call):
                counts["excused"] += 1
            else:
                left.append(f"{line}; the host stalled for only {monitor.stalled_seconds(*call) * 1000:.0f} ms")
        if len(left) != 1 or not left[0].startswith("cycles"):
            faults[name] = left[:3]
    reports.append(
        f"{len(lines)} programs: {counts['excused']} timeouts excused by stalls of the host"
        + (f", {counts['allowed']} allowed" if allowed else "")
    )
    return faults
