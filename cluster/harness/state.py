"""Hands the cluster of `cluster/demo --keep` to `cluster/down` and `cluster/henge`. `local.sh` owns the format."""

from __future__ import annotations

import pathlib
import subprocess

from .nodes import Cluster, ClusterError

_LOCAL = pathlib.Path(__file__).with_name("local.sh")


def _run(script: str, *arguments: str) -> str:
    command = ["bash", "-euc", f'source "$1"; shift; {script}', "demo", str(_LOCAL), *arguments]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise ClusterError(done.stderr.strip().removeprefix("cluster/demo: "))
    return done.stdout.rstrip("\n")


def create(henge: str) -> pathlib.Path:
    """Makes the cluster's directory. An error if a cluster is up already."""
    return pathlib.Path(_run('create_directory "$1"; echo "$directory"', str(pathlib.Path(henge).resolve())))


def save(cluster: Cluster) -> None:
    for node in cluster.nodes:
        if node.process is not None:
            _run('record_node "$@"', node.name, str(node.process.pid), node.client_address, node.admin_address)


def end() -> None:
    _run("stop_cluster")


def how_to_connect() -> str:
    return _run("print_how_to_connect")
