"""A real Prometheus that monitors a cluster with the shipped rules, with minutes and weeks shortened to seconds."""

from __future__ import annotations

import json
import pathlib
import re
import subprocess
import time
import urllib.parse
from typing import Any, Callable

import yaml
from harness import nodes, ports

OPS = pathlib.Path(__file__).resolve().parents[2] / "ops"
RULES = OPS / "prometheus/henge.rules.yml"
WAIT_SECONDS = 60.0
INTERVAL = "500ms"
_UNIT_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800}


def wait(what: str, check: Callable[[], Any]) -> Any:
    return nodes.poll(what, time.monotonic() + WAIT_SECONDS, check, 0.2)


def alerts() -> dict[str, dict]:
    """The shipped alerting rules, by name."""
    groups = yaml.safe_load(RULES.read_text())["groups"]
    return {rule["alert"]: rule for group in groups for rule in group["rules"] if "alert" in rule}


def hastened(rules: str, patience: int = 1) -> str:
    """The rules with each wait, range and offset shortened; nothing else changes.

    No single factor suits both a minute and a week. A fourth root does, in order: a minute becomes 2 s, ten minutes
    3.5 s, a week 20 s; each times `patience`.
    """

    def shortened(match: re.Match[str]) -> str:
        seconds = int(match["count"]) * _UNIT_SECONDS[match["unit"]]
        return f"{match['use']}{round(patience * 700 * seconds ** 0.25)}ms"

    return re.sub(r"(?P<use>for: |\[|offset )(?P<count>\d+)(?P<unit>[smhdw])\b", shortened, rules)


class Prometheus:
    """A context manager that scrapes all nodes of the cluster, whether they run or not."""

    def __init__(self, cluster: nodes.Cluster, patience: int):
        self.address = (nodes.HOST, *ports.free(1))
        directory = cluster.directory / "prometheus"
        directory.mkdir()
        targets = [node.admin_address for node in cluster.nodes]
        settings = {
            "global": {"scrape_interval": INTERVAL, "evaluation_interval": INTERVAL},
            "rule_files": [RULES.name],
            "scrape_configs": [{"job_name": "henge", "static_configs": [{"targets": targets}]}],
        }
        (directory / "prometheus.yml").write_text(yaml.safe_dump(settings))
        (directory / RULES.name).write_text(hastened(RULES.read_text(), patience))
        command = [
            *("setpriv", "--pdeathsig", "KILL", "prometheus", "--log.level=error"),
            *("--config.file=prometheus.yml", "--storage.tsdb.path=data"),
            f"--web.listen-address={ports.text_of(self.address)}",
        ]
        self._process = subprocess.Popen(command, cwd=directory, stdin=subprocess.DEVNULL)

    def __enter__(self) -> Prometheus:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait()

    def query(self, expression: str) -> list[tuple[dict[str, str], float]]:
        """The labels and the value of each series, now."""
        code, body = nodes.http_get(self.address, f"/api/v1/query?query={urllib.parse.quote(expression)}", 10)
        if code != 200:
            raise ValueError(f"Prometheus answered {code} to {expression}: {body}")
        return [(series["metric"], float(series["value"][1])) for series in json.loads(body)["data"]["result"]]

    def wait_for(self, expression: str) -> None:
        wait(f"a result of {expression}", lambda: self.query(expression))

    def wait_turn(self) -> None:
        """Waits until every node has been scraped again and the rules have been evaluated."""
        self.wait_for(f"min(timestamp(up)) > {time.time()}")
        self.wait_for(f"timestamp(henge:health:nodes) > {time.time()}")

    def firing(self) -> set[str]:
        return self._names('ALERTS{alertstate="firing"}')

    def active(self) -> set[str]:
        """Alerts that are firing or pending."""
        return self._names("ALERTS")

    def ever_fired(self) -> set[str]:
        return self._names('count_over_time(ALERTS{alertstate="firing"}[1h])')

    def _names(self, expression: str) -> set[str]:
        return {labels["alertname"] for labels, _ in self.query(expression)}
