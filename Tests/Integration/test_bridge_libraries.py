"""The procedure of docs/migrating.md, there and back: three memcached servers, three nodes and six libraries."""

from __future__ import annotations

import concurrent.futures
import contextlib
import random
import subprocess
import threading
import time

import pool_load
import skips
import support
from harness import bridges, memcached, nodes, ports
from harness.bench_servers import Process
from harness.gateways import Gateway
from test_users import Talk

SERVERS = (1, 2, 3)
# The servers' names lead to one of these networks.
POOL, BRIDGES = "127.0.1", "127.0.2"


@support.quiet
class MigrationTest(support.ClusterTest):
    def setUp(self) -> None:
        if subprocess.run(["unshare", "-m", "true"], capture_output=True, check=False).returncode != 0:
            raise skips.forced("it needs mount namespaces")
        self.dice = random.Random(support.seed)
        self.nodes = self.cluster(3)
        self.gateway = self.enterContext(Gateway(self.nodes))
        self.port = ports.free(1)[0]
        self.bridges = [self.start_pair(number) for number in SERVERS]
        self.applications = [pool_load.Application(*each) for each in pool_load.commands(self.nodes.directory).items()]
        for application in self.applications:
            for instance in application.instances:
                self.addCleanup(instance.close)
        self.roll(POOL)
        for application in self.applications:
            application.fill()
        self.plant_leftovers()

    def start_pair(self, number: int) -> bridges.Bridge:
        host = f"{POOL}.{number}"
        old = Process([memcached.PROGRAM, "-l", host, "-p", str(self.port), "-t", "2"], self.port, None, host=host)
        self.addCleanup(old.end)
        old.wait()
        directory, listen = self.nodes.directory / f"mc{number}", (f"{BRIDGES}.{number}", self.port)
        bridge = bridges.Bridge(support.henge, directory, old.address, self.gateway.client, listen=listen)
        return self.enterContext(bridge)

    def plant_leftovers(self) -> None:
        """Outdated copies on the wrong servers, as after a client's failover."""
        for number in SERVERS:
            with contextlib.closing(Talk((f"{POOL}.{number}", self.port))) as talk:
                for application in self.applications:
                    for index in range(0, pool_load.KEYS, 10):
                        talk.ask(f"add {application.session(index)} 0 0 1\r\n0")

    def roll(self, network: str, addresses: list[str] | None = None) -> None:
        """Restarts one instance at a time, so that each library uses both routes for a while."""
        hosts = self.nodes.directory / f"hosts-{network}"
        if not hosts.exists():
            hosts.write_text("".join(f"{network}.{number} mc{number}\n" for number in SERVERS))
        for index in (0, 1):
            for application in self.applications:
                application.instances[index].deploy(hosts, addresses or [f"mc{each}:{self.port}" for each in SERVERS])

    def progress(self) -> None:
        """Waits for a series of requests without an error from every library."""

        def is_steady() -> bool:
            marks = [(each, each.requests + 60, each.errors.total()) for each in self.applications]
            nodes.poll("the load", time.monotonic() + 60, lambda: all(each.requests > goal for each, goal, _ in marks))
            return all(each.errors.total() == errors for each, _, errors in marks)

        nodes.poll("the end of the errors", time.monotonic() + 120, is_steady)

    def turn(self, *command: str, kills: bool) -> None:
        for bridge in self.bridges:
            bridges.run([bridge], *command)
            if kills:
                bridge.kill()
                bridge.start()
        if kills:
            victim = self.dice.choice(self.nodes.nodes).name
            self.nodes.kill(victim)
            self.progress()
            self.nodes.start(victim)
            self.nodes.wait_ready()
            self.nodes.wait_settled()
        self.progress()

    def finish(self) -> None:
        owners = {application.library: application for application in self.applications}
        # Each key is read by its own application, so the planted leftovers stay behind.
        for key in bridges.run(self.bridges, "keys", "--include-duplicates").splitlines():
            owners[key.partition(":")[0]].warm(key)
        bridges.run(self.bridges, "finish", "--yes")

    def migrate(self, *, kills: bool) -> None:
        self.roll(BRIDGES)
        for command in ("switch", "back", "switch"):
            self.turn(command, kills=kills)
        self.finish()
        self.roll(BRIDGES, [ports.text_of(self.gateway.client)])
        self.progress()
        self.roll(BRIDGES)
        self.turn("back", "--yes", kills=kills)
        self.finish()
        self.roll(POOL)

    def play(self, *, kills: bool) -> None:
        stop = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(2 * len(self.applications)) as pool:
            workers = [
                pool.submit(application.work, instance, random.Random(self.dice.random()), stop)
                for application in self.applications
                for instance in application.instances
            ]
            try:
                self.migrate(kills=kills)
            finally:
                stop.set()
            for worker in workers:
                worker.result()
        for each in self.applications:
            each.check_all()
            support.reports.append(f"{each.library}: {each.requests} requests, {each.errors.total()} errors")
        self.assertEqual([text for each in self.applications for text in each.violations], [], f"seed {support.seed}")

    @support.long
    def test_a_calm_migration_has_no_error_and_loses_nothing(self) -> None:
        self.play(kills=False)
        self.assertEqual({each.library: each.errors for each in self.applications if each.errors}, {})

    @support.long
    def test_the_checks_notice_a_change_of_address_without_bridges(self) -> None:
        application = self.applications[0]
        application.check_all()
        application.instances[0].deploy(self.nodes.directory / f"hosts-{POOL}", [ports.text_of(self.gateway.client)])
        application.check_all()
        application.fill()
        application.instances.reverse()
        application.check_all()
        kinds = {text.partition(":")[0] for text in application.violations}
        self.assertEqual(kinds, {"stale", "lost", "miscounted", "granted twice"})

    @support.long
    def test_kills_of_bridges_and_nodes_cause_errors_but_no_wrong_result(self) -> None:
        self.play(kills=True)
        self.assertTrue(any(each.errors for each in self.applications))
