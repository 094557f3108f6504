"""What Helm 3 and 4 make of the chart on a real API server: dependencies, upgrades and values. No pod runs."""

from __future__ import annotations

import itertools
import json
import pathlib
import shutil
import time
import unittest

import support
from control_plane import HELM_3, ControlPlane, released_chart
from documents import TOP, blocks
from harness import nodes
from test_chart_values import PLATFORM

CHART = TOP / "ops/kubernetes/henge"
README = "ops/kubernetes/README.md"
HELMS = (HELM_3, "helm")
# As `helm create shop` labels it.
APPLICATION = {"app.kubernetes.io/name": "shop", "app.kubernetes.io/instance": "shop"}
ALWAYS = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
DEFAULT_CONTEXT = {**ALWAYS, "runAsUser": 10001, "runAsGroup": 10001, "fsGroup": 10001}


def selects(selector: dict, labels: dict[str, str]) -> bool:
    expressions = selector.get("matchExpressions", [])
    assert all(each["operator"] == "Exists" for each in expressions), selector
    return selector["matchLabels"].items() <= labels.items() and all(each["key"] in labels for each in expressions)


class ChartReleasesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.plane = cls.enterClassContext(ControlPlane())
        cls.plane.start(is_ipv6=False)
        cls.released = released_chart(cls.plane.directory)
        cls.numbers = itertools.count()

    def enter_new_namespace(self) -> None:
        self.namespace = f"test-{next(self.numbers)}"
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.plane.ask("/api/v1/namespaces", "POST", {"metadata": {"name": self.namespace, "labels": labels}})
        self.plane.run(f"kubectl config set-context test --namespace {self.namespace}")

    def all(self, kind: str) -> dict[str, dict]:
        """The specifications by name."""
        groups = {
            "statefulsets": "apis/apps",
            "networkpolicies": "apis/networking.k8s.io",
            "poddisruptionbudgets": "apis/policy",
        }
        found = self.plane.ask(f"/{groups.get(kind, 'api')}/v1/namespaces/{self.namespace}/{kind}")
        return {each["metadata"]["name"]: each["spec"] for each in found["items"]}

    def pod_labels(self, count: int) -> dict[str, dict[str, str]]:
        """Waits until the controller has created that many pods, and thus their volume claims."""
        nodes.poll(f"{count} pods", time.monotonic() + 60, lambda: len(self.all("pods")) == count)
        pods = self.plane.ask(f"/api/v1/namespaces/{self.namespace}/pods")["items"]
        return {pod["metadata"]["name"]: pod["metadata"]["labels"] for pod in pods}

    def parent(self, child: pathlib.Path, values: dict, name: str = "shop") -> pathlib.Path:
        """A chart that depends on `child` under each key of `values`."""
        directory = self.plane.directory / f"parent-{next(self.numbers)}" / name
        shutil.copytree(child, directory / "charts" / child.name)
        dependencies = [
            {"name": child.name, "version": "*", "condition": f"{key}.enabled"}
            | ({} if key == child.name else {"alias": key})
            for key in values
        ]
        chart = {"apiVersion": "v2", "name": name, "version": "1.0.0", "dependencies": dependencies}
        (directory / "Chart.yaml").write_text(json.dumps(chart))
        (directory / "values.yaml").write_text(json.dumps(values))
        return directory

    def security_context(self) -> dict:
        (statefulset,) = self.all("statefulsets").values()
        return statefulset["template"]["spec"]["securityContext"]

    @support.long
    def test_dependencies_leave_the_names_and_pods_of_their_parent_and_of_each_other_alone(self) -> None:
        values = {"enabled": True, "size": 1, "networkPolicy": {"enabled": True}}
        chart = self.parent(CHART, {"henge": values, "pageCache": values, "unused": {"enabled": False}})
        shutil.copytree(self.parent(CHART, {"henge": values}, "api"), chart / "charts/api")
        spec = {"selector": APPLICATION, "ports": [{"port": 80}]}
        (chart / "templates").mkdir()
        (chart / "templates/service.yaml").write_text(
            json.dumps({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "shop"}, "spec": spec})
        )
        names = {"shop-henge", "shop-pagecache", "shop-api-henge"}
        for helm in HELMS:
            self.enter_new_namespace()
            self.plane.run(f"{helm} install shop {chart}")
            self.plane.run(f"{helm} upgrade shop {chart}")
            self.assertEqual(set(self.all("statefulsets")), names)
            pods = {**self.pod_labels(3), "application": APPLICATION}
            services = self.all("services")
            self.assertEqual(services["shop"]["selector"], APPLICATION)
            for name in names:
                for selector in (
                    self.all("statefulsets")[name]["selector"],
                    self.all("networkpolicies")[name]["podSelector"],
                    self.all("poddisruptionbudgets")[name]["selector"],
                    *({"matchLabels": services[each]["selector"]} for each in (name, f"{name}-nodes")),
                ):
                    self.assertEqual([pod for pod, labels in pods.items() if selects(selector, labels)], [f"{name}-0"])
                settings = self.plane.ask(f"/api/v1/namespaces/{self.namespace}/configmaps/{name}")["data"]
                self.assertIn(f'["{name}-0.{name}-nodes"]', settings["henge.toml"])

    @support.long
    def test_dependencies_of_a_release_with_the_longest_name_get_pods(self) -> None:
        self.enter_new_namespace()
        values = {"first": {"size": 1}, "second": {"size": 1}, "third": {"size": 1, "fullnameOverride": "cache"}}
        self.plane.run(f"helm install {'r' * 53} {self.parent(CHART, values)}")
        self.assertIn("cache-0", self.pod_labels(3))

    @support.long
    def test_a_release_of_the_previous_chart_keeps_its_names_volumes_and_key(self) -> None:
        values = {"henge": {"networkPolicy": {"enabled": True}}}
        alone, dependent = (self.released, CHART), (self.parent(self.released, values), self.parent(CHART, values))
        for (old, new), installer, upgrader, flags in (
            (alone, HELM_3, HELM_3, "--reuse-values"),
            (alone, HELM_3, "helm", ""),
            (alone, "helm", "helm", ""),
            (dependent, HELM_3, HELM_3, ""),
            (dependent, "helm", "helm", "--reuse-values"),
        ):
            with self.subTest(chart=new, installer=installer, upgrader=upgrader, flags=flags):
                self.enter_new_namespace()
                self.plane.run(f"{installer} install shop {old}")
                pods = self.pod_labels(3)
                objects = self.plane.identities(self.namespace)
                key = self.plane.run("kubectl get secret shop-key -o jsonpath={.data}")
                # The second upgrade meets the objects of the new chart.
                for _ in range(2):
                    self.plane.run(f"{upgrader} upgrade shop {new} {flags}")
                    self.assertEqual(self.plane.identities(self.namespace), objects)
                self.assertEqual(self.plane.run("kubectl get secret shop-key -o jsonpath={.data}"), key)
                self.assertEqual(self.security_context(), DEFAULT_CONTEXT)
                policies = [policy["podSelector"] for policy in self.all("networkpolicies").values()]
                for selector in (*policies, self.all("poddisruptionbudgets")["shop"]["selector"]):
                    self.assertTrue(selects(selector, pods["shop-0"]), selector)
                    self.assertFalse(selects(selector, APPLICATION), selector)
                self.plane.run(f"{upgrader} rollback shop 1")
                self.assertEqual(self.plane.identities(self.namespace), objects)

    @support.long
    def test_a_release_of_0_5_takes_the_values_of_a_platform_in_an_upgrade(self) -> None:
        old, values = released_chart(self.plane.directory, "0.5"), self.plane.directory / "platform.json"
        values.write_text(json.dumps(PLATFORM))
        self.plane.run(f"kubectl create priorityclass {PLATFORM['priorityClassName']} --value 1000")
        for helm in HELMS:
            self.enter_new_namespace()
            self.plane.run(f"{helm} install shop {old} --set replicas=3,image.tag=same,networkPolicy.enabled=true")
            self.pod_labels(3)
            objects, before = self.plane.identities(self.namespace), self.all("statefulsets")
            notes = self.plane.run(f"{helm} upgrade shop {CHART} --reuse-values")
            self.assertIn("WARNING: replicas=3 is not the number of pods", notes)
            after = self.all("statefulsets")
            # Every pod has that probe now.
            del after["shop"]["template"]["spec"]["containers"][0]["startupProbe"]
            self.assertEqual(after, before)

            notes = self.plane.run(f"{helm} upgrade shop {CHART} --reuse-values -f {values} --set confirmReplicas=true")
            self.assertNotIn("WARNING", notes)
            self.assertEqual(self.plane.identities(self.namespace), objects)
            # The restricted namespace admits the new pods, and the controller applies the retention to the old claims.
            self.plane.run("kubectl delete pod shop-0")
            self.assertEqual(self.pod_labels(3)["shop-0"]["team"], "web")
            claim = f"/api/v1/namespaces/{self.namespace}/persistentvolumeclaims/data-shop-0"
            nodes.poll(
                "an owner",
                time.monotonic() + 60,
                lambda claim=claim: "ownerReferences" in self.plane.ask(claim)["metadata"],
            )
            test = self.plane.directory / "test.yaml"
            test.write_text(self.plane.run(f"{helm} get hooks shop"))
            self.plane.run(f"kubectl create --dry-run=server -f {test}")

            self.plane.run(f"{helm} rollback shop 1")
            self.assertEqual(self.plane.identities(self.namespace), objects)

    @support.long
    def test_a_second_dependency_does_not_take_over_the_cluster_of_the_previous_chart(self) -> None:
        one, two = self.parent(CHART, {"henge": {}}), self.parent(CHART, {"henge": {}, "sessions": {}})
        for helm in HELMS:
            self.enter_new_namespace()
            self.plane.run(f"{helm} install shop {self.parent(self.released, {'henge': {}})}")
            with self.assertRaisesRegex(nodes.ClusterError, "would both be named shop; set another fullnameOverride"):
                self.plane.run(f"{helm} upgrade shop {two}")
            self.plane.run(f"{helm} upgrade shop {one}")
            self.plane.run(f"{helm} upgrade shop {two}")
            self.assertEqual(set(self.all("statefulsets")), {"shop", "shop-sessions"})

    @support.long
    def test_helm_upgrades_after_each_change_in_the_readme(self) -> None:
        for helm in HELMS:
            self.enter_new_namespace()
            self.plane.run(f"{helm} install henge {CHART}")
            for heading in ("Scale", "Change settings", "Restart and upgrade"):
                (block,) = blocks(README, heading)
                self.plane.run_words("sh", "-euc", block.text.replace("helm ", f"{helm} "))
                self.plane.run(f"{helm} upgrade henge {CHART} --reuse-values")
            statefulset = self.all("statefulsets")["henge"]
            self.assertEqual(statefulset["replicas"], 6)
            self.assertEqual(statefulset["template"]["spec"]["containers"][0]["image"], "henge:VERSION")
            self.assertIn("client.max-connections = 4096", self.plane.run("kubectl get configmap henge -o yaml"))

    @support.long
    def test_the_readme_repairs_a_release_that_kubectl_has_changed(self) -> None:
        self.enter_new_namespace()
        self.plane.run(f"helm install henge {CHART}")
        self.plane.run("kubectl scale statefulset henge --replicas 4")
        self.plane.run('kubectl patch configmap henge -p {"data":{"henge.toml":"edited"}}')
        with self.assertRaisesRegex(nodes.ClusterError, "conflict"):
            self.plane.run(f"helm upgrade henge {CHART} --reuse-values")
        (block,) = blocks(README, "Changes with kubectl")
        self.plane.run_words("sh", "-euc", block.text)
        self.plane.run(f"helm upgrade henge {CHART} --reuse-values --set size=6")
        self.assertEqual(self.all("statefulsets")["henge"]["replicas"], 6)
        self.assertIn("cluster.seeds", self.plane.run("kubectl get configmap henge -o jsonpath={.data}"))

    @support.long
    def test_the_ids_of_the_pods_can_be_changed_or_left_to_the_platform(self) -> None:
        for helm in HELMS:
            self.enter_new_namespace()
            for given, expected in (
                ({}, ALWAYS),
                (dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup")), ALWAYS),
                ({"runAsUser": 1_000_680_000}, {**DEFAULT_CONTEXT, "runAsUser": 1_000_680_000}),
            ):
                chart = self.parent(CHART, {"henge": {"podSecurityContext": given}})
                self.plane.run(f"{helm} upgrade --install shop {chart}")
                self.assertEqual(self.security_context(), expected, (helm, given))
            self.enter_new_namespace()
            self.plane.run(f"{helm} install henge {CHART} --set-json podSecurityContext={{}}")
            self.plane.run(f"{helm} upgrade henge {CHART} --reuse-values")
            self.assertEqual(self.security_context(), ALWAYS, helm)

    @support.long
    def test_the_sidecar_example_meets_the_restricted_pod_security_standard(self) -> None:
        self.enter_new_namespace()
        self.plane.run("kubectl create serviceaccount default")
        example = self.plane.run("kubectl apply --dry-run=server -o json -f ops/kubernetes/gateway-sidecar.yaml")
        spec = json.loads(example)["spec"]["template"]["spec"]
        restricted = {**ALWAYS, "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
        spec["containers"][0]["securityContext"] = restricted
        self.plane.ask(f"/api/v1/namespaces/{self.namespace}/pods", "POST", {"metadata": {"name": "web"}, "spec": spec})
        self.assertIn("web", self.all("pods"))

    @support.long
    def test_helm_warns_if_kubernetes_gives_pods_no_zone(self) -> None:
        self.enter_new_namespace()
        is_too_old = int(self.plane.ask("/version")["minor"]) < 35
        for zones in ("zone", "machine"):
            notes = self.plane.run(f"helm upgrade --install henge {CHART} --set zones={zones}")
            self.assertEqual("needs Kubernetes 1.35" in notes, is_too_old and zones == "zone", notes)
