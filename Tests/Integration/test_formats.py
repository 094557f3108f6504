"""What a node does with the files of its data directory: newer formats, read errors, damage and earlier releases."""

from __future__ import annotations

import json
import os
import pathlib
import shutil
import struct
import time

import support
from harness import nodes
from harness.nodes import Cluster, Node
from support import ClusterTest
from test_upgrade import NEWEST

WAIT_SECONDS = 30.0
HEADER = b"henge-log 1\n"
OLD_KEYS = ("id", "generation", "sawThree", "peers")
WORD = (1 << 64) - 1
SECRETS = (0xA0761D6478BD642F, 0xE7037ED1A0B428DB, 0x8EBC6AF09C88C6E3)


def checksum(body: bytes, offset: int) -> int:
    """The checksum of a log record at that offset (`KeyHash`), for a body of at least 8 bytes."""

    def fold(left: int, right: int) -> int:
        return (left * right >> 64) ^ (left * right & WORD)

    def load(at: int) -> int:
        return int.from_bytes(body[at : at + 8], "little")

    seed = offset
    for factor in (0xFF51AFD7ED558CCD, 0xC4CEB9FE1A85EC53):
        seed = (seed ^ seed >> 33) * factor & WORD
    state, at = seed ^ seed >> 33 ^ SECRETS[0], 0
    while len(body) - at > 16:
        state = fold(load(at) ^ SECRETS[1], load(at + 8) ^ state)
        at += 16
    left = load(at) if len(body) - at > 8 else 0
    return fold(SECRETS[1] ^ len(body), fold(left ^ SECRETS[2], load(len(body) - 8) ^ state))


def with_record(log: bytes, body: bytes) -> bytes:
    return log + struct.pack("<IIQ", 0x1E0D109E, len(body), checksum(body, len(log))) + body


def with_snapshot_state(log: bytes, change) -> bytes:
    """The log's first record alone, with `change` applied to the slice table in its snapshot."""
    (length,) = struct.unpack_from("<I", log, len(HEADER) + 4)
    body = log[len(HEADER) + 16 :][:length]
    # Flags, the ballot's term and optional vote, the snapshot's index and term, its voters, and optional next voters.
    at = 1 + 8 + (17 if body[9] else 1) + 16
    at += 4 + 16 * struct.unpack_from("<I", body, at)[0] + 1
    if body[at - 1]:
        at += 4 + 16 * struct.unpack_from("<I", body, at)[0]
    (size,) = struct.unpack_from("<I", body, at)
    state = change(body[at + 4 :][:size])
    return with_record(HEADER, body[:at] + struct.pack("<I", len(state)) + state + body[at + 4 + size :])


def identity(node: Node) -> dict:
    return json.loads((node.data / "node.json").read_text())


def store_identity(node: Node, value: dict) -> None:
    (node.data / "node.json").write_text(json.dumps(value))


def files(node: Node) -> dict[str, tuple[bytes, int]]:
    """Contents and inode, so that a rewrite with equal bytes shows too."""
    return {path.name: (path.read_bytes(), path.stat().st_ino) for path in node.data.iterdir() if path.is_file()}


class FormatTest(ClusterTest):
    def until(self, what: str, check):
        return nodes.poll(what, time.monotonic() + WAIT_SECONDS, check)

    def encrypted(self, count: int) -> Cluster:
        """A running cluster whose nodes have all stored their members."""
        cluster = self.cluster(count, start=False, memory="16M")
        key = nodes.generate_key(support.henge, cluster.directory / "cluster.key")
        for node in cluster.nodes:
            node.arguments = ("--cluster-key-file", str(key))
        cluster.start_all()
        cluster.wait_ready()
        for node in cluster.nodes:
            self.until("members stored", lambda node=node: len(identity(node)["members"]) == count - 1)
            self.until("cluster id stored", lambda node=node: identity(node)["clusterId"])
        return cluster

    def stopped(self, count: int = 1) -> tuple[Cluster, Node]:
        cluster = self.encrypted(count)
        for node in cluster.nodes:
            cluster.kill(node.name)
        return cluster, cluster.nodes[0]

    def start_once(self, cluster: Cluster, node: Node) -> dict:
        """Runs a node until its admin port answers, and returns its node.json."""
        cluster.start(node.name)
        self.until("admin port", lambda: nodes.http_get(node.admin, "/livez"))
        cluster.kill(node.name)
        return identity(node)

    def assert_refused(self, cluster: Cluster, node: Node, *words: str) -> None:
        before = files(node)
        self.assert_one_line_and_2(self.serve(*cluster.command(node)[2:]), *words)
        self.assertEqual(files(node), before)

    def test_a_newer_format_is_refused_and_no_file_changes(self) -> None:
        cluster, node = self.stopped()
        known = identity(node)["id"]
        log, keyring = (node.data / "cluster.log").read_bytes(), (node.data / "keyring").read_bytes()
        # A start that is not refused cuts off this torn record.
        (node.data / "cluster.log").write_bytes(log + b"torn")
        cases = [
            ("node.json", b'{"format": 99}', "cluster version 99", f"supports version {NEWEST}"),
            ("cluster.log", b"henge-log 7\n" + log[len(HEADER) :], "log version 7", "supports version 1"),
            ("cluster.log", with_record(HEADER, b"\x80" * 8), "newer log version at byte 12", "supports version 1"),
            ("cluster.log", with_snapshot_state(log, lambda s: b"\x63" + s[1:]), "snapshot version 99", "supports"),
            ("keyring", b"\x05" + keyring[1:], "keyring version 5", "supports version 1"),
        ]
        for name, content, *words in cases:
            with self.subTest(words[0]):
                path = node.data / name
                original = path.read_bytes()
                path.write_bytes(content)
                try:
                    self.assert_refused(cluster, node, str(path), *words)
                finally:
                    path.write_bytes(original)
        self.assertEqual(self.start_once(cluster, node)["id"], known)

    def test_a_damaged_log_is_not_replaced_while_another_file_is_newer(self) -> None:
        cluster, node = self.stopped()
        (node.data / "cluster.log").write_bytes(b"damaged")
        (node.data / "keyring").write_bytes(b"\x02")
        self.assert_refused(cluster, node, "keyring version 2")

    def test_a_read_error_is_not_taken_for_damage(self) -> None:
        cluster, node = self.stopped()
        known = identity(node)["id"]
        for name in ("node.json", "cluster.log", "keyring"):
            path, away = node.data / name, cluster.directory / name
            path.rename(away)
            path.mkdir()
            self.assert_refused(cluster, node, f"cannot read {path}", "EISDIR")
            path.rmdir()
            away.rename(path)
        self.assertEqual(self.start_once(cluster, node)["id"], known)

    def test_a_damaged_or_missing_log_gives_a_new_id_that_remembers_the_members(self) -> None:
        cluster, node = self.stopped(3)
        path, aside = node.data / "cluster.log", node.data / "cluster.log.damaged"
        log = path.read_bytes()
        for damaged in (b"x" + log[1:], with_snapshot_state(log, lambda state: state[:3])):
            before = identity(node)
            path.write_bytes(damaged)
            after = self.start_once(cluster, node)
            self.assertNotEqual(after["id"], before["id"])
            self.assertEqual((after["members"], after["clusterId"]), (before["members"], before["clusterId"]))
            self.assertEqual(aside.read_bytes(), damaged)
            self.assertLess(path.stat().st_size, 100)
            self.assertEqual(sorted(node.data.glob("cluster.log*")), [path, aside])
        path.unlink()
        last = self.start_once(cluster, node)
        self.assertNotEqual(last["id"], after["id"])
        self.assertEqual(last["members"], after["members"])
        self.assertEqual(node.log.read_text().count("the cluster log is missing or damaged"), 3)

    def test_a_finalized_directory_lacks_a_key_that_older_programs_need_and_unknown_keys_are_skipped(self) -> None:
        cluster, node = self.stopped()
        before = identity(node)
        self.assertEqual(before["format"], NEWEST)
        self.assertNotIn("sawThree", before)
        hold = {"serial": 3, "version": 2}
        store_identity(node, before | {"addedLater": {"a": [1]}, "upgradeHold": hold})
        after = self.start_once(cluster, node)
        self.assertEqual((after["id"], after["upgradeHold"]), (before["id"], hold))
        self.assertGreater(after["generation"], before["generation"])

    def earlier_release(self, *, has_log: bool, has_peers: bool) -> tuple[Cluster, Node, dict]:
        """One node of three, with the node.json of an earlier release. The others never start."""
        cluster = self.cluster(start=False, memory="16M")
        node, *others = cluster.nodes
        node.data.mkdir(parents=True)
        peers = sorted(other.cluster_address for other in others) if has_peers else []
        old = dict(zip(OLD_KEYS, ("ab" * 16, 7, has_peers, peers), strict=True))
        store_identity(node, old)
        if has_log:
            (node.data / "cluster.log").write_bytes(HEADER)
        return cluster, node, old

    def test_a_directory_from_before_the_cluster_log_keeps_its_id_once(self) -> None:
        cluster, node, old = self.earlier_release(has_log=False, has_peers=True)
        for _ in range(2):
            after = self.start_once(cluster, node)
            self.assertEqual((after["id"], after["sawThree"], after["peers"]), (old["id"], True, old["peers"]))
            self.assertFalse({"members", "format"} & set(after))
        (node.data / "cluster.log").unlink()
        self.assertNotEqual(self.start_once(cluster, node)["id"], old["id"])

    def test_the_peers_of_the_previous_release_become_the_members(self) -> None:
        cluster, node, old = self.earlier_release(has_log=True, has_peers=True)
        after = self.start_once(cluster, node)
        self.assertEqual(after["id"], old["id"])
        self.assertEqual(after["members"], [{"endpoint": peer} for peer in old["peers"]])
        self.assertLessEqual(set(OLD_KEYS), set(after))
        self.assertNotIn("format", after)

    def test_a_node_of_the_previous_release_that_never_joined_has_no_members(self) -> None:
        cluster, node, old = self.earlier_release(has_log=True, has_peers=False)
        after = self.start_once(cluster, node)
        self.assertEqual(after["id"], old["id"])
        self.assertNotIn("members", after)

    def test_a_start_completes_a_reset_that_a_crash_interrupted(self) -> None:
        cluster, node = self.stopped(3)
        (node.data / "keyring").write_bytes(b"\x01copied")
        new = dict(zip(OLD_KEYS, ("cd" * 16, 0, False, []), strict=True))
        store_identity(node, new | {"hasLog": False, "hasCopiedKeyRing": True})
        after = self.start_once(cluster, node)
        self.assertEqual((after["id"], after["hasLog"]), (new["id"], True))
        self.assertNotIn("hasCopiedKeyRing", after)
        self.assertLess((node.data / "cluster.log").stat().st_size, 100)
        self.assertNotEqual((node.data / "keyring").read_bytes(), b"\x01copied")

    def cloned(self) -> tuple[Cluster, Node]:
        """A node without seeds, not yet started, on a copy of the directory of a running member."""
        original = self.encrypted(2).nodes[0]
        cluster = self.cluster(1, start=False, seeds=False, memory="16M")
        clone = cluster.nodes[0]
        clone.arguments = original.arguments
        shutil.copytree(original.data, clone.data, ignore=shutil.ignore_patterns("*.sock", "*.new"))
        return cluster, clone

    def test_a_clone_restarts_as_a_new_node_in_the_same_process(self) -> None:
        cluster, clone = self.cloned()
        before = identity(clone)
        process = pathlib.Path(f"/proc/{cluster.start(clone.name).process.pid}")
        self.until("a new cluster", lambda: identity(clone)["clusterId"] != before["clusterId"])
        cluster.wait_ready()
        after = identity(clone)
        self.assertNotEqual(after["id"], before["id"])
        self.assertEqual((after["peers"], after["members"]), ([], []))
        self.assertIn("restarting as a new node", clone.log.read_text())
        self.until("the count of restarts cleared", lambda: "restarts" not in identity(clone))
        self.assertEqual((process / "comm").read_text().strip(), os.path.basename(cluster.henge)[:15])
        self.assertEqual((process / "cmdline").read_text().split("\0")[:-1], cluster.command(clone))
        self.assert_one_line_and_2(self.serve(*cluster.command(clone)[2:]), "in use by another henge process")
        self.assertEqual(cluster.run("reload", via=clone.name).returncode, 0)
        self.assertEqual(cluster.stop(clone.name, 15), 0)

    def test_a_node_does_not_restart_itself_forever(self) -> None:
        cluster, clone = self.cloned()
        store_identity(clone, identity(clone) | {"restarts": 3})
        cluster.start(clone.name)
        self.assertEqual(cluster.wait_exit(clone.name, WAIT_SECONDS), 2)
        self.assertIn("giving up after 3 restarts", cluster.log_tail(clone.name, 1))
        cluster.start(clone.name)
        cluster.wait_ready()
