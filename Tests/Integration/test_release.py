"""The files of ops/release, each used as its user would on a system without Swift."""

from __future__ import annotations

import json
import os
import pathlib
import shlex
import shutil
import subprocess
import tempfile
import time
import unittest

import documents
import jobs
import support
from documents import TOP, blocks
from machines import Machine, clean_debian

# The sections of docs/install.md whose commands are run here. test_package.py checks that none is left out.
HEADINGS = ("Try the tarball",)
# Mounts and processes end with their namespaces.
ENTER = """
ip link set lo up
mount -t proc proc "$1/proc"
mount --rbind /dev "$1/dev"
root=$1 user=$2
shift 2
exec chroot --userspec "$user" "$root" env -i "$@"
"""


def run(*command: object, **options) -> subprocess.CompletedProcess[str]:
    words = [str(word) for word in command]
    return subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1800, **options)


def succeeded(done: subprocess.CompletedProcess[str]) -> str:
    if done.returncode:
        raise AssertionError(f"{done.args} exited with {done.returncode}: {(done.stdout + done.stderr)[-4000:]}")
    return done.stdout


def output(*command: object, **options) -> str:
    return succeeded(run(*command, **options))


def in_root(root: pathlib.Path, user: str, variables: list[str], script: str) -> str:
    unshare = ["unshare", "--mount", "--net", "--pid", "--kill-child"]
    return output(*unshare, "sh", "-euc", ENTER, "sh", root, user, *variables, "bash", "-euc", script)


class SymbolsTest(unittest.TestCase):
    def test_the_program_needs_nothing_that_rhel_9_lacks(self) -> None:
        done = run(TOP / "ops/packaging/check-symbols", support.henge)
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_a_newer_symbol_or_another_library_is_named(self) -> None:
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for library, function, expected in (
            ("m", "hypotf", "GLIBC_2.35, for hypotf"),
            ("systemd", "sd_id128_string_equal", "LIBSYSTEMD_252, for sd_id128_string_equal"),
            ("lz4", "LZ4_decompress_safe_partial_usingDict", "LZ4_decompress_safe_partial_usingDict"),
            ("gcrypt", "gcry_kdf_open", "gcry_kdf_open"),
            ("sodium", "sodium_init", "the library libsodium.so"),
        ):
            (directory / "main.c").write_text(f"int {function}(void); int main(void) {{ return {function}(); }}")
            output("gcc", "-fno-builtin", "main.c", f"-l{library}", cwd=directory)
            done = run(TOP / "ops/packaging/check-symbols", directory / "a.out")
            self.assertEqual(done.returncode, 1, library)
            self.assertIn(expected, done.stderr)


class ReleaseScriptTest(unittest.TestCase):
    def test_a_bad_argument_is_named_before_anything_is_built(self) -> None:
        for arguments in ("--rpm", "--output", "--output docs", "--revision 0", "--program README.md", "--tag v0.0.1"):
            done = run("ops/release", *arguments.split(), cwd=TOP)
            self.assertEqual(done.returncode, 2, arguments)
            self.assertIn(arguments.split()[-1], done.stderr)

    def test_a_tag_refuses_the_build_of_the_tests(self) -> None:
        program = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / ".build/tests/release/henge"
        program.parent.mkdir(parents=True)
        program.touch(0o755)
        done = run("ops/release", "--tag", "v0.0.1", "--program", program, cwd=TOP)
        self.assertEqual(done.returncode, 2)
        self.assertIn("not fully optimized", done.stderr)

    @support.long
    def test_actionlint_accepts_the_workflows(self) -> None:
        actionlint = TOP / ".build/workflow/bin/actionlint"
        if not actionlint.exists():
            self.skipTest("this needs 'ops/setup workflow'")
        self.assertEqual(output(actionlint, *TOP.glob(".github/workflows/*.yml")), "")


@support.long
class ReleaseTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        # Skips the tests without root or namespaces.
        Machine("trial").close()
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="henge-release-")))
        cls.files = cls.directory / "files"
        cls.version = output(support.henge, "version").split()[1]
        with jobs.machine_network():
            output(TOP / "ops/release", "--program", support.henge, "--output", cls.files)
        cls.bookworm = clean_debian(cls.directory, ["rpm"])

    def setUp(self) -> None:
        self.work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=self.directory)))

    def file(self, suffix: str) -> pathlib.Path:
        (found,) = self.files.glob(f"*{suffix}")
        return found

    def test_every_file_has_a_checksum_and_every_dependency_a_version_and_a_license(self) -> None:
        checked = output("sha256sum", "--check", "SHA256SUMS", cwd=self.files).replace(": OK", "").split()
        self.assertCountEqual([*checked, "SHA256SUMS"], os.listdir(self.files))
        notices = self.file("THIRD-PARTY.txt").read_text()
        for name in ("swift-nio", "swift-atomics", "TOMLKit", r"toml\+\+", "llhttp", "libsodium", "xxHash"):
            self.assertRegex(notices, rf"(?m)^{name}: \d+\.\d+\.\d+")
            self.assertRegex(notices, rf"===== {name} =====\n[^=]*(Apache License|Permission|Redistribution)")
        self.assertRegex(self.file("IMAGE-PACKAGES.txt").read_text(), r"(?m)^libssl3\S*\t3\.")
        for suffix, command in ((".tar.gz", "tar -tf"), (".deb", "dpkg-deb -c"), (".rpm", "rpm -qpL")):
            self.assertIn("/THIRD-PARTY.txt\n", output(*command.split(), self.file(suffix)))

    def try_the_tarball(self, root: pathlib.Path) -> None:
        self.assertEqual([*root.glob("usr/lib/*/libsodium*"), *root.glob("usr/lib/**/libswift*")], [])
        home = root / "home/user"
        home.mkdir()
        os.chown(home, 1000, 1000)
        shutil.copy(self.file(".tar.gz"), home)
        (block,) = blocks("docs/install.md", *HEADINGS)
        began = time.time()
        script = f"cd\n{block.text}\necho; touch ~/answered; cluster/down"
        said = in_root(root, "1000:1000", ["HOME=/home/user", "PATH=/usr/bin"], script)
        self.assertEqual(said.splitlines()[-2:], ["hello", "stopped n1, n2, n3, gateway"])
        support.reports.append(f"an answer after {(home / 'answered').stat().st_mtime - began:.1f} s")
        self.assertEqual(documents.broken_links(home), [])

    def test_the_tarball_serves_a_cluster_without_root_on_debian_12(self) -> None:
        self.try_the_tarball(self.bookworm)

    def test_the_tarball_serves_a_cluster_without_root_on_debian_13(self) -> None:
        root = clean_debian(self.work, ["libgcrypt20"], "trixie")
        self.assertRegex((root / "etc/debian_version").read_text(), r"^13\.")
        self.try_the_tarball(root)

    def test_the_rpm_is_installed_upgraded_by_a_hot_restart_and_removed(self) -> None:
        machine = Machine("rpm", self.bookworm)
        self.addCleanup(machine.close)

        def shell(script: str) -> str:
            done = machine.run("sh", "-euc", script, timeout=180)
            # A failed scriptlet is only a warning.
            self.assertNotIn("scriptlet", done.stderr)
            return succeeded(done).strip()

        build = [TOP / "ops/debian/build", "--program", os.path.abspath(support.henge), "--revision", 2]
        build += ["--output", self.work, "--notices", self.file("THIRD-PARTY.txt")]
        package = output(*build, env={**os.environ, "DPKG_DEB_COMPRESSOR_TYPE": "none"}).strip()
        output(TOP / "ops/packaging/build-rpm", package, machine.root / "root")
        shutil.copy(self.file(".rpm"), machine.root / "root")

        # Debian's libraries are not in rpm's database, so the dependencies can only be listed.
        shell("rpm --install --nodeps /root/henge-*-1.*.rpm; rpm --verify --nodeps henge")
        needed = {line.partition("(")[0] for line in shell("rpm --query --requires henge").splitlines()}
        self.assertLessEqual({"systemd", "libssl.so.3", "libgcrypt.so.20", "libsystemd.so.0", "liblz4.so.1"}, needed)
        self.assertEqual(shell("systemctl show -P ActiveState henge"), "inactive")
        shell("echo 'workers = 1' >/etc/henge/henge.toml; systemctl enable --now henge; systemctl enable henge@n2")
        shell("henge status --wait --timeout 60s; henge set greeting hello")
        process = shell("systemctl show -P MainPID henge")
        self.assertEqual(shell(f"stat -c %U /proc/{process}"), "henge")

        shell("rpm --upgrade --nodeps /root/henge-*-2.*.rpm")
        self.assertEqual(shell("rpm --query --queryformat %{RELEASE} henge"), "2")
        self.assertEqual(shell(f"readlink /proc/{process}/exe; henge get greeting"), "/usr/bin/henge\nhello")
        self.assertEqual(shell("journalctl --sync; journalctl -u henge -o cat").count("took over"), 1)
        self.assertEqual(shell("systemctl is-enabled henge; cat /etc/henge/henge.toml"), "enabled\nworkers = 1")

        # Only Debian has this program.
        shell("rm /usr/bin/deb-systemd-invoke; rpm --erase henge")
        self.assertEqual(shell("systemctl show -P ActiveState henge"), "inactive")
        self.assertEqual(shell("find /usr /etc/systemd -name '*henge*'"), "")
        shell("test -f /var/lib/henge/henge/node.json; test -f /etc/henge/henge.toml.rpmsave")

    def test_the_unpacked_image_runs_its_entry_point_and_serves(self) -> None:
        output("tar", "-C", self.work, "-xf", self.file(".oci.tar"))
        output("umoci", "unpack", "--image", f"{self.work}:henge:{self.version}", self.work / "bundle")
        process = json.loads((self.work / "bundle/config.json").read_text())["process"]
        user = "{uid}:{gid}".format(**process["user"])
        self.assertEqual(user, "10001:10001")
        script = rf"""
            command -v curl memcached docker-entrypoint.sh >&2
            {shlex.join(process["args"])} >&2 &
            henge status --wait --timeout 60s -n unix:/data/admin.sock >&2
            exec 3<>/dev/tcp/127.0.0.1/11211
            printf 'set a 0 0 1\r\nb\r\nget a\r\nquit\r\n' >&3
            cat <&3
        """
        said = in_root(self.work / "bundle/rootfs", user, process["env"], script)
        self.assertEqual(said.splitlines(), ["STORED", "VALUE a 0 1", "b", "END"])

    def test_podman_loads_the_image_under_its_name(self) -> None:
        podman = ["podman", "--root", self.work / "images", "--runroot", self.directory / "run", "--storage-driver=vfs"]
        self.assertIn(f"localhost/henge:{self.version}", output(*podman, "load", "-i", self.file(".oci.tar")))

    def test_helm_renders_the_packaged_chart_as_it_does_the_source(self) -> None:
        helm = TOP / ".build/kubernetes/bin/helm"
        if not helm.exists():
            self.skipTest("this needs 'ops/setup kubernetes'")
        template = [helm, "template", "--set", "key.existingSecret=key", "henge"]
        rendered = output(*template, self.file(".tgz"))
        self.assertIn(f"henge:{self.version}", rendered)
        self.assertEqual(rendered, output(*template, TOP / "ops/kubernetes/henge"))
