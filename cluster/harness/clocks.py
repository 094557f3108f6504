"""Clocks for each node: a library that is loaded into its process, and the file that says how far off they are.

A setting of the tests alone; the nodes know nothing of it. Time namespaces would not do: they move the monotonic clock
and leave the wall clock.
"""

from __future__ import annotations

import pathlib
import struct
import subprocess
import time

SOURCE = pathlib.Path(__file__).resolve().with_name("clock.c")
# The positions of the 64-bit fields of `struct settings` in clock.c, and their number.
_OFFSET, _FROZEN, _SLEW_START, _SLEW_PPM, _HOST_CLOCK, _FIELDS = 0, 1, 2, 5, 6, 7


def build(directory: pathlib.Path, source: pathlib.Path = SOURCE) -> pathlib.Path:
    """Compiles a library for LD_PRELOAD."""
    library = directory / f"{source.stem}.so"
    subprocess.run(["cc", "-O1", "-Wall", "-Werror", "-shared", "-fPIC", "-o", str(library), str(source)], check=True)
    return library


class Clock:
    def __init__(self, library: pathlib.Path, file: pathlib.Path):
        self.library, self.file = library, file
        file.write_bytes(bytes(8 * _FIELDS))
        self.offset = 0.0
        self._frozen = 0.0

    @property
    def offset(self) -> float:
        """Seconds that the clock is ahead. Setting it moves the clock at once, also of a running process."""
        return self._offset

    @offset.setter
    def offset(self, seconds: float) -> None:
        self._offset = seconds
        self._write(_OFFSET, int(seconds * 1e9))

    def freeze(self, seconds: float) -> None:
        """Hides so many seconds from the monotonic clocks. The process must have been paused for at least that long."""
        self._frozen += seconds
        self._write(_FROZEN, int(self._frozen * 1e9))

    def stop(self, seconds: float) -> None:
        """Like `freeze`, for the wall clock too."""
        self.freeze(seconds)
        self.offset -= seconds

    def set_host_clock(self, *, works: bool) -> None:
        """Provides a stand-in for the host's clock, which keeps the real time. A process looks for it at its start."""
        self._write(_HOST_CLOCK, 1 if works else 2)

    def slew(self, rate: float) -> None:
        """From now on the clocks gain `rate` seconds a second, as under NTP; CLOCK_MONOTONIC_RAW does not. Call it once."""
        clocks = (time.CLOCK_REALTIME, time.CLOCK_BOOTTIME, time.CLOCK_MONOTONIC)
        # The start lies ahead, so that no clock jumps when the rate is written.
        self._write(_SLEW_START, *(time.clock_gettime_ns(clock) + 100_000_000 for clock in clocks))
        self._write(_SLEW_PPM, int(rate * 1e6))

    def _write(self, field: int, *values: int) -> None:
        # Opened without truncation: the process has the file mapped.
        with open(self.file, "r+b") as file:
            file.seek(8 * field)
            file.write(struct.pack(f"={len(values)}q", *values))

    def launcher(self) -> list[str]:
        """What a command is to be preceded by."""
        return ["env", f"LD_PRELOAD={self.library}", f"CLOCK_OFFSET_FILE={self.file}"]
