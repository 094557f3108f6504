"""Rolling upgrades, rollbacks, and the finalization of a cluster version."""

from __future__ import annotations

import contextlib
import json
import pathlib
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from unittest import mock

import support
from harness import clients, load, nodes
from harness.checker import Checker
from released import directories
from support import ClusterTest
from test_users import PASSWORD, edit

ROOT = pathlib.Path(__file__).resolve().parents[2]
RELEASE = "0bf3481"
NAMES = ["n1", "n2", "n3"]
# The peer protocol that gossip advertises at each cluster version.
PROTOCOLS = {1: 14, 2: 15}
SHORT_DELAY = "1s"
# A cluster that keeps its version for this long, with the short delay, is not about to finalize.
BLOCKED_SECONDS = 3.0


class RollingCluster(nodes.Cluster):
    """Each node has its own program, and a settings file that can be reloaded."""

    def __init__(self, henge: str, count: int, **options):
        super().__init__(henge, count, **options)
        self.programs = {node.name: self.henge for node in self.nodes}
        for node in self.nodes:
            self.configure(node.name)

    def configure(self, name: str, **settings: object) -> None:
        """Replaces the section [cluster] of a node's settings file."""
        lines = "".join(f"{key.replace('_', '-')} = {json.dumps(value)}\n" for key, value in settings.items())
        (self.directory / f"{name}.toml").write_text(f"[cluster]\n{lines}")

    def command(self, node: nodes.Node) -> list[str]:
        _, *arguments = super().command(node)
        # The flag would override the file.
        position = arguments.index("--replicas")
        del arguments[position : position + 2]
        return [self.programs[node.name], *arguments, "--config", str(self.directory / f"{node.name}.toml")]


class RollingTest(ClusterTest):
    """Helpers for changes that are applied to one node after another."""

    nodes: RollingCluster

    def make(self, count: int, **options) -> RollingCluster:
        self.nodes = RollingCluster(support.henge, count, **options)
        return self.nodes

    def until(self, what: str, check: Callable[[], object], seconds: float = 30.0):
        try:
            return nodes.poll(what, time.monotonic() + seconds, check)
        except nodes.ClusterError as problem:
            self.fail(f"{problem}\n{''.join(self.nodes.log_tail(node.name) for node in self.nodes.nodes)}")

    def running(self) -> list[str]:
        return [node.name for node in self.nodes.nodes if node.running]

    def henge(self, *arguments: str, via: str = "n1", code: int = 0, program: str = "") -> str:
        """Runs a command, checks its exit code, and returns all that it printed."""
        command = [program or self.nodes.henge, *arguments, "-n", self.nodes.socket(via)]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, code, f"{' '.join(command)}\n{done.stdout}{done.stderr}")
        return done.stdout if "json" in arguments else done.stdout + done.stderr

    def reload(self, name: str, **settings: object) -> None:
        self.nodes.configure(name, **settings)
        self.assertEqual(json.loads(self.henge("reload", "-o", "json", via=name))["restart"], [])

    def stop(self, name: str) -> None:
        self.assertEqual(self.nodes.stop(name), 0, self.nodes.log_tail(name))

    def start(self, *names: str) -> None:
        for name in names:
            self.nodes.start(name)
        self.nodes.wait_ready(list(names))
        self.nodes.wait_settled()

    def restart(self, name: str, program: str = "") -> None:
        self.stop(name)
        self.nodes.programs[name] = program or self.nodes.programs[name]
        self.start(name)

    @contextlib.contextmanager
    def verified_load(self, count: int, library: str = "pymemcache") -> Iterator[load.Load]:
        """Fills n1 to n3 and keeps them under load. No request may miss or fail, and every item must remain."""
        addresses = self.addresses(self.nodes, *NAMES)
        keys = [f"key:{index}" for index in range(count)]
        checker = Checker(keys)
        load.fill(checker, addresses, keys, seed=support.seed, library=library)
        # Without deletes, every miss is a fault.
        mix = load.Mix(sets=0.15, deletes=0.0)
        with load.Load(addresses, keys, checker, seed=support.seed, libraries=(library,), mix=mix) as running:
            running.progress(500)
            yield running
            running.progress(500)
        last = load.sweep(checker, addresses, keys, library=library)
        self.report(running.counts, checker, "load")
        self.report(last, checker, "every key through every node")
        self.assertEqual(running.broken, [])
        self.assert_true_to(checker, self.nodes)
        for counts in (running.counts, last):
            self.assertEqual((counts.missed, counts.errors, counts.answered), (0, 0, counts.asked), running.trouble)


class VersionTest(RollingTest):
    """Helpers for the cluster version."""

    def upgrade(self, *arguments: str, via: str = "n1") -> dict:
        return json.loads(self.henge("upgrade", *arguments, "-o", "json", via=via))

    def upgraded(self) -> list[str]:
        return [name for name in self.running() if self.nodes.programs[name] == self.nodes.henge]

    def is_at(self, version: int) -> bool:
        """Whether the upgraded nodes report this cluster version, and all nodes advertise its peer protocol."""
        running = self.running()
        statuses = {name: self.nodes.status(name) for name in running}
        members = [member for status in statuses.values() for member in status["members"] if member["name"] in running]
        advertised = {member["protocolVersion"] for member in members}
        reported = {statuses[name]["clusterVersion"] for name in self.upgraded()}
        return advertised == {PROTOCOLS[version]} and reported <= {version}

    def wait_finalized(self) -> None:
        self.until("cluster version 2", lambda: self.is_at(2))
        for name in self.running():
            self.assertFalse(self.upgrade(via=name)["pending"])
            self.until("node.json of version 2", lambda name=name: self.identity(name)["format"] == 2)

    def identity(self, name: str) -> dict:
        return directories.identity(self.nodes.node(name))

    def wait_held(self, held: bool) -> None:
        self.until(f"held: {held}", lambda: all(self.upgrade(via=name)["held"] == held for name in self.upgraded()))

    def assert_not_finalizing(self) -> None:
        is_over = support.deadline(BLOCKED_SECONDS)
        while not is_over():
            self.assertTrue(self.is_at(1), [self.nodes.status(name) for name in self.running()])
            time.sleep(0.2)
        self.assertNotIn("finalizesInSeconds", self.upgrade())

    def assert_blocked_by(self, name: str) -> None:
        def blockers() -> list[str]:
            return [text for text in self.nodes.status("n1")["upgrade"]["blockers"] if name in text]

        self.until(f"{name} blocks the upgrade", blockers)
        self.assertIn(name, self.henge("upgrade", "finalize", code=4))
        self.assert_not_finalizing()
        self.assertIn(blockers()[0], " ".join(self.henge("status").split()))


class FinalizationTest(VersionTest):
    """The present program on the recorded data directories of the release, which are at cluster version 1."""

    def start_recorded(self, count: int = 3) -> None:
        directories.restore(RELEASE, self.cluster(count, start=False))
        self.start(*NAMES[:count])
        self.assertTrue(self.is_at(1))

    def test_a_new_cluster_starts_at_the_newest_version(self) -> None:
        self.cluster()
        self.wait_finalized()

    def test_an_upgrade_waits_a_day_unless_it_is_finalized_and_loses_no_item(self) -> None:
        self.start_recorded()
        remaining = self.until("a countdown", lambda: self.upgrade()["finalizesInSeconds"])
        self.assertAlmostEqual(remaining, 24 * 3600, delta=120)
        view = self.upgrade()
        self.assertEqual((view["pending"], view["held"], view["blockers"]), (True, False, []))
        self.assertEqual(view["members"], [{"name": name, "supportedVersion": 2, "up": True} for name in NAMES])
        with self.verified_load(2_000):
            self.assertEqual(self.upgrade("finalize", via="n2")["clusterVersion"], 2)
            self.wait_finalized()

    def test_a_hold_survives_a_full_restart_and_a_member_that_is_down_blocks_finalization(self) -> None:
        self.start_recorded()
        self.assertTrue(self.upgrade("hold", via="n2")["held"])
        self.wait_held(True)
        for name in NAMES:
            self.nodes.configure(name, finalize_delay=SHORT_DELAY)
            self.stop(name)
        self.start(*NAMES)
        self.wait_held(True)
        self.assert_not_finalizing()

        self.stop("n3")
        self.upgrade("resume")
        self.wait_held(False)
        self.assert_blocked_by("n3")
        # n3 returns with the hold that it stored. The later resume wins.
        self.start("n3")
        self.wait_finalized()

    def test_a_reloaded_delay_finalizes_a_single_node_for_good(self) -> None:
        self.start_recorded(1)
        self.reload("n1", finalize_delay=SHORT_DELAY)
        self.wait_finalized()
        before = self.identity("n1")["id"], self.nodes.status("n1")["clusterId"]
        self.nodes.configure("n1")
        self.restart("n1")
        self.assertTrue(self.is_at(2))
        self.assertEqual((self.identity("n1")["id"], self.nodes.status("n1")["clusterId"]), before)


class LoggedIn(clients.Pymemcache):
    """Logs in as the user `shop` on each new connection."""

    library = "pymemcache with a login"

    def _call(self, function, *arguments, **named):
        if self._client.sock is None:
            super()._call(self._client.set, "login", f"shop {PASSWORD}")
        return super()._call(function, *arguments, **named)


class ReleasedProgramTest(VersionTest):
    """The released program and the present one in one cluster."""

    def setUp(self) -> None:
        self.old = subprocess.check_output([ROOT / "ops/build-release", RELEASE], text=True).strip()
        self.enterContext(mock.patch.dict(clients.LIBRARIES, {LoggedIn.library: LoggedIn}))

    def prepare(self, *old: str) -> None:
        """An encrypted cluster with users and a spare node n4. The named nodes have the released program."""
        cluster = self.cluster(4, start=False)
        users = cluster.directory / "users"
        with mock.patch.object(support, "henge", self.old):
            edit(users, "add", "shop", "--tenant", "shop")
        key = nodes.generate_key(self.old, cluster.directory / "cluster.key")
        for node in cluster.nodes:
            node.arguments = ("--users-file", str(users), "--cluster-key-file", str(key))
            node.seeds = ",".join(cluster.node(name).cluster_address for name in NAMES)
        cluster.programs.update(dict.fromkeys(old, self.old))

    def assert_both_programs_work_at_version_1(self) -> None:
        self.assertTrue(self.is_at(1), [self.nodes.status(name) for name in NAMES])
        upgraded = self.upgraded()
        for name in NAMES:
            for program in (self.old, self.nodes.henge):
                # The package runs these two commands around each restart.
                self.henge("version", "--compatible", via=name, program=program)
                self.henge("status", "--wait", "--timeout", "30s", via=name, program=program)
                status = json.loads(self.henge("status", "-o", "json", via=name, program=program))
                self.assertEqual(nodes.up(status), NAMES)
            if name not in upgraded:
                self.assertIn("upgrade", self.henge("upgrade", via=name, code=1))
                continue

            def supported(name: str = name) -> dict[str, int]:
                return {member["name"]: member["supportedVersion"] for member in self.upgrade(via=name)["members"]}

            expected = {member: 2 if member in upgraded else 1 for member in NAMES}
            self.until(f"{name} reports {expected}", lambda expected=expected: supported() == expected)

    def assert_old_program_exits(self, name: str, code: int, pattern: str) -> None:
        node = self.nodes.node(name)
        node.log.write_text("")
        self.nodes.programs[name] = self.old
        self.nodes.start(name)
        self.assertEqual(self.nodes.wait_exit(name, 30), code, self.nodes.log_tail(name))
        self.assertRegex(node.log.read_text().splitlines()[-1], pattern)

    @support.long
    def test_a_cluster_rolls_forward_back_and_forward_under_load_and_then_refuses_the_release(self) -> None:
        new = str(pathlib.Path(support.henge).resolve())
        self.prepare(*NAMES)
        self.start(*NAMES)
        ids = {name: self.identity(name)["id"] for name in NAMES}
        with self.verified_load(20_000, LoggedIn.library) as running:

            def roll(program: str, *names: str) -> None:
                for name in names:
                    self.restart(name, program)
                    running.progress(2_000)
                    self.assert_both_programs_work_at_version_1()

            roll(new, "n1", "n2", "n3")
            roll(self.old, "n2", "n1", "n3")

            for name in NAMES:
                self.nodes.configure(name, finalize_delay=SHORT_DELAY)
            roll(new, "n1", "n2")
            self.assert_blocked_by("n3")
            self.upgrade("hold")
            self.wait_held(True)
            roll(new, "n3", "n1", "n2")
            self.wait_held(True)
            self.assert_not_finalizing()

            self.stop("n3")
            self.assert_blocked_by("n3")
            self.start("n3")
            self.until("nothing blocks the upgrade", lambda: not self.upgrade()["blockers"])
            self.assertEqual(self.upgrade("finalize")["clusterVersion"], 2)
            self.wait_finalized()
            running.progress(2_000)
            self.assert_release_is_refused()
        self.assertEqual({name: self.identity(name)["id"] for name in NAMES}, ids)

    def assert_release_is_refused(self) -> None:
        for name in NAMES:
            self.henge("version", "--compatible", via=name)
            # This keeps the released package from restarting a node after a downgrade.
            self.assertIn("15", self.henge("version", "--compatible", via=name, program=self.old, code=4))
        self.nodes.configure("n4")
        self.assert_old_program_exits("n4", 1, "cluster version 2")

        self.stop("n3")
        data = self.nodes.node("n3").data
        files = {name: (data / name).read_bytes() for name in ("cluster.log", "node.json", "keyring")}
        self.nodes.configure("n3")
        self.assert_old_program_exits("n3", 2, r"node\.json")
        self.assertEqual([name for name, before in files.items() if (data / name).read_bytes() != before], [])
        self.nodes.programs["n3"] = self.nodes.henge
        self.start("n3")

    @support.long
    def test_the_release_is_refused_with_a_directory_from_before_finalization(self) -> None:
        self.prepare(*NAMES)
        self.start(*NAMES)
        data, backup = self.nodes.node("n3").data, self.nodes.directory / "backup"
        with self.verified_load(2_000, LoggedIn.library):
            self.stop("n3")
            shutil.copytree(data, backup, ignore=shutil.ignore_patterns("admin.sock"))
            self.start("n3")
            for name in NAMES:
                self.restart(name, self.nodes.henge)
            self.until("nothing blocks the upgrade", lambda: not self.upgrade()["blockers"])
            self.upgrade("finalize")
            self.wait_finalized()
            self.stop("n3")
            shutil.rmtree(data)
            backup.rename(data)
            self.assert_old_program_exits("n3", 1, "cluster version 2")
            self.nodes.programs["n3"] = self.nodes.henge
            self.start("n3")
            self.wait_finalized()

    @support.long
    def test_a_cluster_that_both_programs_bootstrap_starts_at_version_1(self) -> None:
        for old in (["n1"], ["n2"], ["n3"], ["n1", "n2"], ["n2", "n3"]):
            with self.subTest(old=old):
                self.prepare(*old)
                with self.nodes:
                    self.start(*NAMES)
                    with self.verified_load(2_000, LoggedIn.library):
                        self.assert_both_programs_work_at_version_1()
