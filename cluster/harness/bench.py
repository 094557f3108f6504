"""`cluster/bench`: what a request costs Henge and its peers, in turn, in the same run, from the same generator.

Processor time a request is the measure: the nanoseconds that the kernel counts for the server's threads, over the
requests that the generator got answered. It drifts by a third between runs on one machine, so the two sides take short
turns within a round (A B A B), and what is stated is the median of the ratios of the rounds, with the least and the
greatest.

With --before, the second side of every case is the Henge of an earlier build, under the same load as the first.
The crawls and `pages` keep their pool, and run each system with both builds.
"""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import platform
import random
import signal
import statistics
import subprocess
import sys
from typing import Any, Iterator

from . import (
    bench_compression,
    bench_disk,
    bench_misses,
    bench_overload,
    bench_pages,
    bench_sizing,
    bench_special,
    bench_verbs,
    memcached,
)
from .bench_cases import CASES, DISK, GROUPS, NAMES, OVERLOAD, PAGES, SPECIAL, VERBS, Case, Side, Skipped, describe
from .bench_context import CONNECTIONS, Bench, spread
from .bench_servers import HengeWithLocalReads, Pinning, Ports, Server, has_memcached, key_spaces
from .nodes import ClusterError, size_bytes
from .page_loads import LOADS
from .page_systems import GATEWAYS, NODES, ROUND_TRIP_MS, SETUPS
from .thread_usage import ThreadUsage

SECONDS, ROUNDS = 2.0, 5
# How long a side has its turn within a round, about. Longer ones let the machine change between the two; shorter ones
# spend the time on connecting.
TURN_SECONDS = 0.25
QUICK_SECONDS, QUICK_ROUNDS = 0.7, 3
# So many that nearly every get misses, as long as a server meets each seed only once.
REFILL_KEYS = 100_000_000
MEMORY, SMOKE_MEMORY = "200M", "32M"
# What a smoke run tries with `--before`, too.
SMOKE_BEFORE = ("get-1", "memory", "hit-ratio", "crawl-mediawiki")
# Each overload or disk case takes seconds at any size, so a smoke run has only these unless --case names others.
SMOKE_OVERLOAD = ("loki", "flood-crash", "full-restart", "full-pause")
# These start clusters of their own, and most of their code also runs in another case of a smoke run.
NOT_IN_SMOKE = (*GROUPS["twelve"], "crawl-wordpress", "pages", "verb-trips")
GATEWAYS_MAX, NODES_MAX = 100, 30


# MARK: processor time


@contextlib.contextmanager
def group(bench: Bench, sides: tuple[Side, Side]) -> Iterator[tuple[Server, Server]]:
    """The servers of both sides, up."""
    with bench.start(sides[0]) as ours, bench.start(sides[1]) as theirs:
        yield ours, theirs


def keys_of(bench: Bench, case: Case, server: Server) -> int:
    """The number of keys in each of the server's key spaces."""
    return bench.scaled(case.keys) // len(key_spaces(server))


def arguments_of(bench: Bench, case: Case, server: Server) -> list[object]:
    return [
        *("--connections", case.connections or CONNECTIONS, "--depth", case.depth, "--get-share", case.get_share),
        *("--keys-per-get", case.keys_per_get, "--value-size", case.value_bytes),
        *(("--keys", REFILL_KEYS, "--look-aside") if case.refills else ("--keys", keys_of(bench, case, server))),
        *(("--zipf", case.zipf) if case.zipf else ()),
        *(("--rate", case.rate) if case.rate else ()),
    ]


def measure(bench: Bench, case: Case, servers: tuple[Server, Server]) -> dict[str, Any]:
    """Both sides in turn, `bench.rounds` times."""
    sides = [(server, side.wire) for server, side in zip(servers, case.sides)]
    for server, wire in sides:
        fill = ("--keys", keys_of(bench, case, server), "--value-size", case.value_bytes, "--depth", 4)
        for part in key_spaces(server):
            bench.generate(part, "fill", *fill, wire=wire, watch=False)
    turns = max(1, round(bench.seconds / TURN_SECONDS))
    seconds = bench.seconds / turns
    mode, usages = "open" if case.rate else "closed", (ThreadUsage(), ThreadUsage())
    rounds: list[list[dict[str, Any]]] = []
    for number in range(bench.rounds):
        done: list[list[dict[str, Any]]] = [[], []]
        for turn in range(turns):
            for (server, wire), results, usage in zip(sides, done, usages):
                length = ("--warm-up", seconds / 10, "--seconds", seconds, "--seed", number * turns + turn + 1)
                with usage.counting(server.pids):
                    result = bench.generate(server, mode, *arguments_of(bench, case, server), *length, wire=wire)
                if case.refills and result["hits"] > 0.1 * result["gets"]:
                    raise ClusterError(f"{case.name}: {result['hits']} of {result['gets']} gets hit; use fewer rounds")
                if case.get_share == 1.0 and not case.refills and result["misses"]:
                    raise ClusterError(f"{case.name}: {server.name} missed {result['misses']} keys that it was given")
                if not result["commands"]:
                    raise ClusterError(f"{case.name}: {server.name} answered nothing in {seconds:g} s")
                results.append(result)
        rounds.append([together(results, case.unit) for results in done])
    ratios = [ours["server_us"] / max(theirs["server_us"], 1e-9) for ours, theirs in rounds]
    return {
        "case": case.name,
        "what": describe(case),
        "unit": case.unit,
        "peer": servers[1].name,
        "henge_us": spread([ours["server_us"] for ours, _ in rounds]),
        "peer_us": spread([theirs["server_us"] for _, theirs in rounds]),
        "ratio": spread(ratios),
        "goal": goal_of(case),
        "henge_per_second": statistics.median(ours["per_second"] for ours, _ in rounds),
        "peer_per_second": statistics.median(theirs["per_second"] for _, theirs in rounds),
        "generator_us": {
            "henge": statistics.median(ours["generator_us"] for ours, _ in rounds),
            "peer": statistics.median(theirs["generator_us"] for _, theirs in rounds),
        },
        "threads": {"henge": usages[0].shares, "peer": usages[1].shares},
        "local_share": servers[0].local_share() if isinstance(servers[0], HengeWithLocalReads) else None,
        "rounds": [{"henge": ours, "peer": theirs} for ours, theirs in rounds],
    }


def together(turns: list[dict[str, Any]], unit: str) -> dict[str, Any]:
    """What a side did in its turns of a round."""
    total = {name: sum(turn[name] for turn in turns) for name in ("commands", "gets", "misses", "sets", "seconds")}
    per = total["gets"] if unit == "key" else total["commands"]
    return {
        **total,
        "server_us": sum(sum(turn["server_ns"]) for turn in turns) / 1000 / per,
        "generator_us": sum(turn["generator_us"] * turn["commands"] for turn in turns) / per,
        "per_second": per / total["seconds"],
    }


def sends_singly() -> bool:
    """Whether this memcached sends each reply to a pipelined text get by itself, as those before 1.6.35 do."""
    return has_memcached() and tuple(int(part) for part in memcached.version().split(".")[:3]) < (1, 6, 35)


def goal_of(case: Case) -> float | None:
    return case.goal.single if sends_singly() else case.goal.batched


HEAD = (
    f"{'case':16} {'Henge us':>9} {'peer us':>9} {'ratio':>6} {'(least..greatest)':>18} {'goal':>5}"
    f" {'Henge k/s':>10} {'peer k/s':>9} {'generator us':>13}  peer"
)


def row(result: dict[str, Any]) -> str:
    ratio, generator = result["ratio"], result["generator_us"]
    goal = f"{result['goal']:.2f}" if result["goal"] is not None else "-"
    local = "" if result["local_share"] is None else f"; {result['local_share']:.0%} local reads"
    shares = [f"{kind} {share:.0%}" for kind, share in result["threads"]["henge"].items() if share >= 0.01]
    threads = f"\n{'':16} Henge's threads: {', '.join(shares)}" if len(shares) > 1 else ""
    return (
        f"{result['case']:16} {result['henge_us']['median']:9.3f} {result['peer_us']['median']:9.3f}"
        f" {ratio['median']:6.3f} {'(%.3f..%.3f)' % (ratio['least'], ratio['greatest']):>18} {goal:>5}"
        f" {result['henge_per_second'] / 1e3:10.1f} {result['peer_per_second'] / 1e3:9.1f}"
        f" {'%.2f / %.2f' % (generator['henge'], generator['peer']):>13}  {result['peer']}{local}{threads}"
    )


def run_costs(bench: Bench, names: list[str], report: dict[str, Any]) -> None:
    chosen = [case for case in CASES if case.name in names]
    if not chosen:
        return
    if bench.before:
        chosen = [case.beside_before() for case in chosen]
    bench.say("\nprocessor time of the server, microseconds a request (multiget: a key), both sides in turn")
    bench.say(HEAD)
    for places in dict.fromkeys(case.places for case in chosen):
        own = [case for case in chosen if case.places == places]
        try:
            with group(bench, places) as servers:
                for case in own:
                    try:
                        result = measure(bench, case, servers)
                        report["cases"].append(result)
                        bench.say(row(result))
                    except Skipped as why:
                        skip(bench, report, case.name, why)
        except Skipped as why:
            for case in own:
                skip(bench, report, case.name, why)


def skip(bench: Bench, report: dict[str, Any], name: str, why: Skipped) -> None:
    report["skipped"].append({"case": name, "why": str(why)})
    bench.say(f"{name:16} skipped: {why}")


# MARK: the command


def machine() -> dict[str, Any]:
    model = next(
        (
            line.partition(":")[2].strip()
            for line in pathlib.Path("/proc/cpuinfo").read_text().splitlines()
            if line.startswith("model name")
        ),
        platform.machine(),
    )
    pinning = Pinning.choose()
    return {
        "processor": model,
        "processors": os.cpu_count(),
        "kernel": platform.release(),
        "server_on": pinning.server,
        "generator_on": pinning.generator,
        "memcached": memcached.version() if has_memcached() else None,
    }


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cluster/bench", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--case", action="append", metavar="NAME", help="only this case; may be given again (--list)")
    parser.add_argument("--list", action="store_true", help="print the names of the cases")
    parser.add_argument(
        "--before",
        type=pathlib.Path,
        metavar="DIR",
        help="beside the henge in DIR, an earlier build, instead of the peers of the cases",
    )
    parser.add_argument("--rounds", type=int, help=f"how many ratios there are ({ROUNDS})")
    parser.add_argument("--seconds", type=float, help=f"how long each side is driven in a round ({SECONDS:g})")
    parser.add_argument("--quick", action="store_true", help="short: a rough figure")
    parser.add_argument("--smoke", action="store_true", help="tiny: only whether all of it works")
    parser.add_argument("--json", type=pathlib.Path, metavar="PATH", help="where the results go, too")
    parser.add_argument("--traces", type=pathlib.Path, metavar="DIR", help="where the recorded sequence T1 is")
    parser.add_argument("--programs", type=pathlib.Path, metavar="DIR", help="take the programs from there; build none")
    parser.add_argument("--base-port", type=int, metavar="PORT", help="take ports from here on, instead of any")
    nodes = parser.add_argument_group(f"the nodes of the cases {', '.join(OVERLOAD)}")
    nodes.add_argument("--memory", metavar="SIZE", help=f"memory of each node, such as 2G ({MEMORY})")
    nodes.add_argument("--workers", type=int, default=1, metavar="N", help="worker threads of each node (1)")
    nodes.add_argument("--encrypted", action="store_true", help="encrypt the traffic between nodes")
    pages = parser.add_argument_group(f"the cases {', '.join(PAGES)}")
    pages.add_argument(
        "--round-trip",
        type=float,
        default=ROUND_TRIP_MS,
        metavar="MS",
        help="milliseconds added to a round trip between hosts (%(default)g)",
    )
    for flag, choices, where in (("--system", SETUPS, "the crawls and 'pages'"), ("--load", LOADS, "'pages'")):
        text = f"in {where}, only this one of {', '.join(choices)}; may be given again"
        pages.add_argument(flag, action="append", choices=choices, metavar="NAME", help=text)
    text = "application hosts of a crawl, each with its own gateway (%(default)d)"
    pages.add_argument("--gateways", type=int, default=GATEWAYS, metavar="N", help=text)
    text = "nodes of each cluster, and servers of the pool (%(default)d)"
    pages.add_argument("--nodes", type=int, default=NODES, metavar="N", help=text)
    verbs = parser.add_argument_group(f"the cases {', '.join(VERBS)}")
    verbs.add_argument("--seed", type=int, default=random.randrange(1_000_000), help="determines the sizes (random)")
    text = "only the loads whose names match, such as 'meta/*' or '*/pipelined'; may be given again"
    verbs.add_argument("--verb", action="append", default=[], metavar="PATTERN", help=text)
    options = parser.parse_args()
    if not 0 <= options.round_trip <= 20:
        parser.error("--round-trip is from 0 to 20")
    if not 1 <= options.gateways <= GATEWAYS_MAX:
        parser.error(f"--gateways is from 1 to {GATEWAYS_MAX}")
    if not 2 <= options.nodes <= NODES_MAX:
        parser.error(f"--nodes is from 2 to {NODES_MAX}")
    options.memory = options.memory or (SMOKE_MEMORY if options.smoke else MEMORY)
    try:
        if size_bytes(options.memory) < size_bytes(SMOKE_MEMORY):
            parser.error(f"--memory is at least {SMOKE_MEMORY}")
    except ValueError as problem:
        parser.error(f"--memory: {problem}")
    if options.workers < 1:
        parser.error("--workers is at least 1")
    options.case = [each for name in options.case or [] for each in GROUPS.get(name, [name])]
    unknown = [name for name in options.case if name not in NAMES]
    if unknown:
        parser.error(f"no case is called {unknown[0]}: see --list")
    if options.before and not os.access(options.before / "henge", os.X_OK):
        parser.error(f"--before: there is no program {options.before / 'henge'}")
    if options.rounds is not None and options.rounds < 1:
        parser.error("--rounds is at least 1")
    if options.seconds is not None and options.seconds <= 0:
        parser.error("--seconds is above 0")
    return options


def run(options: argparse.Namespace) -> int:
    rounds, seconds = (QUICK_ROUNDS, QUICK_SECONDS) if options.quick else (ROUNDS, SECONDS)
    if options.smoke:
        rounds, seconds = 1, 0.1
    bench = Bench(
        programs=options.programs.resolve(),
        before=options.before.resolve() if options.before else None,
        numbers=Ports(options.base_port),
        rounds=options.rounds or rounds,
        seconds=options.seconds or seconds,
        smoke=options.smoke,
        quick=options.quick,
        traces=options.traces.resolve() if options.traces else None,
        memory=options.memory,
        workers=options.workers,
        encrypted=options.encrypted,
        round_trip_ms=options.round_trip,
        page_systems=list(dict.fromkeys(options.system or ())),
        page_loads=list(dict.fromkeys(options.load or LOADS)),
        gateways=options.gateways,
        nodes=options.nodes,
        seed=options.seed,
        verbs=options.verb,
    )
    slow = (OVERLOAD | DISK | bench_misses.RUN | bench_compression.RUN).keys() - SMOKE_OVERLOAD | set(NOT_IN_SMOKE)
    names = options.case or [name for name in NAMES if not (bench.smoke and name in slow)]
    passes = [(bench, names)]
    if bench.smoke and bench.before is None:
        # The present build stands in for an earlier one: what is tried is the way to compare them.
        twice = dataclasses.replace(bench, before=bench.programs)
        passes.append((twice, [name for name in names if name in SMOKE_BEFORE]))
    report: dict[str, Any] = {
        "machine": machine(),
        "rounds": bench.rounds,
        "seconds": bench.seconds,
        "smoke": bench.smoke,
        "cases": [],
        "skipped": [],
    }
    told = report["machine"]
    bench.say(
        f"{told['processor']}, {told['processors']} processors, Linux {told['kernel']};"
        f" servers on {told['server_on'] or 'any'}, generator on {told['generator_on'] or 'any'};"
        f" memcached {told['memcached'] or 'not found'}; {bench.rounds} rounds of {bench.seconds:g} s"
    )
    if sends_singly():
        bench.say(
            "memcached before 1.6.35 sends each reply to a pipelined text get by itself;"
            " its mg, set and multi-get do not"
        )
    for each, chosen in passes:
        run_costs(each, chosen, report)
        others = bench_special.RUN | bench_misses.RUN | bench_compression.RUN | bench_sizing.RUN | bench_pages.RUN
        for name, run_case in (others | bench_verbs.RUN | bench_disk.RUN | bench_overload.RUN).items():
            if name in chosen:
                try:
                    report["cases"].append({"case": name, **run_case(each)})
                except Skipped as why:
                    skip(each, report, name, why)
    if options.json:
        options.json.write_text(json.dumps(report, indent=1) + "\n")
        bench.say(f"\nwritten to {options.json}")
    if bench.smoke:
        # What a reader of the JSON relies on.
        again = json.loads(json.dumps(report))
        measured = sorted(case["case"] for case in [*again["cases"], *again["skipped"]])
        asked = sorted(name for _, chosen in passes for name in chosen)
        if measured != asked:
            raise ClusterError(f"results of {', '.join(measured)} instead of {', '.join(asked)}")
    bench.say(f"{len(report['cases'])} cases measured, {len(report['skipped'])} skipped")
    return 0


def main() -> int:
    options = parse()
    if options.list:
        for case in CASES:
            print(f"{case.name:16} {describe(case)}")
        for name, what in (SPECIAL | PAGES | VERBS | DISK | OVERLOAD).items():
            print(f"{name:16} {what}")
        for name, members in GROUPS.items():
            print(f"{name:16} all of {', '.join(members)}")
        return 0
    if options.programs is None:
        print("cluster/bench: --programs says where the programs are", file=sys.stderr)
        return 2
    # A closed terminal or a stop from outside ends the servers, too.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(130))
    try:
        return run(options)
    except (ClusterError, OSError, subprocess.TimeoutExpired, ValueError) as problem:
        print(f"cluster/bench: {problem}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("\ncluster/bench: interrupted", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
