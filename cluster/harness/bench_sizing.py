"""The cases `sizing` and `first-eviction` of `cluster/bench`: how much of `--memory` a node with few slices can use."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Callable, Iterator
from typing import Any

from . import node_share
from .bench_cases import SPECIAL, Skipped
from .bench_context import Bench
from .bench_figures import Figure
from .bench_servers import Henge
from .node_share import NodeShare
from .nodes import ClusterError
from .slice_keys import KEY_BYTES

MEMORY, QUICK_MEMORY, SMOKE_MEMORY = "1024M", "256M", "32M"
VALUE_BYTES = (64, 4_000)
AIM_PERCENT = 90
# The terms of the formula in docs/sizing.md.
FORMULA_OVERHEAD_BYTES, FORMULA_FACTOR = 40, 0.7

# The size of the cluster, the node's workers, and the bytes of a value.
Setup = tuple[int, int, int]


def sizing(bench: Bench) -> dict[str, Any]:
    figures, failed = [], []
    setups = [(24, 2, 64)] if bench.smoke else list(itertools.product((3, 24, 100), (16,), VALUE_BYTES))
    _begin(bench, "sizing")
    for setup in setups:
        count, _, value_bytes = setup
        with _node(bench, setup) as node:
            allowed = FORMULA_FACTOR * node.memory_bytes / (KEY_BYTES + value_bytes + FORMULA_OVERHEAD_BYTES)
            if node.write(int(allowed * max(1, node.slice_count / node_share.even_slice_count(count)))):
                figures.append(_report(bench, setup, node, node.fill_until_eviction()))
            else:
                figures.append(_report(bench, setup, node, None))
                failed.append(_name(setup))
    if failed:
        raise ClusterError(f"sizing: the node evicted items that the formula allows: {'; '.join(failed)}")
    return {"memory": _memory(bench), "figures": figures}


def first_eviction(bench: Bench) -> dict[str, Any]:
    figures = []
    setups = [(500, 1, 4_000)] if bench.smoke else list(itertools.product((4, 24, 100, 500), (1, 16, 32), VALUE_BYTES))
    _begin(bench, "first-eviction")
    for setup in setups:
        with _node(bench, setup) as node:
            figures.append(_report(bench, setup, node, node.fill_until_eviction()))
    return {"memory": _memory(bench), "figures": figures}


def _memory(bench: Bench) -> str:
    return SMOKE_MEMORY if bench.smoke else QUICK_MEMORY if bench.quick else MEMORY


def _name(setup: Setup) -> str:
    return "one of {}, --workers {}, {:,} bytes".format(*setup)


def _begin(bench: Bench, case: str) -> None:
    if bench.before:
        raise Skipped("it has an aim instead of a baseline; pass the earlier build as --programs")
    bench.say(f"\n{case} ({_memory(bench)}): {SPECIAL[case]}\n  first eviction at this percentage of --memory:")


@contextlib.contextmanager
def _node(bench: Bench, setup: Setup) -> Iterator[NodeShare]:
    count, workers, value_bytes = setup
    pair = Henge(bench.henge, bench.numbers, count=2, workers=workers, memory=_memory(bench), pin=False)
    node_share.weigh(pair, count)
    with pair:
        pair.wait_settled()
        yield NodeShare(pair, value_bytes)


def _report(bench: Bench, setup: Setup, node: NodeShare, filled: float | None) -> dict[str, Any]:
    percent = None if filled is None else 100 * filled
    figure = Figure(f"{_name(setup)} ({node.slice_count:,} slices)", percent, 1, at_least=AIM_PERCENT)
    bench.say(figure.line())
    return figure.json()


RUN: dict[str, Callable[[Bench], dict[str, Any]]] = {"sizing": sizing, "first-eviction": first_eviction}
