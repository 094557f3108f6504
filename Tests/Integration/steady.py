"""Real libraries at their default settings that keep using a cache; `clients/steady.py` describes the programs."""

from __future__ import annotations

import contextlib
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Iterator

from harness import nodes
from harness.ports import text_of
from test_clients import CLIENTS, GO, JAR, PYTHON

# The others have no login of their own.
WITH_LOGIN = ("dalli", "rails", "django", "pylibmc", "php-persistent", "php-per-request", "spymemcached")


def commands(built: pathlib.Path) -> dict[str, list[str]]:
    for command in (
        ["/usr/bin/javac", "-d", built, "-cp", JAR, CLIENTS / "Steady.java"],
        ["/usr/bin/go", "build", "-o", built / "steady", CLIENTS / "steady.go"],
    ):
        subprocess.run(command, env={**os.environ, **GO}, check=True)
    python, ruby = [PYTHON, str(CLIENTS / "steady.py")], ["/usr/bin/ruby", str(CLIENTS / "steady.rb")]
    php = ["/usr/bin/php", str(CLIENTS / "steady.php")]
    return {
        **dict.fromkeys(("dalli", "rails"), ruby),
        **dict.fromkeys(("python-memcached", "pymemcache", "django", "pylibmc"), python),
        **dict.fromkeys(("php-persistent", "php-per-request"), php),
        "gomemcache": [str(built / "steady")],
        "spymemcached": ["/usr/bin/java", "-XX:TieredStopAtLevel=1", "-cp", f"{built}:{JAR}", "Steady"],
    }


@contextlib.contextmanager
def running(addresses: list[tuple[str, int]], login: tuple[str, str] | None = None) -> Iterator[dict[str, list[str]]]:
    """Runs every library with the first address and with all. The result gets each one's lines since `ready`."""
    environment = {**os.environ, **({"MEMCACHE_USERNAME": login[0], "MEMCACHE_PASSWORD": login[1]} if login else {})}
    lines: dict[str, list[str]] = {}
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="henge-steady-")))
        programs = {}
        for name, command in commands(directory).items():
            for count in sorted({1, len(addresses)}) if not login or name in WITH_LOGIN else ():
                log = directory / f"{name} with {count} of {len(addresses)} addresses"
                with open(log, "wb") as output, open(f"{log}.errors", "wb") as errors:
                    arguments = [*command, name, *map(text_of, addresses[:count])]
                    programs[log] = subprocess.Popen(
                        arguments, stdin=subprocess.PIPE, stdout=output, stderr=errors, env=environment
                    )
                stack.callback(programs[log].wait)
                stack.callback(programs[log].kill)

        def is_ready(log: pathlib.Path) -> bool:
            if programs[log].poll() is not None:
                raise nodes.ClusterError(f"{log.name} has ended: {pathlib.Path(f'{log}.errors').read_text()}")
            return "ready" in log.read_text()

        nodes.poll("all libraries", time.monotonic() + 120, lambda: all(map(is_ready, programs)))
        # Calls can time out while twenty programs start.
        skipped = {log: len(log.read_text().splitlines()) for log in programs}
        yield lines
        for program in programs.values():
            program.stdin.close()
        for log, program in programs.items():
            program.wait(30)
            lines[log.name] = log.read_text().splitlines()[skipped[log] :]


def faults(lines: dict[str, list[str]]) -> dict[str, list[str]]:
    """The first lines of the programs that printed anything but their number of cycles."""
    return {name: said[:3] for name, said in lines.items() if len(said) != 1 or not said[0].startswith("cycles")}
