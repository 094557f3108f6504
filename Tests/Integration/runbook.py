"""A file in ops/runbooks: its commands, their recorded output, and their output on a real node."""

from __future__ import annotations

import os
import re
import subprocess

from harness import disk
from harness.nodes import Cluster
from prometheus import OPS

DIRECTORY = OPS / "runbooks"
_BLOCK = re.compile(r"^```console\n\$ ([^\n]+)\n(.*?)^```$", re.M | re.S)


class Runbook:
    def __init__(self, alert: str):
        self.path = DIRECTORY / f"{alert}.md"

    @property
    def shown(self) -> dict[str, str]:
        """Outputs by command, in the file's order."""
        return dict(_BLOCK.findall(self.path.read_text()))

    def record(self, outputs: dict[str, str]) -> None:
        text = _BLOCK.sub(lambda block: f"```console\n$ {block[1]}\n{outputs[block[1]]}```", self.path.read_text())
        self.path.write_text(text)


def headings(output: str) -> list[str]:
    """The column headings of the first table. Later tables, such as hot keys, depend on sampling.

    `henge top` has columns after CONNS only where its values are narrow enough, so those are left out.
    """
    line = re.search(r"^[A-Z]{2,} [^a-z\n]+$", output, re.M)
    return re.sub(r"(?<=CONNS).*", "", line[0]).split() if line else []


def typed(command: str, cluster: Cluster) -> str:
    """Runs the command in a shell on n1's host. Runbooks use the paths of an installed node; the test's paths are
    substituted in the command and mapped back in the output."""
    node = cluster.node("n1")
    command = command.replace("127.0.0.1:11213", node.admin_address)
    places = {"/var/lib/henge/n1": str(node.data), "/mnt/ssd/henge": str(disk.directory(node))}
    places["/etc/henge"] = str(node.data.parent)
    for installed, actual in places.items():
        command = command.replace(installed, actual)
    output = subprocess.run(
        [*cluster.launcher(node), "bash", "-c", f'henge() {{ "$0" "$@"; }}; {command}', cluster.henge],
        env={"PATH": os.environ["PATH"], "HENGE_NODE": cluster.socket(node.name)},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=60,
    ).stdout
    for installed, actual in places.items():
        output = output.replace(actual, installed)
    return output
