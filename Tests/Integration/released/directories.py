"""Records the data directories of a stopped cluster, and restores them for a cluster on other ports."""

from __future__ import annotations

import dataclasses
import json
import pathlib
import subprocess
import tarfile
import time

from harness import nodes

HERE = pathlib.Path(__file__).resolve().parent
SIZES = (1, 3)


@dataclasses.dataclass
class Recording:
    # By node name.
    ids: dict[str, str]
    addresses: dict[str, str]
    # The ids of the keys in the keyring. The key was rotated, so the key file has none of them.
    keys: list[str]


def archive(commit: str, count: int) -> pathlib.Path:
    return HERE / commit / f"cluster-of-{count}.tar.xz"


def use_key_file(cluster: nodes.Cluster) -> None:
    for node in cluster.nodes:
        node.arguments += ("--cluster-key-file", str(cluster.directory / "cluster.key"))


def record(program: str, commit: str, count: int) -> None:
    with nodes.Cluster(program, count, memory="16M") as cluster:
        nodes.generate_key(program, cluster.directory / "cluster.key")
        use_key_file(cluster)
        cluster.start_all()
        cluster.wait_settled()
        # 11db6d2 has no admin socket, and later releases accept changes only there.
        first = cluster.nodes[0]
        target = cluster.socket(first.name) if (first.data / "admin.sock").exists() else first.admin_address
        subprocess.run([program, "keyring", "rotate", "-n", target], check=True, capture_output=True, timeout=60)
        recording = Recording(
            ids={member["name"]: member["id"] for member in cluster.status(first.name)["members"]},
            addresses={node.name: node.cluster_address for node in cluster.nodes},
            keys=json.loads(nodes.http_get(first.admin, "/v1/keyring")[1])["keys"],
        )
        nodes.poll(
            "all peers stored",
            time.monotonic() + 30,
            lambda: all(len(identity(node)["peers"]) == count - 1 for node in cluster.nodes),
        )
        for node in cluster.nodes:
            cluster.stop(node.name)
        (cluster.directory / "recording.json").write_text(json.dumps(dataclasses.asdict(recording)))
        files = [cluster.directory / "cluster.key", cluster.directory / "recording.json"]
        files += sorted(file for node in cluster.nodes for file in node.data.iterdir() if file.is_file())
        with tarfile.open(archive(commit, count), "w:xz") as packed:
            for file in files:
                packed.add(file, str(file.relative_to(cluster.directory)))


def restore(commit: str, cluster: nodes.Cluster) -> Recording:
    """Gives the recorded directories to the nodes of a cluster that has not started."""
    with tarfile.open(archive(commit, len(cluster.nodes))) as packed:
        for member in packed:
            file = cluster.directory / member.name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(packed.extractfile(member).read())
            file.chmod(member.mode)
    recording = Recording(**json.loads((cluster.directory / "recording.json").read_text()))
    # The recorded ports may belong to another process by now. Only node.json holds addresses.
    moved = {recording.addresses[node.name]: node.cluster_address for node in cluster.nodes}
    for node in cluster.nodes:
        stored = identity(node)
        stored["peers"] = [moved[peer] for peer in stored["peers"]]
        (node.data / "node.json").write_text(json.dumps(stored))
    use_key_file(cluster)
    return recording


def identity(node: nodes.Node) -> dict:
    return json.loads((node.data / "node.json").read_text())
