"""Hot restarts on full disks and limited kernels, with changed listeners, and beside a drain."""

from __future__ import annotations

import json
import pathlib
import re
import signal
import socket
import ssl
import subprocess
import time

import jobs
import skips
import support
import test_disks
from harness import clocks, nodes, ports
from harness.bench_restarts import allow_connections
from harness.gateways import Gateway
from harness.nodes import Cluster
from released import directories, releases
from test_hot_restart import HotRestarts
from test_tls import Authority, SecuredTalk
from test_users import Talk, is_closed

LIMITED_KERNEL = pathlib.Path(__file__).resolve().with_name("limited_kernel.c")
REFUSED = 4


def answers(talk: Talk) -> bool:
    try:
        return talk.ask("mn") == "MN"
    except (EOFError, ConnectionError):
        return False


class FullDiskTest(HotRestarts):
    def make(self, count: int, **options) -> Cluster:
        return test_disks.SmallDisks(support.henge, count, **options)

    @support.long
    def test_a_restart_on_a_full_disk_is_refused_until_there_is_space(self) -> None:
        cluster = self.cluster(1)
        node, filler = cluster.node("n1"), cluster.inside("n1") / "filler"
        talk = self.talk(node.client)
        talk.set("key", "value")
        with self.assertRaisesRegex(OSError, "No space left"), open(filler, "wb", buffering=0) as file:
            while True:
                file.write(bytes(4096))
        for flag in ("--dry-run", "--force"):
            self.assertIn("(ENOSPC); free space", self.restart(cluster, flag, code=REFUSED))
        cluster.signal("n1", signal.SIGUSR2)
        nodes.poll("the refusal", time.monotonic() + 30, lambda: node.log.read_text().count("restart refused") == 2)
        filler.unlink()
        self.restart(cluster)
        self.assertEqual((self.takeovers(cluster, "n1"), talk.get("key")), (1, "value"))


class CompatibleTest(HotRestarts):
    """`henge version --compatible` of a program that is not installed yet, and `doctor` once it is."""

    def check(self, cluster: Cluster, code: int) -> str:
        done = cluster.run("version", "--compatible", via="n1")
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr

    def test_the_check_fails_for_what_would_refuse_the_restart(self) -> None:
        cluster, file, link = self.configured(1)
        self.assertEqual(self.check(cluster, 0), "")
        # The installed program accepts everything.
        link.unlink()
        link.write_text("""#!/bin/sh\necho 'preflight: {"keepsStore": true}'\n""")
        link.chmod(0o755)
        key = nodes.generate_key(support.henge, cluster.directory / "new.key")
        with socket.create_server(("127.0.0.1", 0)) as taken:
            for text, reason in (
                ('[log]\nlevel = "loud"\n', "log.level"),
                ("witness = true\n", "witness"),
                (f'[cluster]\nkey-file = "{key}"\n', "cluster.key-file has changed"),
                (f'[admin]\nmetrics-listen = "127.0.0.1:{taken.getsockname()[1]}"\n', "in use"),
            ):
                file.write_text(text)
                self.assertRegex(self.check(cluster, REFUSED), f"this program would not start: .*{reason}")

        # It may not know settings that were added for the new one.
        file.write_text("")
        link.write_text("#!/bin/sh\necho unknown key\nexit 2\n")
        self.assertEqual(self.check(cluster, 0), "")

    def test_the_check_fails_if_the_default_client_port_would_move_to_loopback(self) -> None:
        if not jobs.have_namespaces():
            raise skips.forced("needs a network namespace for the default port")
        cluster = self.cluster(1, start=False)
        node, file, usual = cluster.node("n1"), cluster.directory / "henge.toml", cluster.command
        file.write_text('[client]\nlisten = "0.0.0.0"\n')
        flag = ("--listen", node.client_address)
        cluster.command = lambda each: [*(word for word in usual(each) if word not in flag), "--config", str(file)]
        self.up(cluster)
        self.check(cluster, 0)
        file.write_text("")
        self.assertRegex(self.check(cluster, REFUSED), "this program would not start: client.listen is not set")

    def test_doctor_names_a_node_that_runs_another_program_than_the_installed_one(self) -> None:
        cluster, _, link = self.configured(1)
        self.assertNotIn("installed", cluster.run("doctor", via="n1").stdout)
        self.install_other_store_format(cluster, link)
        self.assertRegex(cluster.run("doctor", via="n1").stdout, f"n1: .* the installed {link}")


class OldReleaseTest(support.ClusterTest):
    """The question that a running node asks the installed program before a hot restart."""

    def preflight(self, release: str, count: int) -> subprocess.CompletedProcess[str]:
        cluster = self.cluster(count, start=False)
        directories.restore(release, cluster)
        request = {"manifestVersion": 1, "storeFormat": 1, "shardCount": 1, "sockets": [], "fixed": {}}
        program, *arguments = cluster.command(cluster.node("n1"))
        command = [program, f"--preflight={json.dumps(request)}", *arguments]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)

    @releases.each(releases.since("0.3")[:-1])
    def test_a_node_of_a_release_is_told_to_finalize_the_latest_first(self, release: str) -> None:
        for count in (1, 3):
            done = self.preflight(release, count)
            self.assertEqual(done.returncode, 2)
            self.assertIn(f"to {releases.LATEST} and run 'henge upgrade finalize' first", done.stderr)

    def test_a_node_of_the_latest_release_may_restart_once_it_is_finalized(self) -> None:
        for count in (1, 3):
            done = self.preflight(releases.LATEST, count)
            self.assertEqual(done.returncode, 0, done.stderr)


@support.long
class LimitedKernelTest(HotRestarts):
    def lacking(self, feature: str) -> Cluster:
        cluster = self.cluster(1, start=False)
        library = clocks.build(cluster.directory, LIMITED_KERNEL)
        cluster.launcher = lambda _: ["env", f"LD_PRELOAD={library}", f"LACKS={feature}"]
        return self.up(cluster)

    def crowd(self, cluster: Cluster) -> list[Talk]:
        """More connections than one message can pass on."""
        talks = [self.talk(cluster.node("n1").client) for _ in range(300)]
        self.assertTrue(all(map(answers, talks)))
        self.assertEqual(talks[0].set("key", "value"), "STORED")
        return talks

    def test_a_restart_works_where_the_peek_offset_is_ignored(self) -> None:
        cluster = self.lacking("peek-offset")
        talks = self.crowd(cluster)
        self.restart(cluster, "--timeout", "30s")
        self.assertEqual({talk.get("key") for talk in talks}, {"value"})

    def test_too_many_connections_are_refused_and_force_closes_only_the_surplus(self) -> None:
        cluster = self.lacking("send-buffer")
        talks = self.crowd(cluster)
        refusal = re.search(r"only (\d+) of the 300 client connections", self.restart(cluster, code=REFUSED))
        self.assertTrue(refusal and all(map(answers, talks)))
        self.restart(cluster, "--force")
        self.assertEqual(sum(map(answers, talks)), int(refusal[1]))
        self.assertEqual(self.talk(cluster.node("n1").client).get("key"), "value")

    def test_the_store_counts_as_resident_without_huge_pages_and_is_not_dumped(self) -> None:
        cluster = self.lacking("collapse")
        node = cluster.node("n1")
        talk = self.talk(node.client)
        for index in range(100):
            self.assertEqual(talk.set(f"key:{index}", "x" * 1_000_000), "STORED")
        nodes.poll("the notice", time.monotonic() + 30, lambda: "huge pages" in node.log.read_text())
        self.assertEqual(node.log.read_text().count("huge pages"), 1)
        before = cluster.metrics("n1")["process_resident_memory_bytes"]
        self.restart(cluster)
        self.assertAlmostEqual(cluster.metrics("n1")["process_resident_memory_bytes"], before, delta=50e6)
        self.assertGreater(before, 100e6)
        mappings = pathlib.Path(f"/proc/{node.process.pid}/smaps").read_text()
        flags = re.findall(r"memfd:henge-store.*?VmFlags:([^\n]*)", mappings, re.S)
        self.assertEqual({"dd" in each.split() for each in flags}, {True})


class ManyConnectionsTest(HotRestarts):
    @support.long
    def test_idle_connections_survive_restarts_in_a_row_and_no_event_loop_is_left(self) -> None:
        allow_connections(3000)
        cluster = self.cluster(1, arguments=("--max-connections", "3100"))
        talks = [self.talk(cluster.node("n1").client) for _ in range(3000)]
        self.assertTrue(all(map(answers, talks)))

        def event_loops() -> int:
            process = cluster.process_ids()["n1"]
            return sum("eventpoll" in str(link.resolve()) for link in pathlib.Path(f"/proc/{process}/fd").iterdir())

        before = event_loops()
        for _ in range(3):
            self.restart(cluster)
        self.assertTrue(all(map(answers, talks)))
        nodes.poll("the end of the old event loops", time.monotonic() + 10, lambda: event_loops() <= before)


@support.long
class ChangedListenersTest(HotRestarts):
    def test_nodes_and_gateways_close_the_connections_of_a_listener_that_is_gone(self) -> None:
        cluster, file, _ = self.configured(1)
        gateway_file = cluster.directory / "gateway.toml"
        gateway_file.touch()
        gateway = self.enterContext(Gateway(cluster, arguments=("--config", str(gateway_file))))
        authority = Authority(cluster.directory, "authority")
        certificate, trust = authority.sign("server"), ssl.create_default_context(cafile=str(authority.certificate))
        tls = f'tls-certificate = "{certificate}"\ntls-key = "{certificate}"\n'
        for settings, client, restart in (
            (file, cluster.node("n1").client, lambda: self.restart(cluster)),
            (gateway_file, gateway.client, lambda: gateway.run("restart")),
        ):
            path, secured = f"{settings}.sock", ("127.0.0.1", ports.free(1)[0])
            settings.write_text(f'[client]\nunix-socket = "{path}"\n')
            restart()
            local, plain = self.talk(path), self.talk(client)
            self.assertEqual((local.set("key", "value"), plain.get("key")), ("STORED", "value"))
            settings.write_text(f'[client]\nlisten-tls = "{ports.text_of(secured)}"\n{tls}')
            restart()
            self.assertTrue(is_closed(local.socket, 10))
            private = SecuredTalk(secured, trust)
            self.addCleanup(private.close)
            self.assertEqual((plain.get("key"), private.get("key")), ("value", "value"))

    def test_a_plain_port_that_becomes_a_tls_port_keeps_no_plain_connection(self) -> None:
        cluster = self.cluster(1, start=False)
        node, file, usual = cluster.node("n1"), cluster.directory / "henge.toml", cluster.command
        file.write_text(f'[client]\nlisten = "{node.client_address}"\n')
        flag = ("--listen", node.client_address)
        cluster.command = lambda each: [*(word for word in usual(each) if word not in flag), "--config", str(file)]
        self.up(cluster)
        plain = self.talk(node.client)
        self.assertEqual(plain.set("key", "value"), "STORED")
        certificate = Authority(cluster.directory, "authority").sign("server")
        file.write_text(
            f'[client]\nlisten = "none"\nlisten-tls = "{node.client_address}"\n'
            f'tls-certificate = "{certificate}"\ntls-key = "{certificate}"\n'
        )
        self.restart(cluster)
        self.assertTrue(is_closed(plain.socket, 10))

    def test_the_command_follows_a_restart_that_moves_the_admin_socket(self) -> None:
        cluster, file, _ = self.configured(1)
        for number, flags in enumerate(([], ["--all"])):
            path = cluster.directory / f"moved{number}.sock"
            file.write_text(f'[admin]\nsocket = "{path}"\n')
            self.restart(cluster, *flags)
            cluster.socket = lambda _, path=path: f"unix:{path}"
        self.assertEqual(self.takeovers(cluster, "n1"), 2)


class RestartBesideDrainTest(HotRestarts):
    @support.long
    def test_a_restart_of_all_nodes_skips_a_node_that_is_drained_meanwhile(self) -> None:
        cluster = self.cluster(start=False)
        # The preflight of n2, whose turn is first, takes until the drain has begun.
        program, hold, usual = cluster.directory / "henge", cluster.directory / "hold", cluster.command
        program.symlink_to(cluster.henge)
        cluster.command = lambda node: [str(program) if node.name == "n2" else cluster.henge, *usual(node)[1:]]
        self.up(cluster)
        program.unlink()
        program.write_text(f'#!/bin/sh\nwhile [ -e {hold} ]; do sleep 0.02; done\nexec {cluster.henge} "$@"\n')
        program.chmod(0o755)
        hold.touch()
        self.restart(cluster, "--all", "--detach")
        self.assertEqual(cluster.run("drain", "n3", "--force", "--detach", via="n1").returncode, 0)
        hold.unlink()
        self.assertEqual(cluster.wait_exit("n3", 120), 0)

        def ended() -> list[dict]:
            tasks = json.loads(nodes.http_get(cluster.node("n1").admin, "/v1/tasks")[1])["tasks"]
            return [task for task in tasks if task["node"] == "all" and task["state"] != "running"]

        (task,) = nodes.poll("the end of the task", time.monotonic() + 120, ended)
        self.assertEqual((task["state"], task["done"], task["total"]), ("done", 2, 2), task)
        self.assertEqual([self.takeovers(cluster, name) for name in ("n1", "n2", "n3")], [1, 1, 0])
