"""What Helm 3 and 4 render from the chart's values. No API server runs."""

from __future__ import annotations

import base64
import json
import pathlib
import re
import shutil
import subprocess
import tempfile
import tomllib
import unittest

import yaml

import support
from control_plane import HELM_3, PROGRAMS, released_chart, require_programs
from documents import TOP, blocks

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


class SidecarTest(unittest.TestCase):
    def test_the_sidecar_of_the_readme_is_a_part_of_the_example(self) -> None:
        (_, block) = blocks("ops/kubernetes/README.md", "Add a gateway to an application")
        shown = yaml.safe_load(block.text)
        example = yaml.safe_load((CHART.parent / "gateway-sidecar.yaml").read_text())["spec"]["template"]["spec"]
        (short,), (whole,) = shown.pop("initContainers"), example["initContainers"]
        self.assertLessEqual(set(short.pop("args")), set(whole["args"]))
        self.assertEqual(({**example, **shown}, {**whole, **short}), (example, whole))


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
    def test_services_containers_and_times_follow_their_values(self) -> None:
        container = {"name": "exporter", "image": "exporter"}
        service = {"type": "LoadBalancer", "loadBalancerSourceRanges": ["10.0.0.0/8"], "appProtocol": "memcached"}
        values = {"service": {**service, "headless": True}, "sidecars": [container], "initContainers": [container]}
        objects = self.render({**values, "minReadySeconds": 0, "livenessProbe": {"initialDelaySeconds": 0}})
        usual, headless = objects["Service/x"]["spec"], objects["Service/x-headless"]["spec"]
        self.assertEqual((usual["type"], usual["loadBalancerSourceRanges"]), ("LoadBalancer", ["10.0.0.0/8"]))
        self.assertEqual([port["appProtocol"] for port in usual["ports"]], ["memcached"])
        self.assertEqual(headless, {"clusterIP": "None", "selector": usual["selector"], "ports": usual["ports"]})
        spec = pod_of(objects)["spec"]
        self.assertEqual((spec["containers"][1:], spec["initContainers"]), ([container], [container]))
        self.assertEqual(objects["StatefulSet/x"]["spec"]["minReadySeconds"], 0)
        probe = container_of(self.render({}))["livenessProbe"]
        self.assertEqual(container_of(objects)["livenessProbe"], {**probe, "initialDelaySeconds": 0})

    @support.long
    def test_a_starting_pod_has_time_to_load_its_memory(self) -> None:
        for values, seconds in (
            ({}, 1800),
            ({"memory": "250Gi"}, 10_240),
            ({"startupProbe": {"periodSeconds": 1}}, 1800),
        ):
            probe = container_of(self.render(values))["startupProbe"]
            self.assertEqual(probe["periodSeconds"] * probe["failureThreshold"], seconds)

    @support.long
    def test_a_global_registry_replaces_that_of_the_image(self) -> None:
        for repository, path in (
            ("henge", "henge"),
            ("team/henge", "team/henge"),
            ("a.example:5000/b/henge", "b/henge"),
        ):
            objects = self.render(
                {"global": {"imageRegistry": "mirror"}, "image": {"repository": repository, "tag": "1"}}
            )
            for pod in (pod_of(objects), objects["Pod/x-test"]):
                self.assertEqual(pod["spec"]["containers"][0]["image"], f"mirror/{path}:1")

    @support.long
    def test_a_memory_limit_that_a_pod_could_exceed_is_refused(self) -> None:
        self.render({"memory": "128Mi"})
        self.assert_refused({"memory": "128M"}, "at least 128Mi")
        self.assert_refused({"resources": {"limits": {"memory": "64Mi"}}}, "at least 128Mi")
        self.assert_refused({"memory": "128Mi", "workers": 2}, "at least 136Mi")
        self.assert_refused({"memory": "128Mi", "settings": {"workers": 4}}, "at least 152Mi")

    @support.long
    def test_each_application_gets_a_key_that_the_nodes_know_and_their_settings(self) -> None:
        applications = ["web", {"name": "shop", "namespace": "other", "tenant": "shop"}]
        settings = {"cluster.name": "a", "store.max-item-size": 2_000_000, "log.level": "debug"}
        values = {"gateways": {"applications": applications}, "settings": settings, "networkPolicy": {"enabled": True}}
        objects = self.render(values, "--namespace", "cache")

        def content(secret: str, entry: str) -> str:
            return base64.b64decode(objects[f"Secret/{secret}"]["data"][entry]).decode()

        web, shop = (content(f"x-{name}-gateway", "gateway.key") for name in ("web", "shop"))
        self.assertNotEqual(web, shop)
        lines = [f"web - read,write,flush {web}", f"shop shop read,write,flush {shop}"]
        self.assertEqual(content("x-gateway-keys", "gateways").splitlines(), lines)
        self.assertEqual(objects["Secret/x-shop-gateway"]["metadata"]["namespace"], "other")
        expected = {
            "client": {"listen": ["shop=11211"]},
            "cluster": {"gateway-key-file": "gateway.key", "name": "a", "seeds": ["x-nodes.cache.svc"]},
            "store": {"max-item-size": 2_000_000},
        }
        self.assertEqual(tomllib.loads(content("x-shop-gateway", "gateway.toml")), expected)
        peers = [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "other"}}}]
        self.assertIn({"from": peers, "ports": [{"port": 11212}]}, objects["NetworkPolicy/x"]["spec"]["ingress"])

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
                # Services name their type and protocols, and every pod has a startup probe.
                self.assertEqual(objects["Service/x"]["spec"].pop("type"), "ClusterIP")
                for port in objects["Service/x"]["spec"]["ports"] + objects["Service/x-nodes"]["spec"]["ports"]:
                    protocol = {"cluster-udp": None, "metrics": "http"}.get(port["name"], "tcp")
                    self.assertEqual(port.pop("appProtocol", None), protocol)
                if "disk" not in values:
                    del container_of(objects)["startupProbe"]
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
            ({"gateways": {"applications": ["a"], "existingSecret": "b"}}, "set either"),
            ({"gateways": {"applications": ["a", {"name": "a"}]}}, "twice"),
            ({"gateways": {"applications": ["a b"]}}, "applications"),
            ({"service": {"loadBalancerSourceRanges": ["10.0.0.0/8"]}}, "unless service.type"),
            ({"startupProbe": {"period": 1}}, "period"),
            ({"resources": {"limit": {}}}, "limit"),
            ({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "delete"}}, "whenScaled"),
        ):
            self.assert_refused(values, explanation)


class Helm3ValuesTest(Helm4ValuesTest):
    helm = TOP / HELM_3
