"""Real client libraries whose items are on disk."""

from __future__ import annotations

import contextlib
import time

import support
from disk_tier import DiskTierTest
from harness import disk, nodes
from harness.gateways import WITHOUT_LOCAL_READS, Gateway
from recorder import Recorder
from support import reports
from test_clients import FEATURES, Program, Table, build, libraries

# The libraries have timeouts and short expiry times. A wait that ends early only tests less.
DEMOTION_SECONDS = 0.05


class DemotingProxy(Recorder):
    """Holds each request back until the node has moved all items to its disk."""

    def __init__(self, targets: list[tuple[str, int]], node: disk.Statistics):
        super().__init__(targets)
        self._node = node

    def _keep(self, data: bytes, asks: bool) -> None:
        if asks:
            with contextlib.suppress(nodes.ClusterError):
                nodes.poll("all items on disk", time.monotonic() + DEMOTION_SECONDS, self._node.is_all_on_disk, 0.001)


class LibrariesTest(DiskTierTest):
    @support.long
    def test_every_library_uses_items_on_disk_directly_and_through_a_gateway(self) -> None:
        cluster = self.tiered(1, "400M", forced=True, memory="64M")
        node, gateway = cluster.node("n1"), self.enterContext(Gateway(cluster, launcher=WITHOUT_LOCAL_READS))
        statistics = self.enterContext(disk.Statistics(node.client))
        proxy = self.enterContext(DemotingProxy([node.client, gateway.client], statistics))
        build(cluster.directory)
        # collectd reads only statistics.
        chosen = [each for each in libraries(cluster.directory) if each.name != "collectd"]
        table, reads = Table(), {}
        for number, library in enumerate(chosen):
            before = disk.cluster_total(cluster, disk.READS)
            writer = (support.seed + number) % 2
            with contextlib.closing(Program(library, proxy.addresses, cluster.directory / "library.log")) as program:
                table.add(program, "rounds", program.round(writer, 1 - writer, f"disk{number}", [*FEATURES, "flush"]))
            reads[library.title] = disk.cluster_total(cluster, disk.READS) - before
        reports.append(f"{len(chosen)} programs, each with {min(reads.values())} to {max(reads.values())} disk reads")
        self.assertEqual([line for failure in table.failures for line in failure.lines()], [], f"seed {support.seed}")
        self.assertEqual([title for title, count in reads.items() if not count], [], "read nothing from the disk")
        self.assertEqual(disk.cluster_total(cluster, disk.UNREADABLE), 0)
