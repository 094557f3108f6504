"""The manifests for Kubernetes, and the image, built and run with the unchanged commands of docs/install.md."""

from __future__ import annotations

import json
import os
import pathlib
import shutil
import subprocess
import tempfile

import jobs
import skips
import support
from documents import TOP, blocks
from machines import clean_debian
from support import ClusterTest

MANIFESTS = TOP / "ops/kubernetes/henge.yaml"
VALIDATE = TOP / ".build/clients-python/bin/kubernetes-validate"
PYTHON = VALIDATE.with_name("python")
# The sections of docs/install.md whose commands are run here. test_package.py checks that none is left out.
HEADINGS = ("Build a container image", "Run a container")
# Adds what a test machine needs to each podman command: private storage, a local base image, and no cgroups.
PODMAN = """#!/bin/sh
verb=$1
shift
limits='--ulimit nofile=4096:4096 --ulimit nproc=4096:4096'
case $verb in
build) set -- --isolation chroot --network=host --pull=never --build-arg BASE=localhost/debian $limits "$@" ;;
run) set -- --cgroups=disabled --pull=never $limits "$@" ;;
esac
exec '{podman}' --root '{directory}/images' --runroot '{directory}/run' \\
    --storage-driver vfs --cgroup-manager cgroupfs "$verb" "$@"
"""


class ContainersTest(ClusterTest):
    def manifest(self, kind: str) -> dict:
        """The first of that kind."""
        script = "import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(open(sys.argv[1])))))"
        text = subprocess.run([PYTHON, "-c", script, MANIFESTS], capture_output=True, text=True, check=True).stdout
        return next(document for document in json.loads(text) if document["kind"] == kind)

    def test_kubernetes_takes_the_manifests_and_a_node_their_settings(self) -> None:
        done = subprocess.run([VALIDATE, "--strict", MANIFESTS], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        (container,) = self.manifest("StatefulSet")["spec"]["template"]["spec"]["containers"]
        with tempfile.TemporaryDirectory(prefix="henge-manifests-") as directory:
            file, key = pathlib.Path(directory, "henge.toml"), pathlib.Path(directory, "key")
            key.touch()
            settings = self.manifest("ConfigMap")["data"]["henge.toml"]
            file.write_text(settings.replace("/etc/henge/key/cluster.key", str(key)))
            values = {
                variable["name"]: variable.get("value", "10.1.2.3").replace("$(HENGE_CLUSTER_ADVERTISE)", "10.1.2.3")
                for variable in container["env"]
            }
            done = subprocess.run(
                [support.henge, "config", "print", "--config", file], env=values, capture_output=True, text=True
            )
        self.assertEqual(done.returncode, 0, done.stderr)
        for line in ('name = "10.1.2.3"  # HENGE_NAME', 'metrics-listen = "10.1.2.3:11215"'):
            self.assertIn(line, done.stdout)

    @support.long
    def test_an_image_is_built_and_runs_with_a_root_that_is_read_only(self) -> None:
        if os.geteuid() != 0:
            raise skips.forced("podman needs root here")
        if not shutil.which("podman"):
            self.skipTest("this needs podman installed")
        # A stand-in for a source tree in which the package has been built.
        tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-image-")))
        shutil.copytree(TOP / "ops/container", tree / "ops/container")
        subprocess.run(
            [TOP / "ops/debian/build", "--program", os.path.abspath(support.henge), "--output", tree / ".build/debian"],
            check=True,
            capture_output=True,
        )
        wrapper = tree / "bin/podman"
        wrapper.parent.mkdir()
        wrapper.write_text(PODMAN.format(podman=shutil.which("podman"), directory=tree))
        wrapper.chmod(0o755)

        def run(text: str, *, offline: bool = False) -> str:
            """Runs commands that must succeed. `offline` gives them a network namespace with only loopback."""
            # podman needs cgroup v2, which a machine may have mounted elsewhere or not at all.
            prepare = "mount -t cgroup2 cgroup2 /sys/fs/cgroup\n" + ("ip link set lo up\n" if offline else "")
            done = subprocess.run(
                ["unshare", "--mount", *(["--net"] if offline else []), "sh", "-euc", prepare + text],
                cwd=tree,
                env={**os.environ, "PATH": f"{wrapper.parent}:{os.environ['PATH']}"},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=300,
            )
            self.assertEqual(done.returncode, 0, done.stdout[-2000:] + done.stderr[-2000:])
            return done.stdout

        subprocess.run(["tar", "-C", clean_debian(tree, []), "-cf", tree / "debian.tar", "."], check=True)
        run("podman import debian.tar localhost/debian")
        (build,), (start,) = (blocks("docs/install.md", heading) for heading in HEADINGS)
        with jobs.machine_network():
            run(build.text)
        try:
            self.assertIn("n1 *", run(start.text, offline=True))
            self.assertEqual(run("podman inspect --type container -f '{{.Config.User}}' henge").strip(), "10001:10001")
        finally:
            run("podman stop --ignore --time 20 henge")
        # As compose files and charts start memcached.
        for options, arguments in (
            ("", "-m 32 -p 5000"),
            ("", "memcached -m 32 -p 5000 -vv"),
            ("--user 11211 --entrypoint memcached", "-m 32 --port=5000 --extended=modern -u memcache"),
            ("", "/usr/local/bin/memcached -m 32 -p 5000"),
            ("", "sh -c 'exec docker-entrypoint.sh -m $((2 * 16)) -p 5000'"),
            ("--entrypoint /usr/bin/memcached", "-m 32 -p 5000"),
        ):
            text = f"""
                podman run --detach --name other --network host --read-only {options} henge {arguments}
                trap 'podman rm --force other' EXIT
                timeout 30 sh -c 'until memcstat --servers=127.0.0.1:5000; do sleep 0.1; done' || podman logs other
            """
            self.assertIn(f"limit_maxbytes: {32 << 20}", run(text, offline=True), arguments)
