"""Plays the scheduler, the kubelets and the client Service for the pods of a `ControlPlane`.

Each pod gets a new address, a network namespace and a root directory with its volumes. The image is this machine's
programs and the entry point. Resource limits and network policies are not enforced.
"""

from __future__ import annotations

import base64
import contextlib
import functools
import itertools
import os
import pathlib
import re
import select
import shutil
import socket
import socketserver
import subprocess
import threading
import time

import support
from control_plane import ControlPlane, ip
from documents import TOP
from harness import nodes

API = "/api/v1/namespaces/default"
IMAGE_USER = 10001
# What OpenShift gives a pod that names no user.
ASSIGNED_IDS = {"runAsUser": 1_000_680_000, "runAsGroup": 0, "fsGroup": 1_000_680_000}


def expanded(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], text)


class Pod:
    def __init__(self, plane: ControlPlane, document: dict, number: int):
        self.plane, self.document, self.spec = plane, document, {"volumes": [], **document["spec"]}
        self.name, self.address = document["metadata"]["name"], f"{plane.prefix}{number}"
        (container,) = self.spec["containers"]
        self.container = {"command": ["entrypoint"], "env": [], "volumeMounts": [], **container}
        self.is_ready = self.is_live = False
        self.ending: threading.Thread | None = None
        # It stays for the next pod of this name, as a volume claim does.
        self.root = plane.directory / self.name
        self.ids = self.spec["securityContext"] if "runAsUser" in self.spec["securityContext"] else ASSIGNED_IDS
        self._sandbox = subprocess.Popen(
            ["unshare", "--net", "--mount", "sh", "-c", "echo; exec sleep 3600"], stdout=-1
        )
        with self._sandbox.stdout:
            self._sandbox.stdout.readline()
        self._inside = ("nsenter", "-t", str(self._sandbox.pid), "--net", "--mount")
        ip(f"link add port{number} type veth peer name eth0 netns {self._sandbox.pid}")
        ip(f"link set port{number} master hub up")
        for command in ("link set lo up", f"addr add dev eth0 {self.address}{plane.mask}", "link set eth0 up"):
            ip(command, *self._inside)
        self._make_root()
        self.update_volumes()

    def _make_root(self) -> None:
        for name in ("usr", "opt", "bin", "lib", "lib64", "dev", "proc", "sys"):
            if os.path.exists(f"/{name}"):
                (self.root / name).mkdir(parents=True, exist_ok=True)
                subprocess.run([*self._inside, "mount", "--rbind", f"/{name}", self.root / name], check=True)
        account = self.root / "var/run/secrets/kubernetes.io/serviceaccount"
        for directory in (self.root / "image", self.root / "data", self.root / "etc", account):
            directory.mkdir(parents=True, exist_ok=True)
        shutil.copy(support.henge, self.root / "image/henge")
        shutil.copy(TOP / "ops/container/entrypoint", self.root / "image")
        claims = {volume["name"] for volume in self.spec["volumes"] if "persistentVolumeClaim" in volume}
        mounts = [mount["mountPath"][1:] for mount in self.container["volumeMounts"] if mount["name"] in claims]
        for name in {"data", *mounts}:
            (self.root / name).mkdir(exist_ok=True)
            os.chown(self.root / name, 0, self.ids["fsGroup"])
            (self.root / name).chmod(0o2775)
        token = self.plane.ask(f"{API}/serviceaccounts/{self.spec['serviceAccountName']}/token", "POST", {})
        (account / "token").write_text(token["status"]["token"])
        (account / "namespace").write_text("default")
        shutil.copy(self.plane.authority.certificate, account / "ca.crt")
        (self.root / "etc/nsswitch.conf").write_text("hosts: files\n")
        # A name has all its addresses, as in DNS.
        (self.root / "etc/host.conf").write_text("multi on\n")

    def update_volumes(self) -> None:
        """Replaces the files of ConfigMaps and Secrets as a kubelet does, by switching the link `..data`."""
        volumes = {volume["name"]: volume for volume in self.spec["volumes"]}
        for mount in self.container["volumeMounts"]:
            volume, directory = volumes[mount["name"]], self.root / mount["mountPath"][1:]
            if source := volume.get("configMap"):
                data = self.plane.ask(f"{API}/configmaps/{source['name']}")["data"]
                files = {name: text.encode() for name, text in data.items()}
            elif source := volume.get("secret"):
                data = self.plane.ask(f"{API}/secrets/{source['secretName']}")["data"]
                files = {name: base64.b64decode(text) for name, text in data.items()}
            else:
                continue
            version = directory / f"..{time.monotonic_ns()}"
            version.mkdir(parents=True)
            for name, content in files.items():
                (version / name).write_bytes(content)
                os.chown(version / name, 0, self.ids["fsGroup"])
                (version / name).chmod(source["defaultMode"])
                with contextlib.suppress(FileExistsError):
                    (directory / name).symlink_to(f"..data/{name}")
            (directory / "..new").symlink_to(version.name)
            (directory / "..new").replace(directory / "..data")

    def _variables(self) -> dict[str, str]:
        host, port = self.plane.address
        variables = {"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": str(port), "HENGE_DATA_DIR": "/data"}
        fields = {**self.document, "status": {"podIP": self.address}}
        for variable in self.container["env"]:
            if "value" in variable:
                value = expanded(variable["value"], variables)
            else:
                value = functools.reduce(dict.get, variable["valueFrom"]["fieldRef"]["fieldPath"].split("."), fields)
            variables[variable["name"]] = value
        return {**variables, "PATH": "/image:/usr/sbin:/usr/bin"}

    def spawn(self, *command: str, log: str = "", prefix: tuple[str, ...] = ()) -> subprocess.Popen[str]:
        """Starts a process in the container. Its output goes to the file `log`, or to a pipe."""
        user = "--userspec={runAsUser}:{runAsGroup} --groups={fsGroup}".format_map(self.ids).split()
        line = [*self._inside, *prefix, "chroot", *user, self.root, *command]
        with open(self.root / log, "a") if log else contextlib.nullcontext(subprocess.PIPE) as output:
            return subprocess.Popen(
                line, env=self._variables(), stdout=output, stderr=output, text=True, start_new_session=True
            )

    def start(self) -> None:
        """The node is process 1, which gets only the signals that it handles."""
        # libdispatch crashes if /proc belongs to another PID namespace.
        init = ("unshare", "--pid", "--fork", f"--mount-proc={self.root}/proc")
        words = (expanded(word, self._variables()) for word in self.container["command"] + self.container["args"])
        self.process = self.spawn(*words, log="node.log", prefix=init)

    def passes(self, probe: str) -> bool:
        target = self.container[probe]["httpGet"]
        (port,) = (port["containerPort"] for port in self.container["ports"] if port["name"] == target["port"])
        try:
            self.answer = nodes.http_get((self.address, port), target["path"], self.container[probe]["timeoutSeconds"])
        except OSError as problem:
            self.answer = (0, repr(problem))
        return self.answer[0] == 200

    def terminate(self) -> None:
        """Runs the preStop hook, which ends with the container, and then sends SIGTERM."""
        deadline = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
        hook = self.spawn(*self.container["lifecycle"]["preStop"]["exec"]["command"], log="node.log")
        while hook.poll() is None and self.process.poll() is None and time.monotonic() < deadline:
            time.sleep(0.05)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(hook.pid, 9)
        hook.wait()
        subprocess.run(["pkill", "-TERM", "--parent", str(self.process.pid)])
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(max(2, deadline - time.monotonic()))
        self.kill()

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, 9)
        for process in (self.process, self._sandbox):
            process.kill()
            process.wait()


class Kubelet:
    """A context. `faults` collects what must not happen: crashes, failed liveness probes and refused connections."""

    def __init__(self, plane: ControlPlane):
        self.plane, self.pods, self.faults = plane, {}, []
        self._sidecars: list[Pod] = []
        # The pods of `helm test`, by their unique ids.
        self._tests: dict[str, Pod] = {}
        self._numbers, self._turns, self._stopping = itertools.count(1), itertools.count(), threading.Event()
        self._service = socketserver.ThreadingTCPServer(("127.0.0.1", 0), lambda client, *_: self._forward(client))
        self._service.daemon_threads = True
        self.service = self._service.server_address
        self._threads = [threading.Thread(target=target) for target in (self._run, self._service.serve_forever)]

    def __enter__(self) -> Kubelet:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._service.shutdown()
        for thread in self._threads:
            thread.join()
        self._service.server_close()
        for pod in (*self.pods.values(), *self._sidecars, *self._tests.values()):
            pod.kill()
            if pod.ending:
                pod.ending.join()

    def start_sidecar(self, template: dict, variables: dict[str, str]) -> Pod:
        """Runs the only init container of a pod template, as the image's user and without the application."""
        spec = template["spec"]
        (container,) = spec["initContainers"]
        env = container.get("env", []) + [{"name": name, "value": value} for name, value in variables.items()]
        spec = {**spec, "containers": [{**container, "env": env}], "serviceAccountName": "henge"}
        spec["securityContext"] = {"runAsUser": IMAGE_USER, "runAsGroup": IMAGE_USER, **spec["securityContext"]}
        pod = Pod(self.plane, {"metadata": {"name": container["name"]}, "spec": spec}, next(self._numbers))
        pod.start()
        self._sidecars.append(pod)
        self._publish_names(list(self.pods.values()))
        return pod

    def exec(self, name: str, line: str) -> str:
        process = self.pods[name].spawn(*line.split())
        output, errors = process.communicate(timeout=120)
        if process.returncode:
            raise nodes.ClusterError(f"{line}: {output}{errors}{self.logs()}")
        return output

    def logs(self) -> str:
        files = sorted(pathlib.Path(self.plane.directory).glob("*/node.log"))
        return "".join(f"\n{file.parent.name}:\n{file.read_text()[-1500:]}" for file in files) + f"\n{self.faults}"

    def _forward(self, client: socket.socket) -> None:
        ready = [pod for pod in list(self.pods.values()) if pod.is_ready]
        if not ready:
            return
        pod = ready[next(self._turns) % len(ready)]
        try:
            server = socket.create_connection((pod.address, 11211), 5)
        except OSError as problem:
            self.faults.append(f"{pod.name} is in the Service: {problem}")
            return
        with server, contextlib.suppress(OSError):
            for side in (client, server):
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                for source in select.select([client, server], [], [])[0]:
                    if not (data := source.recv(65_536)):
                        return
                    (server if source is client else client).sendall(data)

    def _run(self) -> None:
        while not self._stopping.wait(0.3):
            try:
                for document in self.plane.ask(f"{API}/pods")["items"]:
                    self._step(document)
            except Exception as problem:
                self.faults.append(repr(problem))
                raise

    def _step(self, document: dict) -> None:
        name = document["metadata"]["name"]
        path, pod = f"{API}/pods/{name}", self.pods.get(name)
        if "nodeName" not in document["spec"]:
            self.plane.ask(f"{path}/binding", "POST", {"metadata": {"name": name}, "target": {"name": f"m-{name}"}})
        elif document["spec"]["restartPolicy"] == "Never":
            self._step_test(document, path)
        elif pod is None:
            pod = Pod(self.plane, document, next(self._numbers))
            self._publish_names([*self.pods.values(), pod])
            pod.start()
            self.pods[name] = pod
        elif "deletionTimestamp" not in document["metadata"]:
            self._probe(pod, path)
        elif pod.ending is None:
            pod.ending = threading.Thread(target=pod.terminate)
            pod.ending.start()
        elif pod.ending.is_alive():
            # One step late, as an endpoint controller is.
            pod.is_ready = False
        else:
            if pod.process.returncode:
                self.faults.append(f"{name} stopped with {pod.process.returncode}")
            del self.pods[name]
            self._publish_names(list(self.pods.values()))
            self.plane.ask(path, "DELETE", {"gracePeriodSeconds": 0})

    def _step_test(self, document: dict, path: str) -> None:
        if document["status"]["phase"] != "Pending":
            return
        pod = self._tests.get(document["metadata"]["uid"])
        if pod is None:
            pod = Pod(self.plane, document, next(self._numbers))
            self._publish_names(list(self.pods.values()), pod)
            (pod.root / "node.log").unlink(missing_ok=True)
            pod.start()
            self._tests[document["metadata"]["uid"]] = pod
        elif pod.process.poll() is not None:
            phase = "Failed" if pod.process.returncode else "Succeeded"
            self.plane.ask(f"{path}/status", "PATCH", {"status": {"phase": phase}})

    def _probe(self, pod: Pod, path: str) -> None:
        if pod.process.poll() is not None:
            raise nodes.ClusterError(f"{pod.name} has exited with {pod.process.returncode}")
        # Earlier charts have no startup probe.
        first = "startupProbe" if "startupProbe" in pod.container else "livenessProbe"
        was_live, pod.is_live = pod.is_live, pod.passes("livenessProbe" if pod.is_live else first)
        if was_live and not pod.is_live:
            self.faults.append(f"{pod.name} failed its liveness probe: {pod.answer}")
        was_ready, pod.is_ready = pod.is_ready, pod.passes("readinessProbe")
        if pod.is_ready != was_ready:
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            condition = {"type": "Ready", "status": str(pod.is_ready), "lastTransitionTime": now}
            self.plane.ask(f"{path}/status", "PATCH", {"status": {"phase": "Running", "conditions": [condition]}})

    def _publish_names(self, pods: list[Pod], *readers: Pod) -> None:
        text = "".join(f"{pod.address} {pod.spec['hostname']}.{pod.spec['subdomain']}\n" for pod in pods)
        # The headless Service.
        text += "".join(f"{pod.address} {pod.spec['subdomain']}\n" for pod in pods)
        text += "".join(f"{pod.address} {pod.spec['subdomain']}.default.svc\n" for pod in pods)
        # The clients' Service, which has no address of its own here.
        text += "".join(f"{pod.address} {pod.spec['subdomain'].removesuffix('-nodes')}\n" for pod in pods)
        for pod in (*pods, *self._sidecars, *readers):
            (pod.root / "etc/hosts.new").write_text(text)
            (pod.root / "etc/hosts.new").replace(pod.root / "etc/hosts")
