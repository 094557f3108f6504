"""A file of ops/runbooks: its commands, what it shows of them, and what they print at a real node."""

from __future__ import annotations

import os
import re
import subprocess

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
    """Those of the output's first table. Further ones, as that of hot keys, come and go with what was sampled."""
    line = re.search(r"^[A-Z]{2,} [^a-z\n]+$", output, re.M)
    return line[0].split() if line else []


def typed(command: str, cluster: Cluster) -> str:
    """What a shell on the machine of n1 prints. Runbooks name the places of an installed node; the test's are put in
    for them, and taken out again."""
    node = cluster.node("n1")
    command = command.replace("127.0.0.1:11213", node.admin_address)
    places = {"/var/lib/henge/n1": str(node.data), "/etc/henge": str(node.data.parent)}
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
