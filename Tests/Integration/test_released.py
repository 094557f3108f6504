"""What the released programs stored still opens, and the names that they offered still exist."""

from __future__ import annotations

import json
import pathlib
import time

import support
from harness import nodes
from released import directories, interfaces
from support import ClusterTest

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Names of 11db6d2 that have no successor. docs/upgrading.md must list each.
RETIRED = {"henge_claims_failed_total", "henge_cut_overs_aborted_total", "cut_overs_aborted"}


class DataDirectoryTest(ClusterTest):
    def assert_opens(self, commit: str, count: int) -> None:
        cluster = self.cluster(count, start=False)
        recording = directories.restore(commit, cluster)
        cluster.start_all()
        cluster.wait_ready()
        cluster.wait_settled()
        for node in cluster.nodes:
            members = cluster.status(node.name)["members"]
            self.assertEqual({member["name"]: member["id"] for member in members}, recording.ids)
            self.assertEqual(directories.identity(node)["id"], recording.ids[node.name])
            self.assertEqual(json.loads(nodes.http_get(node.admin, "/v1/keyring")[1])["keys"], recording.keys)
        self.assert_all_there(cluster, *self.filled(cluster, 500))

    def test_three_nodes_of_0bf3481_keep_their_ids_and_keys(self) -> None:
        self.assert_opens("0bf3481", 3)

    def test_a_single_node_of_0bf3481_keeps_its_id_and_keys(self) -> None:
        self.assert_opens("0bf3481", 1)

    def test_three_nodes_of_11db6d2_keep_their_ids_and_keys(self) -> None:
        self.assert_opens("11db6d2", 3)

    def test_a_single_node_of_11db6d2_keeps_its_id_and_keys(self) -> None:
        self.assert_opens("11db6d2", 1)


class InterfaceTest(ClusterTest):
    maxDiff = None

    def test_every_released_name_still_exists(self) -> None:
        first = {line for line in interfaces.recorded("11db6d2") if not RETIRED.intersection(line.split())}
        missing = interfaces.recorded("0bf3481") | first
        support.reports.append(f"{len(missing):,} names")
        missing -= interfaces.of_program(support.henge) | interfaces.of_api((ROOT / "ops/api.json").read_text())
        with interfaces.running(support.henge, all_features=True) as cluster:
            # Rates and peers' statistics appear a moment after the start.
            is_over = support.deadline(10)
            while missing and not is_over():
                missing -= interfaces.of_monitoring(cluster) | interfaces.of_commands(cluster)
                time.sleep(0.2)
        self.assertEqual(sorted(missing), [])

    def test_the_manual_lists_every_retired_name(self) -> None:
        page = (ROOT / "docs/upgrading.md").read_text()
        self.assertEqual([name for name in sorted(RETIRED) if f"`{name}`" not in page], [])
