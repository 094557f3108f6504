"""Runs every snippet of docs/clients.md against real processes, with nothing changed but the addresses.

A comment marks the lines that belong to one way to connect. Each way of each snippet becomes a program, which stores a
value, prints it, deletes it and prints the miss. Debian has no package of memjs, so its snippet runs only if NODE_PATH
leads to that library. Its syntax is always checked.
"""

from __future__ import annotations

import dataclasses
import functools
import os
import pathlib
import re
import subprocess
import tempfile
import textwrap
import time

import pymemcache.client.base
import yaml

import jobs
import skips
import support
from documents import TOP, Block, blocks
from support import ClusterTest, reports
from test_clients import ENVIRONMENT, GO, JAR, PYTHON
from test_setup import Running, applications

PAGE = "docs/clients.md"
SNIPPET_SECONDS = 120
WAYS = SOCKET, PORT = "socket", "port"
TEST_NODE = "Start a node for tests"

MARK = re.compile(rf" +(?:#|//) ({'|'.join(WAYS)})$")
SOCKET_PATH = "/run/henge-clients/shop/shop.client.sock"
GATEWAY_PORT = "11221"
# At a node without a login, these use their lines for the port, and the others those for the socket.
NODE_BY_PORT = ("emcache", "meta-memcache", "PHP", "Java", "Node.js")
LOGIN = re.compile(r", \*\*login|^(?!.*\*\*login).*(?:login|CACHE_PASSWORD|STORED).*\n", re.M)
FENCE = re.compile(r"^[ \t>]*(?:```|~~~)", re.M)

RAILS = """require 'rails'
class Shop < Rails::Application
BODY
config.eager_load = false
config.logger = Logger.new($stderr, level: :warn)
end
Shop.initialize!
Dalli.logger = Rails.logger
Rails.cache.write('greeting', 'hello', expires_in: 5.minutes)
puts Rails.cache.read('greeting'), Rails.cache.delete('greeting'), Rails.cache.read('greeting').inspect
"""
DALLI = """require 'logger'
BODY
Dalli.logger = Logger.new($stderr)
cache.set('greeting', 'hello', 300)
puts cache.get('greeting'), cache.delete('greeting'), cache.get('greeting').inspect
"""
USE_IN_PYTHON = """
cache.set("greeting", "hello", 300)
print(cache.get("greeting"), cache.delete("greeting"), cache.get("greeting"))
"""
PLAIN = "IMPORTS\nBODY" + USE_IN_PYTHON
DJANGO = f"""IMPORTS
from django.conf import settings
from django.core.cache import cache
BODY
settings.configure(CACHES=CACHES){USE_IN_PYTHON}"""
PYMEMCACHE = f"""{PLAIN}plain.add("visitors", 0)
print(plain.incr("visitors", 1), plain.delete("visitors"))
"""
EMCACHE = """import asyncio
IMPORTS
async def main():
    BODY
    await cache.set(b"greeting", b"hello", exptime=300)
    print((await cache.get(b"greeting")).value)
    await cache.delete(b"greeting")
    print(await cache.get(b"greeting"))
    await cache.close()
asyncio.run(main())
"""
PHP = """<?php
BODY
$cache->set('greeting', 'hello', 300);
echo $cache->get('greeting'), "\\n";
var_dump($cache->delete('greeting'), $cache->get('greeting'));
"""
JAVA = """IMPORTS
public class Main {
    public static void main(String[] arguments) throws Exception {
        BODY
        cache.set("greeting", 300, "hello").get();
        System.out.println(cache.get("greeting") + " " + cache.delete("greeting").get() + " " + cache.get("greeting"));
        cache.shutdown();
    }
}
"""
GOLANG = """package main
import "fmt"
IMPORTS
func main() {
    BODY
    fmt.Println(cache.Set(&memcache.Item{Key: "greeting", Value: []byte("hello"), Expiration: 300}))
    item, _ := cache.Get("greeting")
    fmt.Println(string(item.Value), cache.Delete("greeting"))
}
"""
NODE_JS = """BODY
(async () => {
  await cache.set('greeting', 'hello', { expires: 300 });
  console.log(await cached('greeting', () => 'miss', 300), await cache.delete('greeting'));
  console.log((await cache.get('greeting')).value);
  cache.close();
})();
"""
PERL = """use v5.36;
BODY
$cache->set('greeting', 'hello', 300) or die 'set failed';
say $cache->get('greeting');
$cache->delete('greeting') // die 'delete failed';
say $cache->get('greeting') // 'miss';
"""
# Listings need a right that a gateway of `henge init` lacks.
SHELL = """BODY
[ -n "${CACHE_PASSWORD-}" ] || [ "$(memcdump $options)" = greeting ]
memcrm $options greeting
memcexist $options greeting || echo miss
"""


@dataclasses.dataclass(frozen=True)
class Library:
    file: str
    command: list[str]
    # The snippet's lines replace BODY, and those that begin with `import` or `from` replace IMPORTS.
    program: str
    output: str
    ways: tuple[str, ...] = WAYS


LIBRARIES = {
    "Rails": Library("snippet.rb", ["/usr/bin/ruby"], RAILS, "hello true nil"),
    "Dalli": Library("snippet.rb", ["/usr/bin/ruby"], DALLI, "hello true nil"),
    "Django": Library("snippet.py", [PYTHON], DJANGO, "hello True None"),
    "pymemcache": Library("snippet.py", [PYTHON], PYMEMCACHE, "b'hello' True None 1 True", (SOCKET,)),
    "pylibmc": Library("snippet.py", [PYTHON], PLAIN, "hello True None"),
    "python-memcached": Library("snippet.py", [PYTHON], PLAIN, "hello 1 None", (SOCKET,)),
    "python-binary-memcached": Library("snippet.py", [PYTHON], PLAIN, "hello True None"),
    "emcache": Library("snippet.py", [str(ENVIRONMENT)], EMCACHE, "b'hello' None"),
    "meta-memcache": Library("snippet.py", [str(ENVIRONMENT)], PLAIN, "hello True None"),
    "PHP": Library("snippet.php", ["/usr/bin/php"], PHP, "hello bool(true) bool(false)"),
    "Java": Library(
        "Main.java", ["/usr/bin/java", "-XX:TieredStopAtLevel=1", "-cp", JAR], JAVA, "hello true null", (PORT,)
    ),
    "Go": Library("snippet.go", ["/usr/bin/go", "run"], GOLANG, "<nil> hello <nil>", (SOCKET,)),
    "Node.js": Library("snippet.js", ["/usr/bin/node"], NODE_JS, "hello true null", (PORT,)),
    "Perl": Library("snippet.pl", ["/usr/bin/perl"], PERL, "hello miss", (SOCKET,)),
    "Command-line tools": Library("snippet.sh", ["/bin/sh", "-eu"], SHELL, "hello miss"),
}


def way_of(line: str) -> str | None:
    mark = MARK.search(line)
    return mark[1] if mark else None


def lines_for(block: Block, way: str) -> list[str]:
    """The lines that a reader keeps; none if the snippet does not show that way."""
    lines = block.text.splitlines()
    if way not in map(way_of, lines):
        return []
    return [line for line in lines if way_of(line) in (way, None)]


def programs(way: str, libraries: dict[str, Library] = LIBRARIES) -> list[tuple[str, str]]:
    """The heading and the program of each snippet that shows this way."""
    found = []
    for block in blocks(PAGE):
        if lines := lines_for(block, way):
            imports = [line for line in lines if line.startswith(("import ", "from "))]
            body = "\n".join(line for line in lines if line not in imports)
            program = libraries[block.heading].program.replace("IMPORTS", "\n".join(imports))
            before, indent, after = re.split(r"(?m)^( *)BODY", program)
            found.append((block.heading, before + textwrap.indent(body, indent) + after))
    return found


@functools.cache
def has_memjs() -> bool:
    return subprocess.run(["/usr/bin/node", "-e", "require('memjs')"], capture_output=True, check=False).returncode == 0


def runnable(way: str, libraries: dict[str, Library] = LIBRARIES) -> list[tuple[str, str]]:
    return [each for each in programs(way, libraries) if each[0] != "Node.js" or has_memjs()]


def readdress(program: str, address: str, actual: str) -> str:
    # An address that is left as it is would send the snippet to a server that is not the test's.
    if not re.search(address, program) or re.search(r"112\d\d|/run/", re.sub(address, "", program)):
        raise AssertionError(f"an address is not recognized in:\n{program}")
    return re.sub(address, actual, program)


class Snippets(ClusterTest):
    def setUp(self) -> None:
        super().setUp()
        self.times: list[str] = []

    def assert_works(self, heading: str, program: str, address: str, actual: str, **variables: str) -> None:
        """Runs the program with the `actual` address wherever the pattern `address` matches."""
        program = readdress(program, address, actual)
        library, began = LIBRARIES[heading], time.monotonic()
        with tempfile.TemporaryDirectory(prefix="henge-client-docs-") as directory:
            pathlib.Path(directory, library.file).write_text(program)
            done = subprocess.run(
                [*library.command, library.file],
                cwd=directory,
                env={**os.environ, **GO, **variables},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=SNIPPET_SECONDS,
            )
        self.assertEqual((done.returncode, done.stdout.split()), (0, library.output.split()), f"{program}{done.stderr}")
        self.times.append(f"{heading} {time.monotonic() - began:.1f} s")


class ClientDocsTest(Snippets):
    def test_every_block_of_the_clients_page_is_run_and_each_library_shows_its_ways(self) -> None:
        found = blocks(PAGE)
        self.assertEqual(len(FENCE.findall((TOP / PAGE).read_text())), 2 * len(found), "a block is not extracted")
        unmarked = [(each.heading, each.language) for each in found if not any(lines_for(each, way) for way in WAYS)]
        self.assertEqual(unmarked, [(TEST_NODE, "sh"), (TEST_NODE, "yaml")])
        for way in WAYS:
            expected = [heading for heading, library in LIBRARIES.items() if way in library.ways]
            self.assertEqual([heading for heading, _ in programs(way)], expected, way)

    def test_the_snippet_for_node_js_parses(self) -> None:
        program = dict(programs(PORT))["Node.js"]
        subprocess.run(["/usr/bin/node", "--check"], input=program, text=True, timeout=60, check=True)

    def test_the_snippets_work_at_nodes_without_a_login_with_the_changes_that_the_page_names(self) -> None:
        cluster = self.cluster()
        client = pymemcache.client.base.Client(cluster.nodes[0].client, timeout=10, default_noreply=False)
        self.addCleanup(client.close)
        chosen = [each for each in runnable(SOCKET) if each[0] not in NODE_BY_PORT]
        chosen += [(heading, LOGIN.sub("", text)) for heading, text in runnable(PORT) if heading in NODE_BY_PORT]
        for number, (heading, program) in enumerate(chosen):
            node = cluster.nodes[number % len(cluster.nodes)]
            with self.subTest(heading):
                # The snippets share their keys.
                self.assertTrue(client.flush_all())
                if heading in NODE_BY_PORT:
                    self.assert_works(heading, program, GATEWAY_PORT, str(node.client[1]))
                else:
                    self.assert_works(heading, program, f"(unix:)?{re.escape(SOCKET_PATH)}", node.client_address)
        reports.append(", ".join(self.times))


class NodeForTestsTest(ClusterTest):
    """The snippets run unchanged, so each has a network namespace for its fixed ports."""

    USE = "printf hello > greeting; memccp --servers={0} greeting; memccat --servers={0} greeting"

    def setUp(self) -> None:
        if not jobs.have_namespaces():
            raise skips.forced("no network namespaces")
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="henge-test-node-")))
        for name in ("bin", "data"):
            (self.top / name).mkdir()
        (self.top / "bin/henge").symlink_to(os.path.abspath(support.henge))
        self.script, self.compose = (block.text for block in blocks(PAGE, TEST_NODE))

    def last_line(self, script: str, **variables: str) -> str:
        # libdispatch looks its threads up in /proc, and can trap if that belongs to another namespace.
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        done = subprocess.run(
            [*unshare, "sh", "-euc", f"ip link set lo up\n{script}"],
            cwd=self.top,
            env={"PATH": f"{self.top}/bin:{os.environ['PATH']}", **variables},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=SNIPPET_SECONDS,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout.splitlines()[-1]

    def test_the_script_starts_a_node_and_leaves_nothing_behind(self) -> None:
        (self.top / "suite").write_text(self.script + self.USE.format("127.0.0.1:11211"))
        script = "sh -eu suite; ss -Htuln; ls data"
        self.assertEqual(self.last_line(script, TMPDIR=str(self.top / "data")), "hello")

    def test_the_compose_files_command_passes_its_health_check_and_serves_other_addresses(self) -> None:
        service = yaml.safe_load(self.compose)["services"]["cache"]
        kind, *check = service["healthcheck"]["test"]
        self.assertEqual(kind, "CMD")
        port = service["ports"][0].rpartition(":")[2]
        script = f"""
            {TOP}/ops/container/entrypoint {" ".join(service["command"])} &
            until {" ".join(check)}; do kill -0 $!; sleep 0.1; done
            {self.USE.format(f"127.0.0.2:{port}")}
        """
        # The variables of the Containerfile.
        self.assertEqual(self.last_line(script, HENGE_DATA_DIR=str(self.top / "data"), _HENGE_CONTAINER="1"), "hello")


class GatewayDocsTest(Snippets, Running):
    @support.long
    def test_the_lines_for_the_socket_and_the_port_work_at_a_gateway_of_henge_init(self) -> None:
        shop = applications(self.init("--app", "shop", "--port", str(self.port)))["shop"]
        self.set_up("node", "node")
        self.set_up("shop", "web")
        own = self.local("shop")
        for way, documented, actual in (
            (SOCKET, SOCKET_PATH, str(self.top / "web" / shop["socket"])),
            (PORT, GATEWAY_PORT, shop["gateway"].partition(":")[2]),
        ):
            for heading, program in runnable(way):
                with self.subTest(heading, way=way):
                    # Each snippet has to replace this value, and to delete the key in the application's tenant.
                    self.assertEqual(own.set("greeting", "old"), "STORED")
                    self.assert_works(heading, program, re.escape(documented), actual, CACHE_PASSWORD=shop["password"])
                    # Django changes the key.
                    self.assertEqual(own.get("greeting"), "old" if heading == "Django" else None)
        reports.append(", ".join(self.times))
