"""A real Kubernetes API server and StatefulSet controller in a network namespace. `kubelet.py` runs their pods."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import ssl
import subprocess
import tempfile
import time
import unittest
import urllib.request

import skips
from documents import TOP
from harness import namespaces, nodes
from harness.ports import text_of
from test_tls import Authority

PROGRAMS = TOP / ".build/kubernetes/bin"
# `helm` among the programs is Helm 4.
HELM_3 = ".build/helm3/bin/helm"
TOKEN = "administrator"


def require_programs() -> None:
    if not ((PROGRAMS / "kube-apiserver").exists() and (TOP / HELM_3).exists()):
        raise unittest.SkipTest("this needs 'ops/setup kubernetes'")


def released_chart(directory: pathlib.Path, release: str = "0.3") -> pathlib.Path:
    """Unpacks the chart of a release from the repository's history."""
    directory /= f"release-{release}"
    directory.mkdir(exist_ok=True)
    script = 'git archive "$(ops/build-release --commit "$1")" ops/kubernetes ops/prometheus | tar -x -C "$0"'
    subprocess.run(["bash", "-o", "pipefail", "-c", script, directory, release], cwd=TOP, check=True)
    return directory / "ops/kubernetes/henge"


def ip(command: str, *prefix: str) -> None:
    subprocess.run([*prefix, "ip", *command.split()], check=True)


class ControlPlane(contextlib.ExitStack):
    """Moves the calling thread into the pods' network, which has a bridge `hub`, until it is closed."""

    def start(self, is_ipv6: bool) -> None:
        require_programs()
        if os.geteuid() != 0:
            raise skips.forced("the pods' namespaces need root")
        self.prefix, self.mask = ("fd77::", "/64 nodad") if is_ipv6 else ("10.77.0.", "/24")
        self.address = (f"{self.prefix}254", 6443)
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="henge-kubernetes-")))
        home = namespaces.current()
        self.callback(os.close, home)
        self.callback(os.close, namespaces.make())
        self.callback(namespaces.enter, home)
        # A bridge without an address of its own would take that of a port, and change it with the pods.
        for command in ("link set lo up", "link add hub address 02:00:00:00:00:01 type bridge", "link set hub up"):
            ip(command)
        ip(f"addr add dev hub {self.address[0]}{self.mask}")

        self.authority = Authority(self.directory, "kubernetes")
        certificate, key = self.authority.sign("api", address=self.address[0]), self.authority.key
        (self.directory / "tokens").write_text(f"{TOKEN},administrator,1,system:masters\n")
        self.server = f"https://{text_of(self.address)}"
        self.configuration = self.directory / "kubeconfig"
        cluster = {"server": self.server, "certificate-authority": str(self.authority.certificate)}
        document = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.configuration.write_text(json.dumps(document))
        context = ssl.create_default_context(cafile=self.authority.certificate)
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )

        self._spawn("etcd", f"--data-dir={self.directory}/etcd", "--unsafe-no-fsync")
        self._spawn(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            *(f"--{flag}={self.address[0]}" for flag in ("bind-address", "advertise-address")),
            *(f"--{flag}={certificate}" for flag in ("tls-cert-file", "tls-private-key-file")),
            *(f"--service-account-{flag}={key}" for flag in ("key-file", "signing-key-file")),
            f"--service-account-issuer={self.server}",
            f"--service-cluster-ip-range={'fd78::/112' if is_ipv6 else '10.78.0.0/24'}",
            f"--token-auth-file={self.directory}/tokens",
            "--authorization-mode=RBAC",
        )
        nodes.poll("the API server", time.monotonic() + 120, self._is_ready, 0.5)
        self._spawn(
            "kube-controller-manager",
            f"--kubeconfig={self.configuration}",
            "--controllers=statefulset",
            "--leader-elect=false",
            "--secure-port=0",
        )

    def _is_ready(self) -> bool:
        # It answers requests before it is healthy, for which the controller manager waits only 10 s.
        request = urllib.request.Request(f"{self.server}/readyz", headers={"Authorization": f"Bearer {TOKEN}"})
        self._opener.open(request, timeout=20).close()
        return bool(self.ask("/api/v1/namespaces/default"))

    def _environment(self) -> dict[str, str]:
        path = f"{PROGRAMS}:{os.environ['PATH']}"
        return {"PATH": path, "HOME": str(self.directory), "KUBECONFIG": str(self.configuration)}

    def _spawn(self, *command: str) -> None:
        with open(self.directory / f"{command[0]}.log", "wb") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log, env=self._environment())
        self.callback(process.wait)
        self.callback(process.kill)

    def ask(self, path: str, method: str = "GET", body: object = None) -> dict:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        data = None if body is None else json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
        request = urllib.request.Request(self.server + path, data, headers, method=method)
        with self._opener.open(request, timeout=20) as reply:
            return json.load(reply)

    def identities(self, namespace: str = "default") -> dict[str, str]:
        """The unique id of each object that an upgrade must keep, by kind and name."""
        kinds = "statefulset,service,persistentvolumeclaim,configmap,secret,serviceaccount,poddisruptionbudget"
        found = json.loads(self.run(f"kubectl get {kinds} -n {namespace} -l app.kubernetes.io/name -o json"))
        return {f"{each['kind']}/{each['metadata']['name']}": each["metadata"]["uid"] for each in found["items"]}

    def run(self, line: str) -> str:
        """A command of kubectl or helm that must succeed."""
        return self.run_words(*line.split())

    def run_words(self, *words: str) -> str:
        done = subprocess.run(words, cwd=TOP, env=self._environment(), capture_output=True, text=True, timeout=400)
        if done.returncode:
            raise nodes.ClusterError(f"{' '.join(words)}: {done.stdout}{done.stderr}")
        return done.stdout
