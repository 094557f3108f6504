"""What Helm 3 and 4 render from the chart's values. No API server runs."""

from __future__ import annotations

import json
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

import yaml

import support
from control_plane import HELM_3, PROGRAMS, released_chart, require_programs
from documents import TOP

CHART = TOP / "ops/kubernetes/henge"
NAME = "app.kubernetes.io/name"
SPOT = {"matchExpressions": [{"key": "spot", "operator": "DoesNotExist"}]}
DATABASE = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "database"}}}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
# What the policies of a platform may ask for.
PLATFORM = {
    "commonLabels": {"team": "web", "tier": "common"},
    "podLabels": {"tier": "cache"},
    "podAnnotations": {"example.com/scrape": "true"},
    "priorityClassName": "high",
    "service": {"annotations": {"example.com/internal": "true"}},
    "serviceAccount": {"annotations": {"example.com/role": "cache"}},
    "image": {"digest": f"sha256:{'0' * 64}", "pullPolicy": "Never"},
    "resources": {"limits": {"cpu": "1234m", "ephemeral-storage": "1Gi"}},
    "affinity": {
        "nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [SPOT]}},
        "podAntiAffinity": {REQUIRED: [DATABASE]},
    },
    "extraEnv": [{"name": "TZ", "value": "UTC"}],
    "extraVolumes": [{"name": "scratch", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "scratch", "mountPath": "/tmp"}],
    "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
}
# Values of 0.5 that take the other branch of each template.
FEATURES = {
    "image": {"tag": "1", "pullSecrets": [{"name": "registry"}]},
    "spread": "preferred",
    "zones": "zone",
    "nodeSelector": {"pool": "cache"},
    "tolerations": [{"operator": "Exists"}],
    "workers": 4,
    "memory": "2Gi",
    "storage": {"size": "2Gi", "className": "small"},
    "disk": {"size": "10Gi", "className": "fast"},
    "users": {"existingSecret": "users"},
    "gateways": {"existingSecret": "gateways"},
    "tls": {"existingSecret": "tls", "keepPlainPort": True},
    "networkPolicy": {"enabled": True},
    "monitoring": {"serviceMonitor": True, "rules": True, "labels": {"release": "prometheus"}},
}


def pod_of(objects: dict[str, dict]) -> dict:
    return objects["StatefulSet/x"]["spec"]["template"]


def container_of(objects: dict[str, dict]) -> dict:
    return pod_of(objects)["spec"]["containers"][0]


def reloadable_settings() -> list[str]:
    """The keys that the generated reference marks so."""
    sections = (TOP / "docs/configuration.md").read_text().split("\n### `")[1:]
    return [text.partition("`")[0] for text in sections if re.search(r"\| yes \| (yes|no) \|$", text, re.M)]


class ChartSettingsTest(unittest.TestCase):
    def test_the_chart_lists_the_reloadable_settings_of_the_program(self) -> None:
        self.assertCountEqual((CHART / "files/reloadable.txt").read_text().split(), reloadable_settings())


class Helm4ValuesTest(unittest.TestCase):
    helm = PROGRAMS / "helm"

    def setUp(self) -> None:
        require_programs()

    def run_helm(self, values: dict, *arguments: object) -> subprocess.CompletedProcess[str]:
        command = [self.helm, *arguments, "--values", "-"]
        return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True)

    def render(self, values: dict, *flags: str, chart: pathlib.Path = CHART) -> dict[str, dict]:
        """The objects by kind and name."""
        done = self.run_helm(values, "template", "x", chart, *flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        return {f"{each['kind']}/{each['metadata']['name']}": each for each in yaml.safe_load_all(done.stdout) if each}

    def assert_refused(self, values: dict, explanation: str) -> None:
        done = self.run_helm(values, "template", "x", CHART)
        self.assertNotEqual(done.returncode, 0, values)
        self.assertIn(explanation, done.stderr)

    @support.long
    def test_the_values_of_a_platform_reach_their_fields(self) -> None:
        self.assertEqual(self.run_helm(PLATFORM, "lint", "--strict", CHART).returncode, 0)
        plain, objects = self.render({}), self.render(PLATFORM)
        for pod, name in ((pod_of(objects), "x"), (objects["Pod/x-test"], "x.test")):
            self.assertEqual(pod["metadata"]["labels"], {NAME: name, "team": "web", "tier": "cache"})
            self.assertEqual(pod["metadata"]["annotations"]["example.com/scrape"], "true")
            self.assertEqual(pod["spec"]["priorityClassName"], "high")
            self.assertEqual(pod["spec"]["affinity"]["nodeAffinity"], PLATFORM["affinity"]["nodeAffinity"])
            (container,) = pod["spec"]["containers"]
            self.assertEqual((container["image"], container["imagePullPolicy"]), (f"henge@sha256:{'0' * 64}", "Never"))
        for name, value in (("Service/x", "service"), ("ServiceAccount/x", "serviceAccount")):
            self.assertEqual(objects[name]["metadata"]["annotations"], PLATFORM[value]["annotations"])
        retention = objects["StatefulSet/x"]["spec"]["persistentVolumeClaimRetentionPolicy"]
        self.assertEqual(retention, {"whenDeleted": "Delete"})

        # The chart's own entries stay.
        spec, plain_spec = pod_of(objects)["spec"], pod_of(plain)["spec"]
        own_rules = plain_spec["affinity"]["podAntiAffinity"][REQUIRED]
        self.assertEqual(spec["affinity"]["podAntiAffinity"], {REQUIRED: [*own_rules, DATABASE]})
        self.assertEqual(spec["volumes"], plain_spec["volumes"] + PLATFORM["extraVolumes"])
        for field, value in (("env", "extraEnv"), ("volumeMounts", "extraVolumeMounts")):
            self.assertEqual(container_of(objects)[field], container_of(plain)[field] + PLATFORM[value])

    @support.long
    def test_a_host_clock_reaches_the_nodes_and_makes_only_them_privileged(self) -> None:
        device = "/dev/ptp_kvm"
        plain, objects = self.render({}), self.render({"hostClock": device})
        volume = {"name": "host-clock", "hostPath": {"path": device, "type": "CharDevice"}}
        self.assertEqual(pod_of(objects)["spec"]["volumes"], [*pod_of(plain)["spec"]["volumes"], volume])
        mount = {"name": "host-clock", "mountPath": device, "readOnly": True}
        self.assertIn(mount, container_of(objects)["volumeMounts"])
        self.assertTrue(container_of(objects)["securityContext"]["privileged"])
        self.assertNotIn("privileged", container_of(plain)["securityContext"])
        self.assertEqual(objects["Pod/x-test"], plain["Pod/x-test"])
        self.assert_refused({"hostClock": "/dev/sda"}, "hostClock")

    @support.long
    def test_common_labels_reach_every_object_but_no_selector_or_claim(self) -> None:
        plain, objects = self.render(FEATURES), self.render({**FEATURES, "commonLabels": {"team": "web"}})
        for name, each in objects.items():
            self.assertEqual(each["metadata"]["labels"], {**plain[name]["metadata"]["labels"], "team": "web"}, name)
        self.assertEqual(pod_of(objects)["metadata"]["labels"].pop("team"), "web")
        for name, each in objects.items():
            self.assertEqual(each.get("spec"), plain[name].get("spec"), name)

    @support.long
    def test_the_values_of_0_5_give_the_objects_of_0_5(self) -> None:
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        old = released_chart(directory, "0.5")
        # With --reuse-values, Helm gives the new templates the defaults of the old chart.
        reused = shutil.copytree(CHART, directory / "reused")
        shutil.copy(old / "values.yaml", reused)
        for values in ({"image": {"tag": "1"}, "replicas": 4}, FEATURES):
            expected = self.render(values, chart=old)
            for chart in (CHART, reused):
                objects = self.render(values, "--is-upgrade", chart=chart)
                del objects["Pod/x-test"]
                if "networkPolicy" in values:
                    rule = objects["NetworkPolicy/x"]["spec"]["ingress"].pop()
                    self.assertEqual(rule["from"], [{"podSelector": {"matchLabels": {NAME: "x.test"}}}])
                    self.assertEqual([each["port"] for each in rule["ports"]], [11211, 11214, 11215])
                    # The alerts change with the program.
                    objects["PrometheusRule/x"]["spec"] = expected["PrometheusRule/x"]["spec"]
                # A comment and its own default are all that an image of 0.5 finds new in its settings.
                data = objects["ConfigMap/x"]["data"]
                comment, data["henge.toml"] = data["henge.toml"].split("\n", 1)
                self.assertEqual(comment, "# henge: apply on change")
                before, after = data["henge.toml"].split('client.listen = "0.0.0.0:11211"\n')
                data["henge.toml"] = before + after
                # Each rendering draws a key.
                objects["Secret/x-key"]["data"] = expected["Secret/x-key"]["data"]
                self.assertEqual(objects, expected)

    @support.long
    def test_only_settings_that_need_a_restart_roll_the_pods(self) -> None:
        plain = pod_of(self.render({}))
        live = dict.fromkeys(reloadable_settings(), "1")
        values = {"settings": {**live, "cluster.name": "a"}, "replicas": 2, "size": 2}
        self.assertEqual(pod_of(self.render(values)), plain)
        first, second = (pod_of(self.render({"settings": {"client.backlog": size}})) for size in (10, 20))
        self.assertNotIn(first, (plain, second))
        self.assertEqual(pod_of(self.render({"settings": {**live, "client.backlog": 10}})), first)
        cpu = {"requests": {"cpu": 1}}
        first, second = (pod_of(self.render({"resources": cpu, "workers": count})) for count in (1, 2))
        self.assertNotEqual(first, second)

    @support.long
    def test_without_the_test_pod_the_network_policy_has_no_rule_for_it(self) -> None:
        self.assertNotRegex(json.dumps(self.render({**FEATURES, "tests": {"enabled": False}})), r"x[.-]test")

    @support.long
    def test_resources_override_memory_and_workers_and_no_default_request_exceeds_its_limit(self) -> None:
        for given, requests, limits in (
            ({"limits": {"cpu": 3}}, {"cpu": "2", "memory": "1Gi"}, {"cpu": 3, "memory": "1Gi"}),
            ({"limits": {"cpu": "1234m"}}, {"cpu": "1234m", "memory": "1Gi"}, {"cpu": "1234m", "memory": "1Gi"}),
            ({"limits": {"cpu": 0.5, "memory": "512Mi"}}, {"cpu": "0.5", "memory": "512Mi"}, None),
            ({"requests": {"cpu": "100m", "memory": "1G"}}, {"cpu": "100m", "memory": "1G"}, {"memory": "1Gi"}),
            ({"requests": {"cpu": 0}}, {"cpu": 0, "memory": "1Gi"}, {"memory": "1Gi"}),
        ):
            found = container_of(self.render({"workers": 2, "resources": given}))["resources"]
            self.assertEqual(found, {"requests": requests, "limits": limits or given["limits"]})
        self.assert_refused({"resources": {"requests": {"memory": "2Gi"}}}, "above the limit of 1Gi")
        self.assert_refused({**FEATURES, "resources": {"limits": {"memory": "8Gi"}}}, "storage.size to at least 8Gi")

    @support.long
    def test_an_installation_is_refused_if_replicas_looks_like_a_number_of_pods(self) -> None:
        for replicas, size in ((3, 3), (4, 3), (4, 4), (3, 1)):
            self.assert_refused({"replicas": replicas, "size": size}, f"For {replicas} pods, set size={replicas}")
        self.assert_refused({"replicas": 6}, "replicas is not the number of pods")
        for values, flags in (
            ({"replicas": 2, "size": 1}, ()),
            ({"replicas": 3, "size": 4}, ()),
            ({"replicas": 4, "confirmReplicas": True}, ()),
            ({"replicas": 4}, ("--is-upgrade",)),
        ):
            settings = self.render(values, *flags)["ConfigMap/x"]["data"]["henge.toml"]
            self.assertIn(f"cluster.replicas = {values['replicas']}\n", settings)

    @support.long
    def test_values_that_would_replace_the_charts_own_or_do_nothing_are_refused(self) -> None:
        plain = self.render(FEATURES)
        for variable in container_of(plain)["env"]:
            self.assert_refused({"extraEnv": [variable]}, f"the chart sets {variable['name']} itself")
        for mount in container_of(plain)["volumeMounts"]:
            volume = {"name": mount["name"], "emptyDir": {}}
            self.assert_refused({**FEATURES, "extraVolumes": [volume]}, f"the volume name {mount['name']} itself")
        zone = {"name": "HENGE_ZONE", "value": "a"}
        self.assertIn(zone, container_of(self.render({"zones": "none", "extraEnv": [zone]}))["env"])
        for values, explanation in (
            ({"commonLabels": {NAME: "shop"}}, "remove it from commonLabels"),
            ({"podLabels": {NAME: "shop"}}, "remove it from podLabels"),
            ({"podLabels": {"version": 1}}, "version"),
            ({"image": {"digest": "latest"}}, "digest"),
            ({"resources": {"limit": {}}}, "limit"),
            ({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "delete"}}, "whenScaled"),
        ):
            self.assert_refused(values, explanation)


class Helm3ValuesTest(Helm4ValuesTest):
    helm = TOP / HELM_3
