"""Stand-ins for the programs of a cloud that the recipe for autoscaling groups calls. They use only files."""

from __future__ import annotations

import pathlib
import re

from documents import blocks

HEADING = "Run an autoscaling group"
CREATE, USER_DATA, START = (block.text for block in blocks("docs/install.md", HEADING))
# Where a machine has the stand-ins. It comes first in systemd's PATH too.
PROGRAMS = "/usr/local/sbin"
PRELUDE = f"export PATH={PROGRAMS}:$PATH\n"

_AWS = f"""state={PROGRAMS}
echo "$*" >> $state/calls
case "$1 $2" in
    "secretsmanager create-secret") cp "${{6#fileb://}}" $state/secret ;;
    "secretsmanager get-secret-value") base64 -w0 $state/secret; echo ;;
    "autoscaling describe-auto-scaling-instances") cat $state/lifecycle ;;
    "autoscaling put-lifecycle-hook" | "autoscaling update-auto-scaling-group") ;;
    "autoscaling complete-lifecycle-action") ;;
    *) exit 2 ;;
esac
"""


class Cloud:
    """The cloud as one machine sees it. `directory` is that machine's `PROGRAMS`."""

    def __init__(self, directory: pathlib.Path, instance: str, zone: str):
        self._directory, self._instance = directory, instance
        self.secret = directory / "secret"
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "lifecycle").write_text("InService\n")
        self.install("aws", _AWS)
        facts = {"region": "test-1", "instance_id": instance, "availability_zone": zone}
        cases = "".join(f'"query v1.{key}") echo {value} ;;\n' for key, value in facts.items())
        self.install("cloud-init", f'case "$*" in\n{cases}*) exit 2 ;;\nesac\n')
        self.install("user-data", USER_DATA, first_line="")

    def install(self, name: str, script: str, first_line: str = "#!/bin/sh\n") -> None:
        path = self._directory / name
        path.unlink(missing_ok=True)
        path.write_text(first_line + script)
        path.chmod(0o755)

    def begin_termination(self) -> None:
        (self._directory / "lifecycle").write_text("Terminating:Wait\n")

    def options(self, command: str) -> list[dict[str, str]]:
        """The options of each call of `aws autoscaling COMMAND`."""
        calls = (self._directory / "calls").read_text().splitlines()
        return [dict(re.findall(r"--(\S+) (\S+)", call)) for call in calls if call.startswith(f"autoscaling {command}")]

    def results(self) -> dict[str, str]:
        """How this machine has completed each hook."""
        calls = self.options("complete-lifecycle-action")
        return {
            call["lifecycle-hook-name"]: call["lifecycle-action-result"]
            for call in calls
            if call["instance-id"] == self._instance
        }
