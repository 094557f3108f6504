"""Dozens of nodes on one machine, and the limits that grow with a cluster."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import subprocess
import tempfile
import time

import skips
import support
from harness import load, namespaces, nodes
from harness.checker import Checker
from harness.cluster_watch import ClusterWatch, quarantines
from harness.flood import flood
from harness.full_cache import FullCache, Values
from harness.generator import Generator
from harness.large_reads import Gets, LargeReads
from harness.memory_watch import MIB, OVERHEAD_BYTES, MemoryWatch
from support import ClusterTest, reports

MEMORY = "64M"
MEMORY_BYTES = nodes.size_bytes(MEMORY)
PATIENCE_SECONDS = 120.0


def link_count(cluster, name):
    """The node's established connections from or to a cluster port."""
    ports = {node.cluster[1] for node in cluster.nodes}
    process = pathlib.Path(f"/proc/{cluster.process_ids()[name]}")
    sockets = set()
    for descriptor in (process / "fd").iterdir():
        with contextlib.suppress(OSError):
            sockets.add(os.readlink(descriptor))
    rows = (line.split() for line in (process / "net/tcp").read_text().splitlines()[1:])
    return sum(
        row[3] == "01" and f"socket:[{row[9]}]" in sockets and any(int(end[-4:], 16) in ports for end in row[1:3])
        for row in rows
    )


class ManyNodes(ClusterTest):
    def form(self, count, spare=0, **options):
        """All but the spare nodes start together, with three seeds."""
        cluster = self.cluster(count + spare, start=False, memory=MEMORY, **options)
        for node in cluster.nodes:
            node.seeds = ",".join(seed.cluster_address for seed in cluster.nodes[:3])
        with self.change(cluster, "formation"):
            for node in cluster.nodes[:count]:
                cluster.start(node.name)
        return cluster

    def shrink_socket_buffers(self):
        """In a network namespace of this test. The usual buffers would take megabytes of each backlog."""
        home = namespaces.current()
        self.addCleanup(os.close, home)
        try:
            os.close(namespaces.make())
        except OSError as refused:
            raise skips.forced(f"no network namespace: {refused}") from None
        self.addCleanup(namespaces.enter, home)
        subprocess.run(["ip", "link", "set", "lo", "up", "mtu", "9000"], check=True)
        for name in ("tcp_rmem", "tcp_wmem"):
            pathlib.Path("/proc/sys/net/ipv4", name).write_text("4096 131072 131072")

    @contextlib.contextmanager
    def change(self, cluster, title):
        began = time.monotonic()
        yield
        cluster.wait_ready(list(cluster.clients()), PATIENCE_SECONDS)
        cluster.wait_settled(timeout=PATIENCE_SECONDS)
        fences = sum(cluster.node(name).log.read_text().count("this node was fenced") for name in cluster.clients())
        reports.append(f"{title}: {time.monotonic() - began:.1f} s, {fences} fenced so far")

    @support.long
    @support.quiet
    def test_48_nodes_form_and_survive_a_crash_a_join_a_drain_and_a_rolling_restart(self):
        cluster = self.form(48, spare=1)
        addresses = self.addresses(cluster, "n1", "n12", "n24", "n48")
        keys = [f"key:{index}" for index in range(10_000)]
        checker = Checker(keys)
        load.fill(checker, addresses, keys, seed=support.seed)
        with load.Load(addresses, keys, checker, seed=support.seed, pause=0.02) as running:
            with self.change(cluster, "crash and return"):
                cluster.kill("n7")
                running.progress(400)
                cluster.start("n7")
            with self.change(cluster, "join"):
                cluster.start("n49")
            with self.change(cluster, "drain"):
                cluster.drain("n30")
            with self.change(cluster, "restart --all"):
                done = cluster.run("restart", "--all", via="n1", timeout=900)
                self.assertEqual(done.returncode, 0, done.stdout[-1000:] + done.stderr)
            running.progress(100)
        last = load.sweep(checker, addresses, keys)
        self.report(running.counts, checker, "load")
        self.assertEqual((running.broken, last.errors), ([], 0))
        self.assert_true_to(checker, cluster)
        self.assertEqual(quarantines(cluster), [])
        with ClusterWatch(cluster, interval=1).running() as watch:
            for _ in range(5):
                load.sweep(checker, addresses, keys)
        self.assertEqual(watch.voter_changes(), 0, "the voters have come to rest")

    @support.long
    @support.quiet
    def test_one_of_12_encrypted_nodes_with_32_workers_restarts_hot_and_all_links_return(self):
        count, workers = 12, 32
        key = nodes.generate_key(support.henge, pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "key"))
        cluster = self.form(count, workers=workers, arguments=("--cluster-key-file", str(key)))
        checker, keys = self.filled(cluster, 1000)

        def total(metric):
            return sum(cluster.metrics(name)[metric] for name in cluster.clients())

        voter = next(name for name in cluster.clients() if cluster.metrics(name)["henge_voting"])
        other = next(name for name in cluster.clients() if not cluster.metrics(name)["henge_voting"])
        # All members' workers call a restarted node at once, so the kernel has to queue as many calls as it can.
        listener = subprocess.check_output(["ss", "-Hltn", f"sport = :{cluster.node(other).cluster[1]}"], text=True)
        self.assertEqual(listener.split()[2], pathlib.Path("/proc/sys/net/core/somaxconn").read_text().strip())
        fences = total("henge_lives_ended_total")
        for name in (other, voter):
            # The smallest sample has no short-lived connection, such as a membership exchange.
            wanted = min(link_count(cluster, name) for _ in range(5))
            # Each worker, the control thread and the replication thread have a link with every other node.
            self.assertGreaterEqual(wanted, (count - 1) * (workers + 2))
            began = time.monotonic()
            done = cluster.run("restart", via=name)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr + cluster.log_tail(name))

            def has_all_links(name=name, wanted=wanted):
                return link_count(cluster, name) >= wanted

            nodes.poll("all links", time.monotonic() + 10, has_all_links)
            reports.append(f"{name} has restarted and has {wanted} links after {time.monotonic() - began:.1f} s")
            cluster.wait_settled(timeout=PATIENCE_SECONDS)
        self.assertEqual(total("henge_lives_ended_total"), fences)
        self.assertEqual(quarantines(cluster), [])
        self.assert_all_there(cluster, checker, keys)

    @support.long
    @support.quiet
    def test_24_nodes_stay_within_their_memory_while_peers_do_not_read(self):
        self.shrink_socket_buffers()
        # The long delay keeps the paused nodes in the cluster, so that the others go on sending to them.
        cluster = self.form(24, workers=4, arguments=("--fence-delay", "10s"))
        generator = Generator(pathlib.Path(cluster.henge).parent)
        voters = [name for name in cluster.clients() if cluster.metrics(name)["henge_voting"]]
        paused = [name for name in cluster.clients() if name not in voters][:16]
        active = {name: address for name, address in cluster.clients().items() if name in voters[:2]}
        # Unused memory of the store would hide as much overhead.
        FullCache(generator, 12 * MEMORY_BYTES, seed=support.seed, values=Values.of(20_000)).fill(active, 1.2)
        reads = [LargeReads(Gets(8, 64, 1_000_000), cluster.node(name).client, MEMORY_BYTES) for name in paused]
        backlogs = []

        def has_backlog():
            backlogs.extend(cluster.metrics(name)["henge_link_backlog_bytes"] for name in active)
            return max(backlogs) > 4 * MIB

        with MemoryWatch(cluster.process_ids).running() as memory, contextlib.ExitStack() as stack:
            with flood(generator, active, 8 * MEMORY_BYTES, seconds=4, seed=support.seed):
                for name, gets in zip(paused, reads, strict=True):
                    stack.enter_context(gets.sent())
                    cluster.pause(name)
                nodes.poll("a backlog", time.monotonic() + 30, has_backlog)
            for name in paused:
                cluster.resume(name)
            cluster.wait_settled(timeout=PATIENCE_SECONDS)
        over = memory.peak_bytes - MEMORY_BYTES
        reports.append(f"{over // MIB} MiB over --memory; backlog of at least {max(backlogs) // MIB:.0f} MiB")
        self.assertLessEqual(over // MIB, OVERHEAD_BYTES // MIB)


@support.long
class LargeNodes(ClusterTest):
    def test_a_resync_on_several_threads_copies_every_item_under_load(self):
        cluster = self.cluster(2, start=False, workers=8)
        cluster.start_first(1, PATIENCE_SECONDS)
        keys = [f"key:{index}" for index in range(2000)]
        checker, session = Checker(keys), self.session(cluster, "n1")
        for key in keys:
            self.assertTrue(load.write(checker, session, key, 30_000))
        with load.Load(cluster.clients(), keys, checker, seed=support.seed, mix=load.Mix(deletes=0), pause=0.002):
            cluster.start("n2")
            cluster.wait_ready()
            cluster.wait_settled()
        cluster.drain("n1")
        self.assert_all_there(cluster, checker, keys)

    def test_doctor_warns_when_the_members_outgrow_the_limit_on_open_files(self):
        cluster = self.cluster(2, start=False, workers=8)
        # Enough for a single node. In a user namespace, not even root can raise it.
        cluster.launcher = lambda node: ["prlimit", "--nofile=2060", "unshare", "--user", "--map-root-user"]
        cluster.start_first(1, PATIENCE_SECONDS)
        self.assertNotIn("open file limit", json.dumps(cluster.status("n1")))
        cluster.start("n2")

        def warns():
            return "the open file limit on n1 and n2" in cluster.run("doctor", "-o", "json", via="n1").stdout

        nodes.poll("the warning", time.monotonic() + 30, warns)

    def test_the_limit_on_gateway_links_is_a_setting(self):
        cluster = self.cluster(1, arguments=("--max-gateway-links", "7"))
        self.assertEqual(cluster.metrics("n1")["henge_gateway_links_limit"], 7)
