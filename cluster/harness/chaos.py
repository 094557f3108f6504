"""Runs a random series of faults against a full cluster while a load checks every read.

The faults are kills, pauses, partitions, floods of large writes, plain and hot restarts, joins and drains. Each
begins when the cluster has recovered from the one before. The nodes run in network namespaces, so this needs root.

Besides sets, deletes and gets, clients use conditional writes, counters, noreply and deep pipelines, and check
their results.

Exits with 1 if Henge returned a stale value or a wrong result, or exceeded a limit on lost items, false misses or
errors. Exits with 2 if the run could not be completed. With --disk, too much memory is a failure too, and a run whose
reads did not reach the disk counts as not completed.
The same holds for the gateways and their near caches with --gateways.
With --local-reads, a gateway is killed and paused with its node, and a third of the requests must be local reads.
"""

from __future__ import annotations

import argparse
import contextlib
import enum
import math
import pathlib
import random
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Iterator
from typing import TypeVar

from . import chaos_load, chaos_target, chaos_timeline, load
from .chaos_aside import Application
from .chaos_checker import EvictionChecker, Miss
from .chaos_henge import henge_target
from .chaos_history_checker import HistoryChecker
from .chaos_load import Profile
from .chaos_proxy import proxy_target
from .chaos_record import Event, Limits, Record, Sample
from .chaos_scripts import Clients, scripted_load
from .chaos_series import NODES, Kind, series
from .chaos_target import Target
from .full_cache import FullCache
from .generator import Generator
from .memory_watch import MemoryWatch
from .network import NamespacesRefused
from .nodes import ClusterError, size_bytes
from .periodic import periodically

SAMPLE_SECONDS = 1.0
# After a partition, a gateway may reconnect this much later than the nodes.
RECONNECT_SECONDS = 2.0
MEMORY, DISK_MEMORY, MEMORY_MIN = "200M", "64M", "32M"

Choice = TypeVar("Choice", bound=enum.Enum)


class Run:
    """Adds to its record as it goes, so that a run which ends early has one too."""

    def __init__(self, target: Target, generator: Generator, record: Record, application: Application | None):
        self._target, self._generator, self._record = target, generator, record
        self._checker = EvictionChecker(chaos_load.KEYS, was_evicted=target.was_evicted)
        self._histories = HistoryChecker(target.was_evicted)
        self._memory = MemoryWatch(target.process_ids)
        self._application = application
        self._reads_locally = (use := target.gateway_use()) is not None and use.local_share is not None
        # The errors behind the partitions that have ended.
        self._cut_off_errors = 0
        self._began = 0.0
        record.title, record.memory_bytes = target.title, target.memory_bytes

    def run(self, seconds: float, kinds: list[Kind], clients: list[Clients], pace: float) -> None:
        target, seed = self._target, self._record.seed
        profile = Profile.for_gateways() if target.gateway_use() else Profile.for_memory()
        if self._reads_locally:
            profile = Profile.for_local_reads()
        if target.disk_use():
            profile = Profile.for_disk(target.memory_bytes)
        profile = profile.at_pace(pace)
        everywhere = target.clients(*NODES)
        FullCache(self._generator, target.capacity_bytes, seed=seed).fill(target.clients(), 1.5)
        chaos_load.store_first_values(self._checker, target.clients(), profile, seed)
        target.begin_run()
        self._began = time.monotonic()
        running = None
        try:
            with (
                self._memory.running(),
                chaos_load.checked_load(self._checker, everywhere, profile, target.memory_bytes, seed) as running,
                scripted_load(self._histories, clients, everywhere, self._now, seed, pace),
                self._application.running(everywhere, seed) if self._application else contextlib.nullcontext(),
                periodically(SAMPLE_SECONDS, lambda: self._sample(running)),
            ):
                self._cause_faults(seconds, kinds, running)
        finally:
            # After the load has stopped, so that its last reads count.
            if running:
                self._sample(running)

    def _now(self) -> float:
        return time.monotonic() - self._began

    def _cause_faults(self, seconds: float, kinds: list[Kind], running: load.Load) -> None:
        for fault in series(self._record.seed, kinds):
            time.sleep(fault.quiet_seconds)
            # The effects of a short fault may show only after a while.
            self._target.wait_recovered()
            began = self._now()
            if began >= seconds:
                return
            total = self._record.samples[-1]
            counts = f"{total.reads:,} reads, {total.stale + total.wrong:,} stale, {total.lost:,} lost"
            print(f"{chaos_timeline.clock(began):>6}  {fault!s:24} so far {counts}", flush=True)
            self._histories.begin_fault(fault.kind, began)
            # The clients of that machine then reach no node.
            is_cut_off = fault.kind is Kind.PARTITION or (self._reads_locally and fault.kind in (Kind.KILL, Kind.PAUSE))
            try:
                with self._cut_off(fault.node, running) if is_cut_off else contextlib.nullcontext():
                    chaos_target.apply(fault, self._target, self._generator, self._record.seed)
                    self._target.wait_recovered()
            finally:
                self._histories.end_fault(self._now())
                self._record.events.append(Event(fault, began, self._now()))

    @contextlib.contextmanager
    def _cut_off(self, name: str, running: load.Load) -> Iterator[None]:
        """The misses and errors at that machine count against no limit during the block."""
        self._checker.cut_off, before = name, chaos_load.errors_at(name, running)
        yield
        time.sleep(RECONNECT_SECONDS)
        self._checker.cut_off = None
        self._cut_off_errors += chaos_load.errors_at(name, running) - before

    def _sample(self, running: load.Load) -> None:
        checker, counts, record = self._checker, running.counts, self._record
        sample = Sample(
            seconds=self._now(),
            reads=checker.reads,
            hits=checker.hits,
            writes=checker.acknowledgements,
            stale=checker.stale + (self._application.stale if self._application else 0),
            wrong=checker.foreign + self._histories.wrong,
            lost=checker.misses[Miss.LOST] + self._histories.lost,
            evicted=checker.misses[Miss.EVICTED],
            errors=counts.errors - self._cut_off_errors,
            false_misses=checker.misses[Miss.FALSE] + self._histories.false_misses,
            cut_off=checker.misses[Miss.CUT_OFF] + self._cut_off_errors,
            longest_seconds=running.take_longest(),
            resident_bytes=self._memory.current_bytes,
        )
        record.samples.append(sample)
        record.peak_bytes = self._memory.peak_bytes
        record.counters = {**self._histories.counts(), **self._target.counters()}
        record.disk, record.gateways = self._target.disk_use(), self._target.gateway_use()
        record.violations = [f"{found.verdict.value} {found.key}: {found.text}" for found in checker.violations]
        record.violations += self._histories.violations
        if self._application:
            record.counters |= self._application.counts
            record.violations += self._application.violations
        losses = [(at - self._began, text) for at, text in checker.losses()] + self._histories.losses
        record.losses = [f"lost at {at:.2f} s: {text}" for at, text in sorted(losses)]


def choices(kind: type[Choice], text: str) -> list[Choice]:
    """The members that a list with commas names, in the order of their definition."""
    names, known = text.split(","), [member.value for member in kind]
    if unknown := [name for name in names if name not in known]:
        raise argparse.ArgumentTypeError(f"{unknown[0]!r} is none of {', '.join(known)}")
    return [member for member in kind if member.value in names]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cluster/chaos", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--minutes", type=float, default=5, metavar="N", help="start no fault after this time (5)")
    parser.add_argument("--seed", type=int, metavar="S", help="determines the faults and the load (random)")
    parser.add_argument(
        "--against", choices=("henge", "proxy"), default="henge", help="proxy: nutcracker with memcacheds (henge)"
    )
    parser.add_argument("--gateways", action="store_true", help="clients use a gateway on each node's machine")
    parser.add_argument("--local-reads", action="store_true", help="as --gateways, and those answer reads themselves")
    parser.add_argument("--disk", action="store_true", help="give each node a disk tier of four times its memory")
    parser.add_argument("--cache-aside", action="store_true", help="add an application whose keys are covered")
    for flag, default, what in (
        ("--max-lost", Limits.lost, "lost items"),
        ("--max-false-misses", Limits.false_misses, "false misses"),
        ("--max-errors", Limits.errors, "error replies and timeouts"),
    ):
        text = f"{what} allowed in a million checked operations ({default})"
        parser.add_argument(flag, type=float, default=default, metavar="N", help=text)
    parser.add_argument(
        "--faults",
        type=lambda text: choices(Kind, text),
        default=list(Kind),
        metavar="LIST",
        help=f"only these, with commas: {', '.join(kind.value for kind in Kind)} (all)",
    )
    parser.add_argument(
        "--without",
        type=lambda text: choices(Clients, text),
        default=[],
        metavar="LIST",
        help=f"leave these clients out, with commas: {', '.join(each.value for each in Clients)} (none)",
    )
    parser.add_argument(
        "--pace", type=float, default=1, metavar="X", help="multiplies the rate of the clients, but not of a flood (1)"
    )
    parser.add_argument(
        "--memory", metavar="SIZE", help=f"memory of each node, such as 2G ({MEMORY}; {DISK_MEMORY} with --disk)"
    )
    parser.add_argument("--workers", type=int, default=1, metavar="N", help="worker threads of each node (1)")
    parser.add_argument(
        "--output", type=pathlib.Path, metavar="DIR", help="for the timeline and the logs (.build/chaos/AGAINST-SEED)"
    )
    parser.add_argument(
        "--programs", type=pathlib.Path, metavar="DIR", help="take henge and henge-load from there; build none"
    )
    options = parser.parse_args()
    if options.programs is None:
        parser.error("--programs says where the programs are")
    if options.seed is None:
        options.seed = random.SystemRandom().randrange(1 << 32)
    if not 0 <= options.seed < 1 << 63:
        parser.error("--seed is from 0 to 2^63 - 1")
    if not 0 < options.minutes < math.inf:
        parser.error("--minutes is above 0")
    if not 0.01 <= options.pace <= 10:
        parser.error("--pace is from 0.01 to 10")
    if options.gateways and options.against != "henge":
        parser.error("--gateways needs --against henge")
    if options.local_reads and (options.against != "henge" or options.disk):
        parser.error("--local-reads needs --against henge, and no --disk")
    if options.disk and options.against != "henge":
        parser.error("--disk needs --against henge")
    if options.cache_aside and options.against != "henge":
        parser.error("--cache-aside needs --against henge")
    if not all(0 <= limit <= 1e6 for limit in (options.max_lost, options.max_false_misses, options.max_errors)):
        parser.error("--max-lost, --max-false-misses and --max-errors are from 0 to 1000000")
    options.memory = options.memory or (DISK_MEMORY if options.disk else MEMORY)
    if (Kind.JOIN in options.faults) != (Kind.DRAIN in options.faults):
        parser.error("--faults takes join and drain only together")
    if options.workers < 1:
        parser.error("--workers is at least 1")
    try:
        if size_bytes(options.memory) < size_bytes(MEMORY_MIN):
            parser.error(f"--memory is at least {MEMORY_MIN}")
    except ValueError as problem:
        parser.error(f"--memory: {problem}")
    options.output = options.output or pathlib.Path(".build", "chaos", f"{options.against}-{options.seed}")
    try:
        options.output.mkdir(parents=True, exist_ok=True)
    except OSError as problem:
        parser.error(f"--output: {problem}")
    return options


def main() -> int:
    options = parse()
    # A closed terminal or a stop from outside ends the servers and leaves the timeline, as Ctrl-C does.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    limits = Limits(options.max_lost, options.max_false_misses, options.max_errors)
    record = Record(options.seed, is_henge=options.against == "henge", limits=limits)
    print(f"seed {options.seed}; starting and filling the cluster", flush=True)
    started: contextlib.AbstractContextManager[Target]
    if record.is_henge:
        started = henge_target(
            options.programs,
            options.memory,
            options.workers,
            options.output,
            has_gateways=options.gateways or options.local_reads,
            has_local_reads=options.local_reads,
            has_disks=options.disk,
            has_cache_aside=options.cache_aside,
        )
    else:
        started = proxy_target(options.memory, options.workers)
    clients = [each for each in Clients if each not in options.without]
    try:
        with started as target:
            run = Run(target, Generator(options.programs), record, Application() if options.cache_aside else None)
            run.run(options.minutes * 60, options.faults, clients, options.pace)
    except KeyboardInterrupt:
        record.problem = "interrupted"
    except (ClusterError, NamespacesRefused, OSError, subprocess.SubprocessError) as problem:
        record.problem = str(problem)
    except Exception:
        # Python would exit with 1, which here means that Henge failed.
        record.problem = traceback.format_exc()
    timeline = options.output / "timeline.html"
    timeline.write_text(chaos_timeline.page(record), encoding="utf-8")
    print()
    for name, text in (*record.summary(), ("timeline", str(timeline.resolve()))):
        print(f"{name:15} {text}")
    code, verdict = record.verdict()
    print(*record.losses[:5], *record.violations[:5], verdict, sep="\n")
    return code


if __name__ == "__main__":
    sys.exit(main())
