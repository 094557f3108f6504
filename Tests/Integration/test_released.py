"""What the released programs stored still opens, and the names that they offered still exist."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import tempfile
import time
import tomllib
from collections.abc import Callable, Collection, Mapping
from unittest import mock

import support
from harness import clocks, disk, nodes, ports
from harness.gateways import Gateway
from recipes import ClockCluster
from released import (
    bridge_state,
    compressed_store,
    directories,
    disk_file,
    init_directory,
    installed_cluster,
    interfaces,
    kept_deletes,
    releases,
    saved_cluster,
    saved_store,
    settings,
)
from released.saved_store import Client, Recording
from support import ClusterTest
from test_disks import SmallDisks
from test_setup import Directories, applications, members
from test_upgrade import NAMES, NEWEST, PATIENCE_SECONDS, SHORT_DELAY, RollingCluster, VersionTest
from test_users import Talk

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Names of the latest release that no longer exist. CHANGELOG.md must list each.
RETIRED: set[str] = set()
# Settings whose default has changed since the latest release, each with its present default as `config print` shows it,
# for example {"log.level": '"warn"'}. CHANGELOG.md and docs/upgrading.md must name each.
CHANGED_DEFAULTS: dict[str, str] = {"client.local-reads": '"auto"', "cluster.reads": '"auto"'}
# Those that had changed by the latest release. CHANGELOG.md must name each.
EARLIER_CHANGED_DEFAULTS = {
    "client.listen": '["127.0.0.1:11211"]',
    "cluster.cas-bits": '"auto"',
    "cluster.reads": '"nearest"',
    "store.compression": '"auto"',
}


class RecordedItems(ClusterTest):
    # Of the users who do not have the usual one.
    passwords: Mapping[str, str] = {}

    def client(self, address: tuple[str, int], user: str) -> Client:
        return self.enterContext(Client(address, user, self.passwords.get(user, directories.PASSWORD)))

    def assert_items(self, cluster: nodes.Cluster, recording: Recording, users: Collection[str] = ("", "shop")) -> int:
        """Reads and then replaces every item. Returns their number. Exactly `users` must have some."""
        node, started_at = cluster.node("n1"), recording.stopped_at + saved_store.DOWN_SECONDS
        clients = {user: self.client(node.client, user) for user in {item.user for item in recording.items}}
        present = []
        for item in recording.items:
            client, label = clients[item.user], f"{item.key} of {item.user!r}"
            if item.reply == "EN" or 0 < item.expiry < started_at:
                self.assertEqual(client.read(item.key)[0], "EN", label)
                continue
            present.append(item)
            self.assertEqual(client.read(item.key), (item.reply, item.digest), label)
            before, remaining, after = client.time(), client.number(item.key, "t"), client.time()
            # `stats` and `mg` may round the time differently.
            expected = range(item.expiry - after - 1, item.expiry - before + 2) if item.expiry else [-1]
            self.assertIn(remaining, expected, label)
        support.reports.append(f"{len(present)} items, and {len(recording.items) - len(present)} that must stay absent")
        self.assertEqual({item.user for item in present}, set(users))

        # A client that read an item before the stop can replace it, once.
        for item in present:
            key, *binary = item.key.split()
            unique = next(word[1:] for word in item.reply.split() if word.startswith("c"))
            request = " ".join(["ms", key, "3", f"C{unique}", *binary])
            self.assertEqual([clients[item.user].ask(request, b"new") for _ in range(2)], ["HD", "EX"], item.key)
        return len(present)


class RecordedCluster(VersionTest):
    """Checks for a cluster that runs on recorded data directories."""

    def assert_opened(self, recording: directories.Recording) -> None:
        for node in self.nodes.nodes:
            status = self.nodes.status(node.name)
            self.assertEqual({member["name"]: member["id"] for member in status["members"]}, recording.ids)
            self.assertEqual(directories.identity(node)["id"], recording.ids[node.name])
            self.assertEqual(directories.key_ids(node), recording.keys)
            if recording.cluster_id:
                self.assertEqual(status["clusterId"], recording.cluster_id)

    def assert_recorded_settings(self) -> None:
        for node in self.nodes.nodes:
            status = self.nodes.status(node.name)
            found = status["replicas"], status["partition"], status["fenceDelayMilliseconds"]
            self.assertEqual(found, (2, "available", 2500), node.name)
            with Client(node.client, "shop") as client:
                self.assertTrue(saved_store.has_short_cas_values(client), node.name)

    def assert_rights_hold(self) -> None:
        node, directory = self.nodes.node("n1"), self.nodes.directory
        for user in ("shop", "blog"):
            with Client(node.client, user) as client:
                client.do("ms cart 4", user.encode())
        with Client(node.client, "reports") as reader, Client(node.client) as stranger:
            self.assertEqual((reader.ask("mg cart s"), reader.ask("ms cart 1", b"x")), ("HD s4", "NS"))
            self.assertIn("CLIENT_ERROR", stranger.ask("mg cart"))

        files = ("--gateway-key-file", str(directory / "gateway.key"), "--users-file", str(directory / "users"))
        with Gateway(self.nodes, arguments=files) as gateway:
            # The gateway's key is for the tenant shop only.
            for user, reply in (("shop", "HD s4"), ("blog", "EN")):
                with Client(gateway.client, user) as client:
                    self.assertEqual(client.ask("mg cart s"), reply)

        def exit_code(role: str, *arguments: str) -> int:
            environment = {**os.environ, "HENGE_TOKEN": (directory / f"{role}.token").read_text().strip()}
            command = [self.nodes.henge, *arguments, "-n", node.admin_address]
            return subprocess.run(command, env=environment, capture_output=True, timeout=PATIENCE_SECONDS).returncode

        commands = (["tasks"], ["reload"], ["get", "cart", "--tenant", "shop"])
        codes = {role: [exit_code(role, *command) for command in commands] for role in directories.ROLES}
        self.assertEqual(codes, {"read": [0, 4, 4], "operate": [0, 0, 4], "admin": [0, 0, 0]})


class DataDirectoryTest(RecordedCluster):
    def assert_opens(self, release: str, count: int) -> None:
        recording = directories.restore(release, self.cluster(count, start=False))
        self.start(*NAMES[:count])
        self.assert_opened(recording)
        self.assert_all_there(self.nodes, *self.filled(self.nodes, 500))

    @releases.each(releases.ALL, long=releases.OLDER)
    def test_three_nodes_of_a_release_keep_their_ids_and_keys(self, release: str) -> None:
        self.assert_opens(release, 3)

    @releases.each(releases.since("0.2")[:-1], long=releases.OLDER)
    def test_two_of_three_nodes_of_a_release_raise_the_version_and_the_third_follows(self, release: str) -> None:
        recording = directories.restore(release, self.cluster(start=False))
        for name in NAMES[:2]:
            self.nodes.start(name)
        self.until("the raise", lambda: self.is_at(releases.OLDEST_SERVED))
        self.start("n3")
        self.wait_at(releases.OLDEST_SERVED)
        self.assert_opened(recording)

    @releases.each(["0.6"])
    def test_the_raise_of_a_release_gives_new_items_short_cas_values(self, release: str) -> None:
        directories.restore(release, self.cluster(start=False))
        # While the nodes' own settings differ, only the entry of the raise can change the cluster's.
        self.nodes.configure("n2", fence_delay="1s")
        self.start(*NAMES)
        with Client(self.nodes.node("n1").client) as client:
            self.assertTrue(saved_store.has_short_cas_values(client))

    @releases.each(releases.ALL)
    def test_a_single_node_of_a_release_keeps_its_id_and_keys(self, release: str) -> None:
        self.assert_opens(release, 1)

    def start_configured(self, release: str) -> directories.Recording:
        """The nodes' own settings all differ from the recorded ones, so only the cluster log can supply those."""
        recording = directories.restore(release, self.cluster(start=False), directories.CONFIGURED)
        directories.use_access_files(self.nodes)
        # They also differ from each other, or the cluster would adopt them.
        self.nodes.configure("n2", fence_delay="1s")
        self.start(*NAMES)
        return recording

    @releases.each(releases.since("0.3"), long=releases.OLDER)
    def test_the_cluster_settings_of_a_release_hold_before_and_after_finalization(self, release: str) -> None:
        recording = self.start_configured(release)
        self.wait_at(releases.OLDEST_SERVED)
        self.assert_opened(recording)
        self.assert_recorded_settings()
        self.finalize()
        self.assert_recorded_settings()
        for name in NAMES:
            self.stop(name)
        self.start(*NAMES)
        self.wait_at(NEWEST)
        self.assert_opened(recording)
        self.assert_recorded_settings()

    @releases.each(releases.since("0.3"), long=releases.OLDER)
    def test_the_users_tokens_and_gateway_keys_of_a_release_keep_their_rights(self, release: str) -> None:
        self.start_configured(release)
        self.assert_rights_hold()


class RollingClockCluster(ClockCluster, RollingCluster):
    pass


class SavedClusterTest(RecordedCluster, RecordedItems):
    def make(self, count: int, **options) -> RollingCluster:
        self.nodes = RollingClockCluster(support.henge, count, **options)
        return self.nodes

    def start_saved(self, release: str, name: str, snapshot_release: str) -> None:
        """The snapshots must have the cluster version of `snapshot_release`."""
        cluster = self.cluster(start=False, memory=saved_store.MEMORY)
        self.recording, self.items = saved_cluster.restore(release, cluster, name)
        for number, node in enumerate(cluster.nodes, 1):
            self.assertEqual(saved_cluster.snapshot_version(node), releases.CLUSTER_VERSIONS[snapshot_release])
            cluster.clocks[node.name].offset = self.items.stopped_at + saved_store.DOWN_SECONDS - time.time()
            # The nodes' own settings differ from each other, so only the cluster log can supply those in use.
            delay = {"finalize_delay": SHORT_DELAY} if name == saved_cluster.HELD else {}
            cluster.configure(node.name, fence_delay=f"{number}s", **delay)
        self.start(*NAMES)
        for node in cluster.nodes:
            self.assertIn("loaded the saved store", node.log.read_text())

    def assert_settings_of(self, version: int) -> None:
        self.assert_opened(self.recording)
        self.assert_recorded_settings()
        expected = saved_cluster.CACHE_ASIDE | ({"noWaitPrefixes": ["page:part:"]} if version >= 5 else {})
        for node in self.nodes.nodes:
            found = self.nodes.status(node.name)["cacheAside"]
            self.assertEqual({key: found[key] for key in expected}, expected, node.name)
            self.assertEqual(saved_cluster.RESERVED in self.nodes.metrics(node.name), version >= 5, node.name)
            if version >= 5:
                # Only the node's log shows these two.
                *_, adopted = (line for line in node.log.read_text().splitlines() if " after-outage=" in line)
                self.assertLessEqual({"after-outage=keep", "sessions.prefixes=login:"}, set(adopted.split()))

    def assert_whole_through_finalization(self, version: int) -> None:
        """`version` is that of the recording."""
        self.wait_at(releases.OLDEST_SERVED)
        self.assert_settings_of(version)
        self.assert_rights_hold()
        self.finalize()
        self.assert_settings_of(version)
        self.assert_items(self.nodes, self.items, ("shop", "blog"))

    @releases.each(releases.since("0.6"), long=releases.OLDER)
    def test_a_held_cluster_of_a_release_stays_held_and_opens_whole(self, release: str) -> None:
        previous = releases.before(release)
        self.start_saved(release, saved_cluster.HELD, previous)
        self.wait_at(releases.OLDEST_SERVED)
        self.wait_held(True)
        self.assert_not_finalizing(releases.OLDEST_SERVED)
        self.assert_whole_through_finalization(releases.CLUSTER_VERSIONS[previous])

    @releases.each(releases.since("0.6"), long=releases.OLDER)
    def test_a_cluster_of_a_release_that_was_finalized_after_its_snapshot_opens_whole(self, release: str) -> None:
        self.start_saved(release, saved_cluster.FINALIZED, releases.before(release))
        self.assert_whole_through_finalization(releases.CLUSTER_VERSIONS[release])

    @releases.each(releases.since("0.6"), long=releases.OLDER)
    def test_a_cluster_of_a_release_with_every_setting_in_its_snapshot_opens_whole(self, release: str) -> None:
        self.start_saved(release, saved_cluster.COMPACTED, release)
        self.assert_whole_through_finalization(releases.CLUSTER_VERSIONS[release])


def is_within(recorded: object, found: object) -> bool:
    """Whether a JSON value has all that a recorded one has. Fields and elements may have been added."""
    if isinstance(recorded, dict):
        return isinstance(found, dict) and all(is_within(value, found.get(key)) for key, value in recorded.items())
    if isinstance(recorded, list):
        return isinstance(found, list) and all(any(is_within(each, other) for other in found) for each in recorded)
    return recorded == found


class StoppedCluster(RecordedItems):
    """Three nodes whose clocks can show the time of a recording."""

    def setUp(self) -> None:
        self.nodes = self.enterContext(ClockCluster(support.henge, 3, memory=saved_store.MEMORY))
        # For gateways.
        self.launcher = self.nodes.clocks["n1"].launcher()

    def set_clocks(self, stopped_at: float) -> None:
        for clock in self.nodes.clocks.values():
            clock.offset = stopped_at + saved_store.DOWN_SECONDS - time.time()

    def until(self, what: str, check: Callable[[], object]) -> None:
        nodes.poll(what, time.monotonic() + PATIENCE_SECONDS, check)


def without_refused_arguments(change: dict) -> dict:
    """Release 0.7 saved refused requests with their arguments, which may be secrets. Only the route stays."""
    if change["result"] == "done":
        return change
    return change | {"what": change["what"].split()[0], "result": "failed"}


class InstalledClusterTest(StoppedCluster):
    def assert_reports(self, recorded: Mapping[str, dict]) -> None:
        for path, report in recorded.items():
            found = installed_cluster.report(self.nodes.node("n1"), path)
            for name, entries in report.items():
                if isinstance(entries, list):
                    entries = list(map(without_refused_arguments, entries)) if name == "changes" else entries
                    self.assertEqual([each for each in entries if not is_within([each], found[name])], [], path)

    def assert_logins(self, node: nodes.Node) -> None:
        for user, password in self.passwords.items():
            with contextlib.closing(Talk(node.client)) as talk:
                self.assertEqual(talk.log_in(user, password) == "STORED", user != installed_cluster.REMOVED, user)
        reader = self.client(node.client, installed_cluster.READER)
        self.assertEqual((reader.ask("mg login:counter s"), reader.ask("ms other 1", b"x")), ("HD s2", "NS"))

    def assert_tokens(self, node: nodes.Node) -> None:
        roles = installed_cluster.TOKENS | {f"{installed_cluster.SOURCE}/admin": "admin", installed_cluster.REVOKED: ""}
        # A request for each role, from `read` to `admin`.
        requests = (("/v1/tasks", None), ("/v1/upgrade/resume", {}), ("/v1/tenants/keys", {"tenant": "shop"}))
        statuses = {"": [401] * 3, "read": [200, 403, 403], "operate": [200, 200, 403], "admin": [200] * 3}
        for name, role in roles.items():
            token = f"{name}.token"
            found = [installed_cluster.ask(self.nodes, node.name, path, token, body) for path, body in requests]
            self.assertEqual(found, statuses[role], f"{name} at {node.name}")

    def assert_gateway_finds_its_nodes(self, application: str) -> None:
        """Its only seed is gone, so it needs the nodes that it has saved."""
        seed = ports.text_of((nodes.HOST, *ports.free(1)))
        gateway = installed_cluster.gateway(self.nodes, application, seed, self.launcher)
        file = gateway.data / "nodes.json"
        file.write_text(json.dumps(json.loads(file.read_text()) | {"seeds": [seed]}))
        with gateway:
            self.assertEqual(self.client(gateway.client, application).ask("mg login:counter s"), "HD s2")

    @releases.each(releases.since("0.7"))
    def test_an_installed_cluster_of_a_release_keeps_its_applications_access_events_and_history(
        self, release: str
    ) -> None:
        recording, items = installed_cluster.restore(release, self.nodes)
        self.passwords = recording.passwords
        self.set_clocks(items.stopped_at)
        installed_cluster.start(self.nodes)
        self.assert_reports(recording.reports)
        for node in self.nodes.nodes:
            self.assert_logins(node)
            self.assert_tokens(node)
        applications = installed_cluster.FIRST, installed_cluster.ADDED
        for application in applications:
            self.assert_gateway_finds_its_nodes(application)
        self.assert_items(self.nodes, items, applications)


class KeptDeletesTest(StoppedCluster):
    @releases.each(releases.since("0.7"))
    def test_a_node_and_a_gateway_carry_out_the_kept_deletes_of_a_release(self, release: str) -> None:
        recording = kept_deletes.restore(release, self.nodes)
        self.set_clocks(recording.stopped_at)
        gateway = kept_deletes.gateway(self.nodes, self.launcher)
        keepers = {"n1": lambda: self.nodes.metrics("n1"), "gateway": gateway.metrics}
        self.nodes.start("n1")
        gateway.start()
        self.addCleanup(gateway.close)
        # Without a quorum, none is carried out yet.
        for name, metrics in keepers.items():
            count = recording.counts[name]
            self.until(f"{count} deletes at {name}", lambda read=metrics, n=count: read()[kept_deletes.KEPT] == n)

        for name in NAMES[1:]:
            self.nodes.start(name)
        self.nodes.wait_ready(timeout=PATIENCE_SECONDS)
        self.until("the removal of the files", lambda: not kept_deletes.files(self.nodes))
        self.assertEqual([metrics()["henge_dropped_deletes_total"] for metrics in keepers.values()], [0, 0])
        clients = {user: self.client(self.nodes.node("n2").client, user) for user in ("", "shop")}
        for keys, reply in ((recording.deleted, "EN"), (recording.spared, "HD s3")):
            self.assertEqual([(user, key) for user, key in keys if clients[user].ask(f"mg {key} s") != reply], [])


class RecordedStoreTest(RecordedItems):
    def make(self, count: int, **options) -> nodes.Cluster:
        return ClockCluster(support.henge, count, **options)

    @releases.each(releases.since("0.3"))
    def test_the_saved_store_of_a_release_loads_with_every_item(self, release: str) -> None:
        self.assert_items(*self.start_recorded(release, saved_store.restore))

    @releases.each(releases.since("0.5"))
    def test_the_compressed_store_of_a_release_loads_with_every_item(self, release: str) -> None:
        cluster, recording = self.start_recorded(release, compressed_store.restore)
        support.await_metric(
            lambda: cluster.metrics("n1")[compressed_store.ITEMS], lambda count: count > compressed_store.RECORD_COUNT
        )
        self.assertGreater(cluster.metrics("n1")[compressed_store.DICTIONARIES], 0)
        self.assert_items(cluster, recording)

    @releases.each(releases.since("0.4"))
    def test_the_disk_tier_of_a_release_opens_with_every_item(self, release: str) -> None:
        cluster, recording = self.start_recorded(release, disk_file.restore)
        count = self.assert_items(cluster, recording)
        support.await_metric(lambda: disk.cluster_total(cluster, disk.HITS), lambda hits: hits >= count)
        self.assertEqual(disk.cluster_total(cluster, disk.UNREADABLE), 0)

    def start_recorded(self, release: str, restore: Callable[..., Recording]) -> tuple[nodes.Cluster, Recording]:
        cluster = self.cluster(1, start=False, memory=saved_store.MEMORY)
        node, recording = cluster.node("n1"), restore(release, cluster)
        cluster.clocks["n1"].offset = recording.stopped_at + saved_store.DOWN_SECONDS - time.time()
        cluster.start_all()
        cluster.wait_ready(timeout=PATIENCE_SECONDS)
        cluster.wait_settled(timeout=PATIENCE_SECONDS)
        self.assertIn("loaded the saved store", node.log.read_text())
        return cluster, recording


class FullVolume(SmallDisks):
    """A node with a clock, whose files move to one volume that has only 128 KiB left when it starts."""

    def __init__(self, henge: str, count: int, **options) -> None:
        super().__init__(henge, count, mount="-t tmpfs -o size=128m", place=lambda node: node.data.parent, **options)
        self.clocks = {"n1": clocks.Clock(clocks.build(self.directory), self.directory / "n1.clock")}

    def launcher(self, node: nodes.Node) -> list[str]:
        return super().launcher(node) + self.clocks["n1"].launcher()

    def start_all(self) -> None:
        volume = self.inside("n1")
        shutil.copytree(self.node("n1").data.parent, volume, dirs_exist_ok=True)
        with open(volume / "filler", "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(volume).free - (128 << 10))
        super().start_all()


@support.long
class RecordedStoreOnFullVolumeTest(RecordedStoreTest):
    def make(self, count: int, **options) -> nodes.Cluster:
        return FullVolume(support.henge, count, **options)


class BridgeStateTest(ClusterTest):
    @releases.each(releases.since("0.5"))
    def test_a_bridge_continues_the_migration_of_a_release(self, release: str) -> None:
        with bridge_state.running(support.henge) as bridge:
            bridge_state.restore(release, bridge)
            self.assertEqual(bridge.status()["phase"], bridge_state.PHASE)


class InitDirectoryTest(Directories):
    """Every `henge` process runs at the time of the recording, when its certificates are valid."""

    def restore(self, release: str, name: str = init_directory.NAME) -> None:
        recording = init_directory.restore(release, self.top, name)
        self.nodes = self.enterContext(ClockCluster(support.henge, 1, memory="32M"))
        self.nodes.clocks["n1"].offset = recording.made_at + saved_store.DOWN_SECONDS - time.time()
        self.launcher = self.nodes.clocks["n1"].launcher()

    def secret(self, name: str) -> str:
        return (self.source / name).read_text().strip()

    def log_in(self, address: tuple[str, int], application: str, authority: str) -> Talk:
        talk = nodes.poll("the TLS port", time.monotonic() + PATIENCE_SECONDS, lambda: Talk(address))
        self.addCleanup(talk.close)
        context = ssl.create_default_context(cadata=authority)
        context.verify_flags |= init_directory.IGNORE_DATES
        talk.socket = context.wrap_socket(talk.socket, server_hostname=init_directory.HOST)
        self.assertEqual(talk.log_in(application, self.secret(f"apps/{application}/password")), "STORED")
        return talk

    def start_node(self) -> tuple[str, int]:
        """Runs the node that is installed in `self.host`, on other ports. Returns its TLS address."""
        node, secured = self.nodes.node("n1"), (nodes.HOST, ports.free(1)[0])
        node.arguments = ("--config", str(self.host / "henge.toml"), "--listen-tls", ports.text_of(secured))
        self.nodes.start("n1")
        return secured

    def assert_serves(self, names: Collection[str], authority: str) -> None:
        """Runs the node and the gateways that are installed in `self.host`."""
        node, secured = self.nodes.node("n1"), self.start_node()
        for name in names:
            direct, (own,) = self.log_in(secured, name, authority), ports.free(1)
            arguments = ("--config", str(self.host / f"gateway-{name}.toml"), "--listen", f"{name}={own}")
            with (
                Gateway(self.nodes, name, arguments=arguments, launcher=self.launcher),
                contextlib.closing(Talk((nodes.HOST, own))) as talk,
            ):
                self.assertEqual((talk.get("owner"), talk.set("owner", name)), (None, "STORED"))
            self.assertEqual(direct.get("owner"), name)
        status = ("status", "-o", "json", "-n", f"https://{node.admin_address}", "--ca", self.source / "ca.pem")
        with mock.patch.dict(os.environ, HENGE_TOKEN=self.secret("admin.token")):
            cluster = json.loads(self.henge(*status))["cluster"]
        self.assertEqual(cluster, json.loads(self.secret("cluster.json"))["name"])

    @releases.each(releases.since("0.6"), long=releases.OLDER)
    def test_the_bundles_of_a_release_install_and_serve(self, release: str) -> None:
        self.restore(release)
        for name in ("node", *init_directory.APPLICATIONS):
            self.install(f"{name}.bundle")
        self.assert_serves(init_directory.APPLICATIONS, self.secret("ca.pem"))

    @releases.each(releases.since("0.6"), long=releases.OLDER)
    def test_init_and_setup_continue_in_the_directories_of_a_release(self, release: str) -> None:
        self.restore(release)
        self.host, authority = self.top / init_directory.INSTALLED, self.secret("ca.pem")
        secrets = ["cluster.key", "ca.key", "admin.token", "tokens"]
        secrets += [f"apps/{app}/{file}" for app in init_directory.APPLICATIONS for file in ("password", "gateway.key")]
        before, certificate = list(map(self.secret, secrets)), self.secret("node.pem")

        printed = applications(self.henge("init", "--renew"))
        self.assertEqual(list(map(self.secret, secrets)), before)
        self.assertNotEqual(members(self.source / "node.bundle")["node.pem"].decode().strip(), certificate)
        gateways = {"shop": "127.0.0.1:11221", "blog": "127.0.0.1:11223"}
        self.assertEqual({name: each["gateway"] for name, each in printed.items()}, gateways)
        # Without the release's record of what it wrote, `setup` would refuse to replace the files.
        for name in ("node", *printed):
            self.install(f"{name}.bundle")
        self.assert_serves(printed, authority)

    @releases.each(releases.since("0.7"))
    def test_the_bundles_of_a_group_of_a_release_install_and_serve_and_init_continues(self, release: str) -> None:
        self.restore(release, init_directory.OF_GROUP)
        self.install("node.bundle")
        settings = tomllib.loads((self.host / "henge.toml").read_text())
        self.assertNotIn("name", settings)
        self.assertEqual(settings["cluster"]["seeds"], [f"{init_directory.GROUP}:11212"])
        printed = applications(self.henge("init", "--renew"))
        self.assertEqual(printed["shop"]["servers"], f"{init_directory.GROUP}:11214")
        self.host = self.top / init_directory.INSTALLED
        for name in ("node", "shop", "blog"):
            self.install(f"{name}.bundle")
        self.assert_serves(("shop", "blog"), self.secret("ca.pem"))

    def test_a_stopped_cluster_of_0_6_takes_the_applications_of_its_files_over(self) -> None:
        self.restore("0.6")
        self.install("node.bundle")
        directories.restore("0.6", self.nodes)
        self.log_in(self.start_node(), "blog", self.secret("ca.pem"))
        at_node = ("-n", self.nodes.socket("n1"))
        self.henge("upgrade", "finalize", *at_node)
        deadline = time.monotonic() + PATIENCE_SECONDS
        nodes.poll("the list", deadline, lambda: "blog" in self.henge("app", "list", *at_node))
        self.henge("app", "remove", "blog", "--yes", *at_node)
        (shop,) = json.loads(self.henge("app", "list", "-o", "json", *at_node))["applications"]
        self.assertEqual((shop["name"], shop["sessionShare"]), ("shop", 0.333))
        with contextlib.closing(Talk(self.nodes.node("n1").client)) as talk:
            self.assertNotEqual(talk.log_in("blog", self.secret("apps/blog/password")), "STORED")
        self.henge("app", "export", *at_node)
        self.assertEqual(list(applications(self.henge("init"))), ["shop"])
        self.assertFalse((self.source / "users").exists())

    def test_an_application_of_0_6_gets_a_new_gateway_key_and_keeps_its_port(self) -> None:
        self.restore("0.6")
        for name in ("node", "shop"):
            self.install(f"{name}.bundle")
        directories.restore("0.6", self.nodes)
        self.log_in(self.start_node(), "shop", self.secret("ca.pem"))
        at_node, installed = ("-n", self.nodes.socket("n1")), self.host / "gateway-shop.toml"
        self.henge("upgrade", "finalize", *at_node)
        deadline, before = time.monotonic() + PATIENCE_SECONDS, installed.read_text()
        nodes.poll("the list", deadline, lambda: "shop" in self.henge("app", "list", *at_node))
        self.henge("app", "rotate", "shop", "--gateway-key", "--bundle", self.source / "rotated.bundle", *at_node)
        self.install("rotated.bundle")
        self.assertEqual(installed.read_text(), before)
        self.henge("app", "rotate", "shop", "--finish", *at_node)
        (port,) = ports.free(1)
        arguments = ("--config", str(installed), "--listen", f"shop={port}")
        with (
            Gateway(self.nodes, arguments=arguments, launcher=self.launcher),
            contextlib.closing(Talk((nodes.HOST, port))) as talk,
        ):
            self.assertEqual(talk.set("key", "value"), "STORED")

    def test_the_steps_of_the_manual_close_the_open_port_of_a_gateway_of_0_6(self) -> None:
        self.restore("0.6")
        for name in ("node", "shop"):
            self.install(f"{name}.bundle")
        self.start_node()
        installed, (port,) = self.host / "gateway-shop.toml", ports.free(1)
        arguments = ("--config", str(installed))
        with Gateway(self.nodes, arguments=(*arguments, "--listen", f"shop={port}"), launcher=self.launcher) as gateway:
            self.assertIn(f"client port {port} without a login", self.henge("doctor", "-n", f"unix:{gateway.socket}"))

        settings, lines = self.source / "apps/shop/gateway.toml", 'listen = ["127.0.0.1:11221"]\nusers-file = "users"'
        settings.write_text(settings.read_text().replace('listen = ["shop=11221"]', lines))
        self.henge("init")
        self.install("shop.bundle")
        listeners = ["127.0.0.1:11221", f"shop={self.host}/shop.client.sock"]
        self.assertEqual(tomllib.loads(installed.read_text())["client"]["listen"], listeners)
        with (
            Gateway(self.nodes, arguments=arguments, launcher=self.launcher) as gateway,
            contextlib.closing(Talk(gateway.client)) as talk,
        ):
            self.assertNotIn("warning", self.henge("doctor", "-n", f"unix:{gateway.socket}"))
            self.assertIn("CLIENT_ERROR", talk.ask("get key"))
            self.assertEqual(talk.log_in("shop", self.secret("apps/shop/password")), "STORED")
            self.assertEqual(talk.set("key", "value"), "STORED")


class SettingsTest(ClusterTest):
    """Each released setting keeps its default, and takes the same value from its flag, variable and key."""

    maxDiff = None
    release = releases.LATEST
    # The defaults that had changed by the latest release.
    changed_earlier: Mapping[str, str] = {}

    def setUp(self) -> None:
        self.released = settings.recorded(self.release)
        self.defaults = {each.key: each.default for each in self.released if each.default}

    def test_defaults(self) -> None:
        found = settings.printed(support.henge)
        defaults = {**self.defaults, **self.changed_earlier, **CHANGED_DEFAULTS}
        expected = {key: (value, "default") for key, value in defaults.items()}
        self.assertEqual({key: found.get(key) for key in expected}, expected)
        for page, keys in (
            ("CHANGELOG.md", [*CHANGED_DEFAULTS, *self.changed_earlier]),
            ("docs/upgrading.md", CHANGED_DEFAULTS),
        ):
            text = (ROOT / page).read_text()
            self.assertEqual([key for key in keys if f"`{key}`" not in text], [], page)

    def test_a_released_default_can_be_set_explicitly(self) -> None:
        self.assert_read_from_file(self.defaults)

    def test_flags(self) -> None:
        names, arguments, expected = interfaces.recorded(self.release), [], {}
        for each in self.released:
            if f"flag henge serve {each.flag}" in names:
                arguments.append(each.flag)
            elif f"flag henge serve {each.flag} VALUE" in names:
                # A list takes the flag once for each element.
                arguments += [word for part in each.given.split(",") for word in (each.flag, part)]
            else:
                self.assertIn(f"flag henge gateway {each.flag} VALUE", names)
                continue
            expected[each.key] = (each.printed, each.flag)
        found = settings.printed(support.henge, arguments)
        self.assertEqual({key: found.get(key) for key in expected}, expected)

    def test_variables(self) -> None:
        found = settings.printed(support.henge, **{each.variable: each.given for each in self.released})
        expected = {each.key: (each.printed, each.variable) for each in self.released}
        self.assertEqual({key: found.get(key) for key in expected}, expected)

    def test_file(self) -> None:
        self.assert_read_from_file({each.key: each.printed for each in self.released})

    def assert_read_from_file(self, expected: dict[str, str]) -> None:
        with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
            file.writelines(f"{key} = {value}\n" for key, value in expected.items())
            file.flush()
            found = settings.printed(support.henge, ["--config", file.name])
        self.assertEqual({key: found[key][0] for key in expected}, expected)


class SettingsOfRelease06Test(SettingsTest):
    release, changed_earlier = "0.6", EARLIER_CHANGED_DEFAULTS


class SettingsOfRelease05Test(SettingsTest):
    release, changed_earlier = "0.5", EARLIER_CHANGED_DEFAULTS


class SettingsOfRelease04Test(SettingsTest):
    release, changed_earlier = "0.4", EARLIER_CHANGED_DEFAULTS


class InterfaceTest(ClusterTest):
    maxDiff = None

    def test_every_name_of_the_latest_release_still_exists(self) -> None:
        names = interfaces.recorded(releases.LATEST)
        missing = {line for line in names if not RETIRED.intersection(line.split())}
        support.reports.append(f"{len(missing):,} names")
        missing -= interfaces.of_program(support.henge) | interfaces.of_source(lambda path: (ROOT / path).read_text())
        with interfaces.running(support.henge) as (cluster, gateway):
            # Rates and peers' statistics appear a moment after the start.
            is_over = support.deadline(60)
            while missing and not is_over():
                missing -= interfaces.of_running(cluster, gateway) | interfaces.of_features(support.henge)
        self.assertEqual(sorted(missing), [])

    def test_the_changelog_lists_every_retired_name(self) -> None:
        page = (ROOT / "CHANGELOG.md").read_text()
        self.assertEqual([name for name in sorted(RETIRED) if f"`{name}`" not in page], [])
