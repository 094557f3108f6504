"""Tests the metrics, rules and Grafana dashboard with Prometheus and promtool."""

from __future__ import annotations

import json
import math
import pathlib
import re
import subprocess
import tempfile
import unittest

import prometheus
import support
import yaml
from harness import disk, nodes
from prometheus import OPS, RULES
from support import reports
from test_users import PASSWORD, Users
from watched import WatchedTest, flood, shoppers

RULE_TESTS = sorted(RULES.parent.glob("*.test.yml"))
DASHBOARD = OPS / "grafana/henge.json"
# Values that Grafana would substitute.
VARIABLES = {"$cluster": "shop", "$node": ".*", "$__rate_interval": "1m"}
# Keeps memcached_exporter's name, which existing dashboards use.
EXCEPTION = "memcached_uptime_seconds"


def promtool(*arguments: object, **options) -> subprocess.CompletedProcess[str]:
    command = ["promtool", *map(str, arguments)]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120, **options)


def page(node: nodes.Node) -> str:
    return nodes.http_get(node.admin, "/metrics")[1]


def samples(node: nodes.Node) -> dict[str, float]:
    """By series, labels included. The ring's hash is left out: it replaces its series, and adds none."""
    lines = re.findall(r"^(?!#|henge_ring_info)(.+) (\S+)$", page(node), re.M)
    return {series: float(value) for series, value in lines}


def dashboard_queries() -> list[tuple[str, str]]:
    """The queries of all variables and panels, as (title, query)."""
    dashboard = json.loads(re.sub(r"\$\w+", lambda name: VARIABLES.get(name[0], name[0]), DASHBOARD.read_text()))
    variables = [
        (variable["name"], re.sub(r"label_values\((.+), (\w+)\)", r'\1 and {\2!=""}', variable["query"]))
        for variable in dashboard["templating"]["list"]
        if variable["type"] == "query"
    ]
    # A row has panels of its own where it is collapsed.
    panels = [panel for part in dashboard["panels"] for panel in part.get("panels", [part])]
    return variables + [(panel["title"], target["expr"]) for panel in panels for target in panel["targets"]]


def on_kubernetes(test: dict) -> dict:
    """A rule test for two releases of one name in two namespaces, with the labels that the chart's ServiceMonitor gives."""

    def relabeled(series: str, namespace: str, network: int) -> str:
        def target(match: re.Match[str]) -> str:
            number = ord(match[1])
            return (
                f'job="henge-nodes", instance="10.{network}.0.{number}:11215", namespace="{namespace}", '
                f'pod="henge-{number}", container="henge", service="henge-nodes", endpoint="metrics"'
            )

        return re.sub(r'job="henge", instance="(\w)"', target, series)

    namespaces = {"one": 1, "two": 2}
    # A set, because the series of other programs stay as they are.
    series = {
        (relabeled(each["series"], *place), each["values"]) for each in test["input_series"] for place in namespaces.items()
    }
    checks = [
        {
            "expr": f'count by (namespace) (ALERTS{{alertname="{look["alertname"]}", alertstate="firing"}})',
            "eval_time": look["eval_time"],
            "exp_samples": [
                {"labels": f'{{namespace="{namespace}"}}', "value": len(look["exp_alerts"])}
                for namespace in namespaces
                if "exp_alerts" in look
            ],
        }
        for look in test["alert_rule_test"]
    ]
    inputs = [{"series": name, "values": values} for name, values in sorted(series)]
    return {"name": test["name"], "interval": test["interval"], "input_series": inputs, "promql_expr_test": checks}


class MetricsTest(Users):
    def test_metrics_are_as_prometheus_wants_them_there_from_the_start_and_no_client_adds_one(self) -> None:
        self.add_teams()
        key = nodes.generate_key(support.henge, self.directory / "key")
        arguments = ("--users-file", str(self.file), "--cluster-key-file", str(key))
        # Compressed, the values would not fill the memory.
        cluster = self.cluster(start=False, memory="8M", arguments=(*arguments, "--compression", "off"))
        node = cluster.start("n1")
        alone = prometheus.wait("the first metrics", lambda: samples(node))
        cluster.start("n2")
        cluster.start("n3")
        cluster.wait_ready()
        cluster.wait_settled()
        before = samples(node)
        self.assertEqual([series for series in before.keys() - alone.keys() if 'peer="' not in series], [])
        of_clients = re.compile(r"henge_(request|evicted|tenant|copy_wait)_|memcached_commands")
        self.assertEqual({value for series, value in before.items() if of_clients.match(series)}, {0})

        reads = self.invent_names(node)
        count = 'henge_request_duration_seconds_count{operation="read",place="%s"}'
        local, forwarded = count % "local", count % "forwarded"
        # Workers report their histograms once a second.
        prometheus.wait("all reads counted", lambda: sum(map(samples(node).get, (local, forwarded))) >= reads)
        after = samples(node)
        self.assertEqual(set(after), set(before))
        self.assertTrue(0 < after[local] < after[forwarded], (after[local], after[forwarded]))
        self.assertGreater(after["henge_evicted_age_seconds_count"], 0)
        complaints = promtool("check", "metrics", input=page(node)).stdout.splitlines()
        self.assertEqual([line for line in complaints if EXCEPTION not in line], [])
        reports.append(f"{len(alone)} series at the start, {len(after)} with two peers, before and after clients")

    def invent_names(self, node: nodes.Node) -> int:
        """New names wherever a client can choose one: keys, prefixes, commands, users. Returns how many were read."""
        talk = self.talk(node.client, ("shop", PASSWORD))
        keys = [f"prefix{index}:key{index}" for index in range(500)]
        for key in keys:
            self.assertEqual(talk.set(key, "x" * 40_000), "STORED")
            talk.get(key)
            talk.ask(f"incr {key} 1")
            self.assertEqual(talk.ask(key), "ERROR")
        for user in ("mallory", "trudy"):
            self.assertNotEqual(self.talk(node.client).log_in(user, PASSWORD), "STORED")
        return len(keys)


class RulesTest(unittest.TestCase):
    @support.long
    def test_promtool_sees_each_alert_keep_quiet_fire_and_end(self) -> None:
        for done in (promtool("check", "rules", "--lint-fatal", RULES), promtool("test", "rules", *RULE_TESTS)):
            self.assertEqual(done.returncode, 0, done.stdout)
        tests = [test for file in RULE_TESTS for test in yaml.safe_load(file.read_text())["tests"]]
        tested = set()
        for first, *between, last in (test["alert_rule_test"] for test in tests if "alert_rule_test" in test):
            if "exp_alerts" not in first | last:
                tested |= {look["alertname"] for look in between if look.get("exp_alerts")}
        self.assertEqual(tested, set(prometheus.alerts()))

    @support.long
    def test_each_alert_fires_in_its_own_namespace_with_the_series_of_kubernetes(self) -> None:
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-rules-")))
        for name in ("henge.test.yml", "week.test.yml"):
            # Other loaders read values such as 0x60 as numbers.
            document = yaml.load(RULES.with_name(name).read_text(), yaml.BaseLoader)
            tests = [on_kubernetes(test) for test in document["tests"] if "alert_rule_test" in test]
            (directory / name).write_text(yaml.safe_dump({**document, "rule_files": [str(RULES)], "tests": tests}))
            done = promtool("test", "rules", directory / name)
            self.assertEqual(done.returncode, 0, done.stdout)


class PrometheusTest(WatchedTest):
    # The shortened alerts fire if a restart takes a few seconds longer.
    @support.long
    @support.quiet
    def test_a_rolling_restart_under_load_fires_no_alert_and_each_query_of_the_dashboard_has_a_result(self) -> None:
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-key-")))
        key = nodes.generate_key(support.henge, directory / "key")
        # A node takes about 5 s to resync its slices, however much the rules are shortened.
        (directory / "users").write_text("default shop read,write -\n")
        arguments = ("--cluster-key-file", str(key), "--cache-aside", "page:", "--users-file", str(directory / "users"))
        cluster = self.watch(3, start=False, patience=2, memory="16M", arguments=arguments)
        for node in cluster.nodes:
            disk.add(node, "65M", *disk.PATIENT)
        self.start("n1", "n2", "n3")
        self.prometheus.wait_turn()
        for node in cluster.nodes:
            self.enterContext(shoppers(node))
        self.assert_rolling_restart_fires_nothing()
        # The panels of eviction age and disk latency have data only once the disk is full and gets cleaned.
        with flood(cluster.node("n1"), 200_000):
            self.assert_dashboard_is_filled()

    def assert_rolling_restart_fires_nothing(self) -> None:
        for node in self.watched.nodes:
            self.assertEqual(self.watched.stop(node.name), 0)
            # A restart that Prometheus did not see would prove nothing.
            self.prometheus.wait_for(f'up{{instance="{node.admin_address}"}} == 0 and on () henge_members_stopped == 1')
            self.start(node.name)
        self.prometheus.wait_turn()
        self.prometheus.wait_for("absent(henge:restarting) and absent(ALERTS)")
        self.assertEqual(self.prometheus.ever_fired(), set())

    def assert_dashboard_is_filled(self) -> None:
        queries = dashboard_queries()
        for title, query in queries:
            prometheus.wait(
                f"a number for '{title}' from {query}",
                lambda: any(math.isfinite(value) for _, value in self.prometheus.query(query)),
            )
        reports.append(f"{len(queries)} queries of the dashboard, each with a number")
