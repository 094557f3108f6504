"""What the released programs stored still opens, and the names that they offered still exist."""

from __future__ import annotations

import os
import pathlib
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable

import support
from harness import clocks, disk, nodes
from harness.gateways import Gateway
from recipes import ClockCluster
from released import bridge_state, compressed_store, directories, disk_file, interfaces, saved_store, settings
from released.saved_store import Client, Recording
from support import ClusterTest
from test_disks import SmallDisks
from test_upgrade import NAMES, NEWEST, PATIENCE_SECONDS, RECORDED_VERSIONS, VersionTest

ROOT = pathlib.Path(__file__).resolve().parents[2]
RELEASES = ("0.1", "0.2", "0.3", "0.4", "0.5")
# Names of 0.1 that have no successor. CHANGELOG.md must list each.
RETIRED = {"henge_claims_failed_total", "henge_cut_overs_aborted_total", "cut_overs_aborted"}
# Settings whose default has changed since a release, each with its present default as `config print` shows it, for
# example {"log.level": '"warn"'}. CHANGELOG.md and docs/upgrading.md must name each.
CHANGED_DEFAULTS: dict[str, str] = {"cluster.reads": '"nearest"', "store.compression": '"auto"'}


class DataDirectoryTest(VersionTest):
    def assert_opened(self, recording: directories.Recording) -> None:
        for node in self.nodes.nodes:
            status = self.nodes.status(node.name)
            self.assertEqual({member["name"]: member["id"] for member in status["members"]}, recording.ids)
            self.assertEqual(directories.identity(node)["id"], recording.ids[node.name])
            self.assertEqual(directories.key_ids(node), recording.keys)
            if recording.cluster_id:
                self.assertEqual(status["clusterId"], recording.cluster_id)

    def assert_opens(self, release: str, count: int) -> None:
        recording = directories.restore(release, self.cluster(count, start=False))
        self.start(*NAMES[:count])
        self.assert_opened(recording)
        self.assert_all_there(self.nodes, *self.filled(self.nodes, 500))

    def test_three_nodes_of_0_5_keep_their_ids_and_keys(self) -> None:
        self.assert_opens("0.5", 3)

    def test_three_nodes_of_0_4_keep_their_ids_and_keys(self) -> None:
        self.assert_opens("0.4", 3)

    def test_a_single_node_of_0_5_keeps_its_id_and_keys(self) -> None:
        self.assert_opens("0.5", 1)

    def test_a_single_node_of_0_4_keeps_its_id_and_keys(self) -> None:
        self.assert_opens("0.4", 1)

    def test_three_nodes_of_0_3_keep_their_ids_and_keys(self) -> None:
        self.assert_opens("0.3", 3)

    def test_a_single_node_of_0_3_keeps_its_id_and_keys(self) -> None:
        self.assert_opens("0.3", 1)

    def test_three_nodes_of_0_2_keep_their_ids_and_keys(self) -> None:
        self.assert_opens("0.2", 3)

    def test_a_single_node_of_0_2_keeps_its_id_and_keys(self) -> None:
        self.assert_opens("0.2", 1)

    def test_three_nodes_of_0_1_keep_their_ids_and_keys(self) -> None:
        self.assert_opens("0.1", 3)

    def test_a_single_node_of_0_1_keeps_its_id_and_keys(self) -> None:
        self.assert_opens("0.1", 1)

    def start_configured(self, release: str) -> directories.Recording:
        """The nodes' own settings all differ from the recorded ones, so only the cluster log can supply those."""
        recording = directories.restore(release, self.cluster(start=False), directories.CONFIGURED)
        directories.use_access_files(self.nodes)
        # They also differ from each other, or the cluster would adopt them.
        self.nodes.configure("n2", fence_delay="1s")
        self.start(*NAMES)
        return recording

    def assert_recorded_settings(self) -> None:
        for node in self.nodes.nodes:
            status = self.nodes.status(node.name)
            found = status["replicas"], status["partition"], status["fenceDelayMilliseconds"]
            self.assertEqual(found, (2, "available", 2500), node.name)
            with Client(node.client, "shop") as client:
                self.assertTrue(saved_store.has_short_cas_values(client), node.name)

    def test_the_cluster_settings_of_0_5_hold_before_and_after_finalization(self) -> None:
        self.assert_settings_hold("0.5")

    def test_the_cluster_settings_of_0_4_hold_before_and_after_finalization(self) -> None:
        self.assert_settings_hold("0.4")

    def test_the_cluster_settings_of_0_3_hold_before_and_after_finalization(self) -> None:
        self.assert_settings_hold("0.3")

    def assert_settings_hold(self, release: str) -> None:
        recording = self.start_configured(release)
        self.wait_at(RECORDED_VERSIONS[release])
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

    def test_the_users_tokens_and_gateway_keys_of_0_5_keep_their_rights(self) -> None:
        self.assert_rights_hold("0.5")

    def test_the_users_tokens_and_gateway_keys_of_0_4_keep_their_rights(self) -> None:
        self.assert_rights_hold("0.4")

    def test_the_users_tokens_and_gateway_keys_of_0_3_keep_their_rights(self) -> None:
        self.assert_rights_hold("0.3")

    def assert_rights_hold(self, release: str) -> None:
        self.start_configured(release)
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


class RecordedStoreTest(ClusterTest):
    def make(self, count: int, **options) -> nodes.Cluster:
        return ClockCluster(support.henge, count, **options)

    def test_the_saved_store_of_0_5_loads_with_every_item(self) -> None:
        self.assert_items(*self.start_recorded("0.5", saved_store.restore))

    def test_the_saved_store_of_0_4_loads_with_every_item(self) -> None:
        self.assert_items(*self.start_recorded("0.4", saved_store.restore))

    def test_the_saved_store_of_0_3_loads_with_every_item(self) -> None:
        self.assert_items(*self.start_recorded("0.3", saved_store.restore))

    def test_the_compressed_store_of_0_5_loads_with_every_item(self) -> None:
        cluster, recording = self.start_recorded("0.5", compressed_store.restore)
        support.await_metric(
            lambda: cluster.metrics("n1")[compressed_store.ITEMS], lambda count: count > compressed_store.RECORD_COUNT
        )
        self.assertGreater(cluster.metrics("n1")[compressed_store.DICTIONARIES], 0)
        self.assert_items(cluster, recording)

    def test_the_disk_tier_of_0_5_opens_with_every_item(self) -> None:
        self.assert_disk_opens("0.5")

    def test_the_disk_tier_of_0_4_opens_with_every_item(self) -> None:
        self.assert_disk_opens("0.4")

    def assert_disk_opens(self, release: str) -> None:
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

    def assert_items(self, cluster: nodes.Cluster, recording: Recording) -> int:
        """Reads and then replaces every item. Returns their number."""
        node, started_at = cluster.node("n1"), recording.stopped_at + saved_store.DOWN_SECONDS
        clients = {user: self.enterContext(Client(node.client, user)) for user in saved_store.USERS}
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
        self.assertEqual({item.user for item in present}, {"", "shop"})

        # A client that read an item before the stop can replace it, once.
        for item in present:
            key, *binary = item.key.split()
            unique = next(word[1:] for word in item.reply.split() if word.startswith("c"))
            request = " ".join(["ms", key, "3", f"C{unique}", *binary])
            self.assertEqual([clients[item.user].ask(request, b"new") for _ in range(2)], ["HD", "EX"], item.key)
        return len(present)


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


class RecordedStoreOnFullVolumeTest(RecordedStoreTest):
    def make(self, count: int, **options) -> nodes.Cluster:
        return FullVolume(support.henge, count, **options)


class BridgeStateTest(ClusterTest):
    def test_a_bridge_continues_the_migration_of_0_5(self) -> None:
        with bridge_state.running(support.henge) as bridge:
            bridge_state.restore("0.5", bridge)
            self.assertEqual(bridge.status()["phase"], bridge_state.PHASE)


class SettingsTest(ClusterTest):
    """Each released setting keeps its default, and takes the same value from its flag, variable and key."""

    maxDiff = None
    release = "0.5"

    def setUp(self) -> None:
        self.released = settings.recorded(self.release)
        self.defaults = {each.key: each.default for each in self.released if each.default}

    def test_defaults(self) -> None:
        found = settings.printed(support.henge)
        expected = {key: (value, "default") for key, value in (self.defaults | CHANGED_DEFAULTS).items()}
        self.assertEqual({key: found.get(key) for key in expected}, expected)
        for page in ("CHANGELOG.md", "docs/upgrading.md"):
            text = (ROOT / page).read_text()
            self.assertEqual([key for key in CHANGED_DEFAULTS if f"`{key}`" not in text], [], page)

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


class OlderSettingsTest(SettingsTest):
    release = "0.4"


class InterfaceTest(ClusterTest):
    maxDiff = None

    def test_every_released_name_still_exists(self) -> None:
        first = {line for line in interfaces.recorded(RELEASES[0]) if not RETIRED.intersection(line.split())}
        missing = first.union(*map(interfaces.recorded, RELEASES[1:]))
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
