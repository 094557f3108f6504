"""The Helm chart against a real API server, with pods that `kubelet.py` runs."""

from __future__ import annotations

import contextlib
import json
import shutil
import socket
import ssl
import subprocess
import time

import support
from control_plane import HELM_3, PROGRAMS, ControlPlane, released_chart, require_programs
from documents import TOP, blocks
from harness import load, nodes
from harness.checker import Checker
from harness.gateways import add_key
from kubelet import ASSIGNED_IDS, Kubelet, Pod
from support import ClusterTest
from test_users import PASSWORD, Talk, edit

CHART = "ops/kubernetes/henge"
# The test's pods have no memory limit of which the store could take a share.
SMALL = r"--set settings.store\.memory=64M --set stopDelaySeconds=2"


class ChartTest(ClusterTest):
    def start(self, is_ipv6: bool) -> None:
        self.plane = self.enterContext(ControlPlane())
        self.plane.start(is_ipv6)
        self.kubelet = self.enterContext(Kubelet(self.plane))

    def wait_for(self, size: int, what: str = "pods") -> None:
        """Until the StatefulSet is at rest, and the cluster has exactly its pods as members."""

        def is_at_rest() -> bool:
            self.assertFalse(self.kubelet.faults, self.kubelet.logs())
            found = self.plane.ask("/apis/apps/v1/namespaces/default/statefulsets/henge")
            status = found["status"]
            return (
                status["observedGeneration"] == found["metadata"]["generation"]
                and status["readyReplicas"] == status["updatedReplicas"] == len(self.kubelet.pods) == size
                and not any(pod.ending for pod in list(self.kubelet.pods.values()))
            )

        try:
            nodes.poll(f"{size} {what}", time.monotonic() + 200, is_at_rest, 0.3)
        except nodes.ClusterError as problem:
            self.fail(f"{problem}{self.kubelet.logs()}")
        self.kubelet.exec("henge-0", f"henge status --wait --nodes {size} --timeout 60s")
        members = json.loads(self.kubelet.exec("henge-0", "henge status -o json"))["members"]
        names = [member["name"] for member in members if member["lifecycle"] != "left"]
        self.assertEqual(names, [f"henge-{number}" for number in range(size)])

    def wait_until_passes(self, name: str, probe: str) -> None:
        pods = self.kubelet.pods
        nodes.poll(f"the {probe} of {name}", time.monotonic() + 120, lambda: name in pods and pods[name].passes(probe))

    def scale_and_roll(self) -> None:
        self.plane.run(f"helm install henge {CHART} {SMALL}")
        self.wait_for(3)
        keys = [f"key:{index}" for index in range(5000)]
        checker, service = Checker(keys), dict.fromkeys("ab", self.kubelet.service)
        load.fill(checker, service, keys, seed=support.seed)
        with load.Load(service, keys, checker, seed=support.seed, pause=0.002) as running:
            for size in (6, 3):
                self.plane.run(f"kubectl scale statefulset henge --replicas {size}")
                self.wait_for(size)
            before = {pod.address for pod in self.kubelet.pods.values()}
            self.plane.run("kubectl rollout restart statefulset henge")
            self.wait_for(3, "restarted pods")
            self.assertFalse(before & {pod.address for pod in self.kubelet.pods.values()})
            running.progress(1000)
        self.report(running.counts, checker, "load")
        self.report(load.sweep(checker, service, keys), checker, "every key")
        self.assertEqual((checker.stale, checker.lost, checker.foreign), (0, 0, 0), self.kubelet.logs())
        self.assertFalse(running.trouble)
        for number in range(6):
            log = (self.plane.directory / f"henge-{number}/node.log").read_text()
            self.assertEqual(f"drain of henge-{number} began" in log, number >= 3, log)

    @support.long
    def test_the_chart_scales_and_rolls_under_load(self) -> None:
        self.start(is_ipv6=False)
        self.scale_and_roll()
        # The volume of a drained pod is used again.
        self.plane.run("kubectl scale statefulset henge --replicas 4")
        self.wait_for(4)

    @support.long
    def test_a_pod_whose_claim_a_scale_down_deleted_joins_again(self) -> None:
        self.start(is_ipv6=False)
        run, retention = self.plane.run, "persistentVolumeClaimRetentionPolicy.whenScaled=Delete"
        run(f"helm install henge {CHART} {SMALL} --set size=4,{retention}")
        self.wait_for(4)
        run(f"helm upgrade henge {CHART} --reuse-values --set size=3")
        self.wait_for(3)
        # No garbage collector runs here. It would delete the claim, because its owner is gone.
        owner = run("kubectl get pvc data-henge-3 -o jsonpath={.metadata.ownerReferences[*].name}")
        self.assertEqual(owner, "henge-3")
        run('kubectl patch pvc data-henge-3 -p {"metadata":{"finalizers":null}}')
        run("kubectl delete pvc data-henge-3")
        shutil.rmtree(self.plane.directory / "henge-3/data")
        run(f"helm upgrade henge {CHART} --reuse-values --set size=4")
        self.wait_for(4)

    @support.long
    def test_the_chart_scales_and_rolls_over_ipv6(self) -> None:
        self.start(is_ipv6=True)
        self.scale_and_roll()

    @support.long
    def test_a_release_of_the_previous_chart_upgrades_with_its_volumes_and_items(self) -> None:
        self.start(is_ipv6=False)
        self.plane.run(f"helm install henge {released_chart(self.plane.directory)} {SMALL}")
        self.wait_for(3)
        keys = [f"key:{index}" for index in range(5000)]
        checker, service = Checker(keys), dict.fromkeys("ab", self.kubelet.service)
        load.fill(checker, service, keys, seed=support.seed)
        objects, addresses = self.plane.identities(), {pod.address for pod in self.kubelet.pods.values()}
        self.assertIn("PersistentVolumeClaim/data-henge-2", objects)
        self.plane.run(f"helm upgrade henge {CHART} --reuse-values")
        self.wait_for(3, "upgraded pods")
        self.assertFalse(addresses & {pod.address for pod in self.kubelet.pods.values()})
        self.assertEqual(self.plane.identities(), objects)
        counts = load.sweep(checker, service, keys)
        self.report(counts, checker, "every key")
        self.assertEqual((counts.missed, counts.errors, checker.stale, checker.foreign), (0, 0, 0, 0))

    def start_sidecar(self, size: int) -> Pod:
        """Installs the chart, and waits until the example's sidecar passes its startup probe."""
        run = self.plane.run
        run(rf"helm install henge {CHART} {SMALL} --set size={size},settings.cluster\.name=shop")
        self.wait_for(size)
        (block, _) = blocks("ops/kubernetes/README.md", "Add a gateway to an application")
        self.plane.run_words("sh", "-euc", block.text)
        self.wait_for(size, "pods with the gateways file")
        example = json.loads(run("kubectl apply --dry-run=server -o json -f ops/kubernetes/gateway-sidecar.yaml"))
        # The load runs outside the pod.
        sidecar = self.kubelet.start_sidecar(example["spec"]["template"], {"HENGE_CLIENT_LISTEN": "0.0.0.0:11211"})
        try:
            nodes.poll("the sidecar", time.monotonic() + 30, lambda: sidecar.passes("startupProbe"))
        except nodes.ClusterError as problem:
            self.fail(f"{problem}{self.kubelet.logs()}")
        return sidecar

    @support.long
    def test_the_sidecar_example_starts_and_finds_the_nodes_over_ipv6(self) -> None:
        self.start(is_ipv6=True)
        sidecar = self.start_sidecar(1)
        probes = (sidecar.address, 11215)
        nodes.poll("the sidecar", time.monotonic() + 30, lambda: nodes.http_get(probes, "/readyz", 5)[0] == 200)

    @support.long
    def test_the_sidecar_example_keeps_its_clients_through_a_rollout(self) -> None:
        self.start(is_ipv6=False)
        run, sidecar = self.plane.run, self.start_sidecar(3)
        keys = [f"key:{index}" for index in range(5000)]
        checker, gateway = Checker(keys), {"sidecar": (sidecar.address, 11211)}
        load.fill(checker, gateway, keys, seed=support.seed)
        with load.Load(gateway, keys, checker, seed=support.seed, pause=0.002) as running:
            run("kubectl rollout restart statefulset henge")
            self.wait_for(3, "restarted pods")
            running.progress(1000)
        self.report(running.counts, checker, "load")
        self.report(load.sweep(checker, gateway, keys), checker, "every key")
        self.assertEqual((checker.stale, checker.lost, checker.foreign), (0, 0, 0), self.kubelet.logs())
        self.assertEqual((running.counts.errors, running.counts.moved), (0, 0), running.trouble)
        self.assertTrue(sidecar.passes("livenessProbe"), sidecar.answer)
        self.assertTrue(any((sidecar.root / "data").iterdir()), "the gateway has saved nothing")

    @support.long
    def test_an_application_keeps_its_key_and_its_tenant_until_it_is_removed(self) -> None:
        self.start(is_ipv6=False)
        run = self.plane.run

        def change(applications: str) -> None:
            values = f"--set size=1 --set-json gateways.applications={applications}"
            run(f"helm upgrade --install henge {CHART} {SMALL} {values}")

        web, shop = '{"name":"web","tenant":"web"}', '{"name":"shop","namespace":"shop"}'
        run("kubectl create namespace shop")
        change(f"[{web}]")
        self.wait_for(1)
        example = json.loads(run("kubectl apply --dry-run=server -o json -f ops/kubernetes/gateway-sidecar.yaml"))
        sidecar = self.kubelet.start_sidecar(example["spec"]["template"], {"HENGE_CLIENT_LISTEN": "web=0.0.0.0:11211"})

        def is_ready() -> bool:
            return nodes.http_get((sidecar.address, 11215), "/readyz", 5)[0] == 200

        nodes.poll("the sidecar", time.monotonic() + 30, is_ready)
        with contextlib.closing(Talk((sidecar.address, 11211))) as talk:
            self.assertEqual((talk.set("key", "value"), talk.get("key")), ("STORED", "value"))
        with contextlib.closing(Talk(self.kubelet.service)) as talk:
            self.assertIsNone(talk.get("key"))

        secret = "kubectl get secret {} -o jsonpath={{.data}}".format
        first = run(secret("henge-web-gateway"))
        change(f"[{web},{shop}]")
        self.assertEqual(run(secret("henge-web-gateway")), first)
        second = run(secret("henge-shop-gateway -n shop"))
        change(f"[{shop}]")
        self.assertEqual(run(secret("henge-shop-gateway -n shop")), second)
        self.assertEqual(run("kubectl get statefulset henge -o jsonpath={.metadata.generation}"), "1")
        self.kubelet.pods["henge-0"].update_volumes()
        nodes.poll("the revocation", time.monotonic() + 60, lambda: not is_ready())

    @support.long
    def test_the_chart_with_users_tls_and_monitoring_takes_new_settings(self) -> None:
        self.start(is_ipv6=False)
        run, directory = self.plane.run, self.plane.directory
        for kind in ("ServiceMonitor", "PrometheusRule"):
            plural, group = f"{kind.lower()}s", "monitoring.coreos.com"
            schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
            versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
            spec = {
                "group": group,
                "scope": "Namespaced",
                "names": {"kind": kind, "plural": plural},
                "versions": versions,
            }
            document = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
            self.plane.ask("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "POST", document)
        run("kubectl wait --for condition=established crd --all")
        edit(directory / "users", "add", "shop")
        certificate = self.plane.authority.sign("cache")
        run(f"kubectl create secret generic users --from-file={directory}/users")
        add_key(support.henge, directory / "gateways", "web")
        run(f"kubectl create secret generic gateways --from-file={directory}/gateways")
        run(f"kubectl create secret tls tls --cert={certificate} --key={certificate}")
        values = "size=1,users.existingSecret=users,tls.existingSecret=tls,networkPolicy.enabled=true"
        values += ",gateways.existingSecret=gateways"
        values += ",monitoring.serviceMonitor=true,monitoring.rules=true"
        run(f"helm install henge {CHART} {SMALL} --set {values}")
        self.wait_for(1)
        self.assertIn("HengeDown", run("kubectl get prometheusrule henge -o yaml"))

        pod = self.kubelet.pods["henge-0"]
        self.assertRaises(ConnectionRefusedError, socket.create_connection, (pod.address, 11211), 5)
        context = ssl.create_default_context(cafile=self.plane.authority.certificate)
        with context.wrap_socket(
            socket.create_connection((pod.address, 11214), 20), server_hostname="localhost"
        ) as tls:
            tls.sendall(f"set _ 0 0 {len(PASSWORD) + 5}\r\nshop {PASSWORD}\r\n".encode())
            self.assertEqual(tls.recv(100), b"STORED\r\n")

        key = run("kubectl get secret henge-key -o jsonpath={.data}")
        run(rf"helm upgrade henge {CHART} --reuse-values --set settings.client\.max-connections=77")
        self.assertEqual(run("kubectl get secret henge-key -o jsonpath={.data}"), key)
        pod.update_volumes()
        show = "henge config print -n unix:/data/admin.sock"
        nodes.poll(
            "the pod has the new value",
            time.monotonic() + 60,
            lambda: "max-connections = 77" in self.kubelet.exec("henge-0", show),
            1,
        )
        self.assertIs(self.kubelet.pods["henge-0"], pod)
        self.assertEqual(run("kubectl get statefulset henge -o jsonpath={.metadata.generation}"), "1")
        run(f"helm upgrade henge {CHART} --reuse-values --set zones=zone --dry-run=server")
        run("kubectl apply --dry-run=server -f ops/kubernetes/henge.yaml")

    @support.long
    def test_a_single_pod_with_a_disk_tier_keeps_its_items_through_a_rollout(self) -> None:
        self.start(is_ipv6=False)
        values = r"size=1,disk.size=200Mi,storage.size=1Gi,settings.disk\.read-timeout=4s"
        self.plane.run(f"helm install henge {CHART} {SMALL} --set {values}")
        self.wait_for(1)
        self.assertIn("PersistentVolumeClaim/disk-henge-0", self.plane.identities())
        value, keys = "v" * 50_000, [f"key:{index}" for index in range(2000)]
        with contextlib.closing(Talk(self.kubelet.service)) as talk:
            for key in keys:
                talk.set(key, value)
        self.plane.run("kubectl rollout restart statefulset henge")
        self.wait_for(1, "restarted pod")
        with contextlib.closing(Talk(self.kubelet.service)) as talk:
            self.assertEqual([key for key in keys if talk.get(key) != value], [], self.kubelet.logs())

    @support.long
    def test_a_node_runs_as_a_user_that_the_platform_assigns(self) -> None:
        self.start(is_ipv6=False)
        self.plane.run(f"helm install henge {CHART} {SMALL} --set size=1 --set-json podSecurityContext={{}}")
        self.wait_for(1)
        identity = self.kubelet.pods["henge-0"].root / "data/node.json"
        self.assertEqual(identity.stat().st_uid, ASSIGNED_IDS["runAsUser"])

    @support.long
    def test_helm_test_passes_only_if_every_node_is_ready_and_takes_clients(self) -> None:
        self.start(is_ipv6=False)
        run, log = self.plane.run, self.plane.directory / "henge-test/node.log"
        run(f"helm install henge {CHART} {SMALL} --set size=2")
        self.wait_for(2)
        for helm in (HELM_3, "helm"):
            run(f"{helm} test henge")
            passed = ["ok: henge-0 is ready", "ok: henge-1 is ready", "ok: henge:11211 accepts connections"]
            self.assertEqual(log.read_text().splitlines(), passed)

        # The first node listens on a port that the Service does not know. The second lacks a quorum of its seeds.
        for name, setting, probe, failure in (
            ("deaf", r"client\.listen=0.0.0.0:11311", "readinessProbe", "deaf:11211 accepts connections: .*refused"),
            ("lone", r"cluster\.seeds={lone-0.lone-nodes,a,b}", "livenessProbe", "lone-0 is ready: (?s:.*)503"),
        ):
            run(f"helm install {name} {CHART} {SMALL} --set size=1,tests.waitSeconds=2 --set settings.{setting}")
            self.wait_until_passes(f"{name}-0", probe)
            self.assertRaises(nodes.ClusterError, run, f"helm test {name}")
            self.assertRegex((self.plane.directory / f"{name}-test/node.log").read_text(), f"FAILED: {failure}")

    @support.long
    def test_the_chart_passes_the_linter_and_generates_the_manifest(self) -> None:
        require_programs()

        def lint(*arguments: str) -> subprocess.CompletedProcess[str]:
            command = [PROGRAMS / "helm", "lint", "--strict", TOP / CHART, *arguments]
            return subprocess.run(command, capture_output=True, text=True)

        self.assertEqual(lint().returncode, 0, lint().stdout)
        for value in ("replicas=5", "sise=3", "memory=lots", "disk.size=500"):
            self.assertNotEqual(lint("--set", value).returncode, 0, value)

        def render(values: str) -> subprocess.CompletedProcess[str]:
            command = [PROGRAMS / "helm", "template", TOP / CHART, "--set", values]
            return subprocess.run(command, capture_output=True, text=True)

        self.assertIn("set storage.size to at least 1Gi", render("disk.size=1.5Ti").stderr)
        for more in ("storage.size=1.1G", r"settings.store\.save-on-stop=false"):
            self.assertIn('disk.size = "1415577MiB"', render(f"disk.size=1.5Ti,{more}").stdout)
        generated = subprocess.run([TOP / "ops/kubernetes/generate"], capture_output=True, text=True, check=True)
        self.assertEqual(generated.stdout, (TOP / "ops/kubernetes/henge.yaml").read_text())
