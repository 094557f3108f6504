"""Records the directory of `henge init` with its bundles, and a directory into which `henge setup` has installed them.

The certificates expire, so a test runs the program at the recorded time, and its TLS clients ignore the dates.
"""

from __future__ import annotations

import dataclasses
import json
import pathlib
import tarfile
import tempfile
import time

from released import directories, interfaces

NAME = "init-directory"
# The names of the two directories. The settings in the second name its path at the time of the recording.
SOURCE, INSTALLED = "henge-cluster", "installed"
HOST = "127.0.0.1"
APPLICATIONS = ("shop", "blog")
# It has been removed again, so the next application must not get the ports of its gateways.
REMOVED = "wiki"


@dataclasses.dataclass
class Recording:
    # In Unix seconds.
    made_at: float


def record(program: str, release: str) -> None:
    with tempfile.TemporaryDirectory(prefix="henge-", dir="/tmp") as name:
        top = pathlib.Path(name)
        added = (f"--app={application}" for application in (*APPLICATIONS, REMOVED))
        for arguments in ((HOST, *added), ("--remove-app", REMOVED)):
            interfaces.output(program, "init", *arguments, "-d", top / SOURCE)
        for bundle in ("node", *APPLICATIONS):
            interfaces.output(program, "setup", top / SOURCE / f"{bundle}.bundle", "-d", top / INSTALLED, "--no-start")
        recording = Recording(time.time())
        (top / "recording.json").write_text(json.dumps(dataclasses.asdict(recording)))
        with tarfile.open(directories.HERE / release / f"{NAME}.tar.xz", "w:xz") as packed:
            for path in sorted(top.iterdir()):
                packed.add(path, path.name)


def restore(release: str, top: pathlib.Path) -> Recording:
    """Puts `SOURCE` and `INSTALLED` into a directory."""
    with tarfile.open(directories.HERE / release / f"{NAME}.tar.xz") as packed:
        for member in packed:
            path = top / member.name
            if member.isdir():
                path.mkdir()
            else:
                path.write_bytes(packed.extractfile(member).read())
            path.chmod(member.mode)
    return Recording(**json.loads((top / "recording.json").read_text()))
