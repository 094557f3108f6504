"""Real client libraries: what one writes through a node it reads through another, whatever happens to a third.

Each library is a small program of `clients/`, in its own language; `clients/rounds.py` tells how it is spoken to. The
same programs run against one memcached with `run.py --memcached`: what fails there is not Henge's fault.
"""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import pathlib
import random
import re
import shutil
import subprocess
import tempfile
import threading
import time
from typing import Any, Callable, Iterator

import pymemcache.client.base
import recorder
import support
import test_tls
import test_users
from harness import memcached, nodes, ports
from harness.nodes import Cluster, Node
from harness.ports import text_of
from support import ClusterTest, reports

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
CLIENTS = HERE / "clients"
# Where `ops/setup` puts the libraries that Debian has no package of.
ENVIRONMENT = ROOT / ".build" / "clients-python" / "bin" / "python"
JAR = "/usr/share/java/spymemcached.jar"
PYTHON = "/usr/bin/python3"
# Debian has the sources of Go libraries where they were before there were modules.
GO = {
    "GO111MODULE": "off",
    "GOPATH": "/usr/share/gocode",
    "GOCACHE": str(ROOT / ".build" / "go-cache"),
    "GOFLAGS": "",
}
EXAMPLES = ROOT / "cluster" / "examples"
EXAMPLE_SAYS = """\
asking the database
tea
tea
asking the database
green tea
the offer is over
visitor 1
visitor 2
"""

FEATURES = (
    "values sizes packed multi add replace append cas incr touch gat delete deletes expiry quiet fetch stats version"
).split()
# What a library or two have beyond that.
RARE = ("lease", "early", "stale", "race", "exist", "discovery", "dump")
# Those that name or ask all nodes: only while all are there. One memcached knows no others, and lists a new key late.
ALL_NODES = ("discovery", "dump")
# Of a command whose node is lost in the middle of it, a client may hear that nobody knows, or, where it was repeated,
# what the second time gave. These are repeated, and a second time gives the same.
REPEATABLE = ("values", "sizes", "packed", "multi", "stats", "version")
ROUND_SECONDS = 60.0
# Failures a library of which the report has the bytes.
TOLD_IN_BYTES = 3
# When a round was, as the report counts them.
WHOLE, DRAINED, KILLED = "rounds in a whole cluster", "rounds while n3 drained", "rounds while n3 was killed"


@dataclasses.dataclass
class Library:
    name: str
    protocol: str
    command: list[str]
    # How it says who it is, where it does.
    login: str = ""
    # What the program's environment has beyond this one's; `rounds.py` tells of it.
    environment: dict[str, str] = dataclasses.field(default_factory=dict)

    @property
    def title(self) -> str:
        return ", ".join(word for word in (self.name, self.protocol, self.login) if word)


def libraries(built: pathlib.Path) -> list[Library]:
    """All of them; `built` has those that are compiled."""

    def python(program: str, *, interpreter: str | os.PathLike[str] = PYTHON) -> list[str]:
        return [str(interpreter), str(CLIENTS / program)]

    java = ["/usr/bin/java", "-Xshare:auto", "-XX:TieredStopAtLevel=1", "-cp", f"{built}:{JAR}", "UseSpymemcached"]
    php = ["/usr/bin/php", str(CLIENTS / "use_memcached.php")]
    return [
        Library("pymemcache", "text", python("use_pymemcache.py")),
        Library("pylibmc", "text", python("use_pylibmc.py")),
        Library("pylibmc", "binary", python("use_pylibmc.py")),
        Library("binary-memcached", "binary", python("use_bmemcached.py")),
        Library("emcache", "text", python("use_emcache.py", interpreter=ENVIRONMENT)),
        Library("meta-memcache", "meta", python("use_meta_memcache.py", interpreter=ENVIRONMENT)),
        Library("django", "pymemcache-text", python("use_django.py")),
        Library("django", "pylibmc-text", python("use_django.py")),
        Library("django", "pylibmc-binary", python("use_django.py")),
        Library("dalli", "binary", ["/usr/bin/ruby", str(CLIENTS / "use_dalli.rb")]),
        Library("rails cache", "binary", ["/usr/bin/ruby", str(CLIENTS / "use_mem_cache_store.rb")]),
        Library("php-memcached", "text", php),
        Library("php-memcached", "binary", php),
        Library("spymemcached", "text", java),
        Library("spymemcached", "binary", java),
        Library("gomemcache", "text", [str(built / "use_gomemcache")]),
        Library("memcached-fast", "text", ["/usr/bin/perl", str(CLIENTS / "use_fast.pl")]),
        Library("libmemcached-tools", "text", python("use_tools.py")),
        Library("libmemcached-tools", "binary", python("use_tools.py")),
        Library("collectd", "text", python("use_collectd.py")),
    ]


def build(into: pathlib.Path) -> None:
    """Compiles what is not a script, both languages at once."""
    commands = [
        ["/usr/bin/javac", "-d", str(into), "-cp", JAR, str(CLIENTS / "UseSpymemcached.java")],
        ["/usr/bin/go", "build", "-o", str(into / "use_gomemcache"), str(CLIENTS / "use_gomemcache.go")],
    ]
    running = [
        subprocess.Popen(command, env={**os.environ, **GO}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        for command in commands
    ]
    outputs = [process.communicate()[0] for process in running]
    for process, output in zip(running, outputs):
        if process.returncode:
            raise RuntimeError(f"{' '.join(process.args)} failed\n{output}")


class Program:
    """A library that runs and waits for rounds."""

    def __init__(self, library: Library, addresses: list[tuple[str, int]], log: pathlib.Path):
        self.library = library
        self.addresses = addresses
        self.log = log
        with open(log, "wb") as errors:
            self.process = subprocess.Popen(
                [*library.command, library.protocol, *map(text_of, addresses)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                errors="replace",
                cwd=log.parent,
                env={**os.environ, **library.environment},
            )

    def close(self) -> None:
        if self.process.stdin.closed:
            return
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        try:
            self.process.wait(5)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        self.process.stdout.close()

    def round(self, writer: int, reader: int, prefix: str, features: list[str]) -> dict[str, str]:
        """The answer to each feature. A program that ends or hangs has failed in the feature it was at."""
        answers: dict[str, str] = {}
        watch = threading.Timer(ROUND_SECONDS, self.process.kill)
        watch.start()
        try:
            self.process.stdin.write(f"{writer} {reader} {prefix} {' '.join(features)}\n")
            self.process.stdin.flush()
            for line in self.process.stdout:
                name, _, answer = line.strip().partition(" ")
                if name == "done":
                    return answers
                answers[name] = answer
        except BrokenPipeError:
            pass
        finally:
            watch.cancel()
        last = self.log.read_text(errors="replace").strip()[-300:].replace("\n", " ")
        at = next((name for name in features if name not in answers), features[-1])
        return answers | {at: f"FAILED the program ended, or hung for {ROUND_SECONDS:g} s; its last words: {last}"}


@dataclasses.dataclass
class Failure:
    program: Program
    feature: str
    when: str
    # The last calls, and what they gave.
    calls: str
    # Turns of the conversation, where somebody listened to it.
    turns: list[str] = dataclasses.field(default_factory=list)

    def lines(self) -> list[str]:
        title = f"{self.program.library.title}: {self.feature}, {self.when}: {self.calls}"
        return [title, *(f"    {turn}" for turn in self.turns)]


class Table:
    """Libraries and features, and what became of each pair in all rounds together."""

    def __init__(self) -> None:
        self.cells: dict[tuple[str, str], str] = {}
        self.failures: list[Failure] = []
        self.counts: collections.Counter[str] = collections.Counter()

    def wait_for_a_round(self, when: str) -> None:
        """Until one library is through, and the others are in the middle of it."""
        nodes.poll(f"a round {when}", time.monotonic() + ROUND_SECONDS, lambda: self.counts[when])

    def add(self, program: Program, when: str, answers: dict[str, str]) -> None:
        self.counts[when] += 1
        for feature, answer in answers.items():
            place = (program.library.title, feature)
            if answer.startswith("FAILED"):
                if self.cells.get(place) != "NO":
                    self.failures.append(Failure(program, feature, when, answer.removeprefix("FAILED ")))
                self.cells[place] = "NO"
            elif self.cells.get(place) != "NO":
                self.cells[place] = "ok" if answer == "ok" else "-"

    def tell_bytes(self, bytes_of: Callable[[Program, str], list[str]]) -> None:
        """Adds the bytes of each library's first failures."""
        told: collections.Counter[str] = collections.Counter()
        for failure in self.failures:
            told[failure.program.library.title] += 1
            if told[failure.program.library.title] <= TOLD_IN_BYTES:
                failure.turns = bytes_of(failure.program, failure.feature)

    def lines(self, chosen: list[Library]) -> list[str]:
        columns = [*FEATURES, "flush"]
        width = max(len(library.title) for library in chosen)
        found = [f"{'':{width}}  {' '.join(columns)} also"]
        for library in chosen:
            cells = [f"{self.cells.get((library.title, name), '?'):{len(name)}}" for name in columns]
            rare = [(name, self.cells.get((library.title, name), "-")) for name in RARE]
            also = ", ".join(f"{name} {cell}" for name, cell in rare if cell != "-")
            found.append(f"{library.title:{width}}  {' '.join(cells)} {also}".rstrip())
        found.append(", ".join(f"{count} {what}" for what, count in self.counts.items()))
        return found


def crash_of(node: Node) -> str:
    """The beginning of what a process said when it trapped, or the end of its log."""
    text = node.log.read_text(errors="replace")
    return text[text.find("***") :][:2_000]


class ClientsTest(ClusterTest):
    # These may run against one memcached too.
    against_memcached = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.directory = pathlib.Path(tempfile.mkdtemp(prefix="henge-clients-"))
        cls.addClassCleanup(shutil.rmtree, cls.directory, ignore_errors=True)
        build(cls.directory)
        cls.libraries = [library for library in libraries(cls.directory) if support.library in library.title]

    @functools.cache
    def one_memcached(self) -> tuple[str, int]:
        return self.enterContext(memcached.Server()).address

    def start(self, library: Library, addresses: list[tuple[str, int]]) -> Program:
        program = Program(library, addresses, self.directory / f"{library.title}.log")
        self.addCleanup(program.close)
        return program

    @support.long
    # Twenty programs saturate the cores.
    @support.quiet
    def test_every_library_writes_through_one_node_and_reads_through_another(self) -> None:
        table = Table()
        try:
            if support.against_memcached:
                programs = [self.start(library, [self.one_memcached()] * 3) for library in self.libraries]
                self.rounds_when_all_is_well(programs, table, "rounds with one memcached", [(0, 1)])
            else:
                self.rounds_in_a_cluster(table)
        finally:
            # Also of what was cut short.
            reports.extend(table.lines(self.libraries))
            reports.extend(line for failure in table.failures for line in failure.lines())
        self.assertEqual(len(table.failures), 0, "features that failed")

    def test_libraries_log_in_and_speak_tls_wherever_they_can(self) -> None:
        """Each has a tenant of its own, by SASL, a text login, or a certificate's name."""
        if support.against_memcached:
            self.skipTest("memcached has neither users nor certificates here")
        sasl = ["binary-memcached", "pylibmc", "dalli", "rails cache", "php-memcached", "spymemcached"]
        known = {(library.name, library.protocol): library for library in self.libraries}
        wanted = [(name, "binary", "SASL") for name in sasl] + [
            ("emcache", "text", "login"),
            ("emcache", "text", "login and TLS"),
            # Not Dalli 3.0: by TLS it cannot get several keys, since it asks its socket for what only plain ones have.
            ("binary-memcached", "binary", "SASL and TLS"),
            ("pymemcache", "text", "certificate"),
        ]
        place = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-clients-")))
        authority = test_tls.Authority(place, "authority")
        server = authority.sign("henge")
        chosen, lines = [], []
        for number, (name, protocol, login) in enumerate(wanted):
            if (library := known.get((name, protocol))) is None:
                continue
            user = f"team{number}"
            environment = {"MEMCACHE_USERNAME": user, "MEMCACHE_PASSWORD": test_users.PASSWORD}
            if "TLS" in login:
                environment["MEMCACHE_CA"] = str(authority.certificate)
            if login == "certificate":
                environment = {
                    "MEMCACHE_CA": str(authority.certificate), "MEMCACHE_CERTIFICATE": str(authority.sign(user)),
                }
            chosen.append(dataclasses.replace(library, login=login, environment=environment))
            lines.append(user)
        users = place / "users"
        for user in lines:
            test_users.edit(users, "add", user, "--tenant", user)
        files = ("--users-file", users, "--tls-certificate", server, "--tls-key", server)
        arguments = (*map(str, files), "--tls-client-ca", str(authority.certificate))
        cluster = self.cluster(start=False, arguments=arguments)
        secured = [("127.0.0.1", port) for port in ports.free(len(cluster.nodes))]
        for node, address in zip(cluster.nodes, secured):
            node.arguments = [*node.arguments, "--listen-tls", text_of(address)]
        cluster.start_all()
        cluster.wait_ready()
        cluster.wait_settled()
        table = Table()
        plain = [node.client for node in cluster.nodes]
        programs = [self.start(one, secured if "MEMCACHE_CA" in one.environment else plain) for one in chosen]
        try:
            self.rounds_when_all_is_well(programs, table, WHOLE, [(0, 1), (1, 2), (2, 0)])
        finally:
            reports.extend(table.lines(chosen))
            reports.extend(line for failure in table.failures for line in failure.lines())
        self.assertEqual(len(table.failures), 0, "features that failed")

    def rounds_in_a_cluster(self, table: Table) -> None:
        cluster = self.cluster()
        programs = [self.start(library, [node.client for node in cluster.nodes]) for library in self.libraries]
        self.rounds_when_all_is_well(programs, table, WHOLE, [(0, 1), (1, 2), (2, 0)])
        table.tell_bytes(self.bytes_of)
        for node in cluster.nodes:
            self.assertTrue(node.running, f"{node.name} has ended\n{crash_of(node)}")
        # A program that hung was ended, and has its row.
        programs = [program for program in programs if program.process.poll() is None]
        if programs:
            self.rounds_while_a_node_goes(programs, table, cluster)

    def rounds_when_all_is_well(
        self, programs: list[Program], table: Table, when: str, pairs: list[tuple[int, int]]
    ) -> None:
        with self.rounds(programs, table, when, pairs):
            pass
        # One after the other, since it takes the others' keys too.
        for program in programs:
            table.add(program, when, program.round(0, 1, program.library.protocol, ["flush"]))

    def rounds_while_a_node_goes(self, programs: list[Program], table: Table, cluster: Cluster) -> None:
        """First by a drain and then, once the cluster is whole again, by a kill."""
        with self.rounds(programs, table, DRAINED, [(0, 1), (1, 0)]):
            table.wait_for_a_round(DRAINED)
            done = cluster.run("drain", "n3", via="n1")
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            self.assertEqual(cluster.wait_exit("n3", 30), 0, cluster.log_tail("n3"))
        cluster.start("n3")
        # How long that takes is for other tests to say.
        cluster.wait_ready(["n3"], timeout=120)
        cluster.wait_settled(timeout=120)
        with self.rounds(programs, table, KILLED, [(0, 1), (1, 0)]):
            table.wait_for_a_round(KILLED)
            cluster.kill("n3")
            nodes.poll(
                "n3 down",
                time.monotonic() + 30,
                lambda: all(cluster.member("n3", via)["liveness"] == "down" for via in ("n1", "n2")),
            )

    @contextlib.contextmanager
    def rounds(self, programs: list[Program], table: Table, when: str, pairs: list[tuple[int, int]]) -> Iterator[None]:
        """Lets all libraries do rounds side by side: one for each pair at least, the last begun after the context."""
        over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(len(programs)) as threads:
            running = [threads.submit(self.work, program, table, when, pairs, over) for program in programs]
            try:
                yield
            finally:
                over.set()
        for one in running:
            one.result()

    def work(
        self, program: Program, table: Table, when: str, pairs: list[tuple[int, int]], over: threading.Event
    ) -> None:
        chance = random.Random(f"{support.seed} {program.library.title} {when}")
        asked = [name for name in (*FEATURES, *RARE) if when == WHOLE or name not in ALL_NODES]
        number, last, unsure = 0, False, False
        while (number < len(pairs) or not last) and program.process.poll() is None:
            last = over.is_set()
            # In an order of its own, so that a change of the cluster meets each library elsewhere.
            features = chance.sample(asked, len(asked))
            writer, reader = pairs[number % len(pairs)]
            prefix = f"{program.library.title}:{when}:{number}".replace(", ", "-").replace(" ", "-")
            answers = program.round(writer, reader, prefix, features)
            for name, answer in answers.items():
                if answer.startswith("FAILED") and when == KILLED and name not in REPEATABLE and not unsure:
                    # A library has one command under way, so this can happen to it once.
                    unsure = True
                    answers[name] = program.round(writer, reader, f"{prefix}:again", [name])[name]
                    table.counts["commands were lost with their node"] += 1
            table.add(program, when, answers)
            number += 1

    def bytes_of(self, program: Program, feature: str) -> list[str]:
        """What a feature that failed sends, and what comes back, beside what a memcached answers."""
        answer, wrong = self.listen(program.library, feature, program.addresses)
        if answer == "ok":
            return ["passed when it was asked again"]
        right = [] if feature in ALL_NODES else self.listen(program.library, feature, [self.one_memcached()] * 3)[1]
        return recorder.difference(wrong, right)

    def listen(
        self, library: Library, feature: str, addresses: list[tuple[str, int]]
    ) -> tuple[str, list[tuple[bytes, bytes]]]:
        """One feature by itself, with all that is sent and answered."""
        with recorder.Recorder(addresses) as between:
            program = self.start(library, between.addresses)
            answers = program.round(0, 1, "told", [feature])
            # Without what closing the connections adds.
            exchanges = list(between.exchanges)
            program.close()
        return answers[feature], exchanges


class ToolsTest(ClusterTest):
    """What has the nodes to itself, since it empties them or counts all keys."""

    against_memcached = True
    # The addresses of all nodes.
    addresses: list[str]

    @classmethod
    def setUpClass(cls) -> None:
        if support.against_memcached:
            cls.addresses = [text_of(cls.enterClassContext(memcached.Server()).address)]
            return
        cls.addresses = [node.client_address for node in cls.shared_cluster().nodes]

    def tool(self, *command: str, **options: Any) -> subprocess.CompletedProcess[str]:
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, **options)

    @support.long
    def test_memccapable_passes_at_every_node(self) -> None:
        for address in self.addresses:
            host, port = address.split(":")
            done = self.tool("memccapable", "-h", host, "-p", port)
            # It tells of a failure elsewhere, without a line's end here.
            results = dict(re.findall(r"((?:ascii|binary) [a-z ]+?) {2,}(\[pass\])?", done.stdout))
            failed = {name for name, passed in results.items() if not passed}
            reports.append(f"{len(results) - len(failed)} of {len(results)}")
            self.assertEqual(len(results), 54, done.stdout + done.stderr)
            # They want `delete` with a number refused, as memcached did up to 1.6.18 and does not any more.
            expected = set() if support.against_memcached else {"ascii delete", "ascii delete noreply"}
            self.assertEqual(failed, expected, done.stdout + done.stderr)

    def test_memcdump_of_all_nodes_lists_every_key_once(self) -> None:
        if support.against_memcached:
            self.skipTest("memcached lists a key only once it is a while old")
        servers = f"--servers={','.join(self.addresses)}"
        self.assertEqual(self.tool("memcflush", servers).returncode, 0)
        keys = [f"listed:{index}" for index in range(3_000)]
        library = pymemcache.client.base.Client(self.addresses[0], timeout=10, default_noreply=False)
        self.addCleanup(library.close)
        self.assertEqual(library.set_many({key: "value" for key in keys}), [])
        done = self.tool("memcdump", f"--servers={self.addresses[0]}")
        self.assertEqual(done.returncode, 0, done.stderr)
        listed = collections.Counter(done.stdout.split())
        # As `sort | uniq -d` tells them; some will do, of thousands.
        self.assertEqual([key for key, count in listed.items() if count > 1][:5], [], f"{listed.total():,} lines")
        self.assertEqual(len(listed), len(keys))
        self.assertEqual(set(listed), set(keys))
        reports.append(f"{len(keys):,} keys, each once")

    @support.long
    def test_the_examples_run_as_they_are(self) -> None:
        commands = {
            "products.rb": ["/usr/bin/ruby"],
            "rails.rb": ["/usr/bin/ruby"],
            "products.py": [PYTHON],
            "products.php": ["/usr/bin/php"],
            "Products.java": ["/usr/bin/java", "-cp", JAR],
            "products.go": ["/usr/bin/go", "run"],
        }
        self.assertEqual(sorted(path.name for path in EXAMPLES.glob("*.*")), sorted(commands))
        for number, (name, command) in enumerate(commands.items()):
            address = self.addresses[number % len(self.addresses)]
            # Another example's counter is not this one's.
            self.assertEqual(self.tool("memcflush", f"--servers={address}").returncode, 0)
            environment = {**os.environ, **GO, "MEMCACHE_SERVERS": address}
            done = self.tool(*command, str(EXAMPLES / name), env=environment)
            self.assertEqual((done.returncode, done.stdout), (0, EXAMPLE_SAYS), f"{name}: {done.stdout}{done.stderr}")
