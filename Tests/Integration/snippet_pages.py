"""Makes each snippet of docs/clients.md an application that serves pages.

A program reads lines of `COMMAND KEY`, and answers each with one line. An exception becomes `error` and its text.

| command | does | prints |
|---|---|---|
| page | reads the key, and refills a miss with `row`, in each way that the manual promises | the value |
| store | a `set` | `yes` unless the library reports a failure |
| delete | deletes the key | `yes` unless the library reports a failure |
| lock | an `add` | `yes` if it was stored |
| login | starts a session, with the libraries of `WITH_SESSIONS` | anything |
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import pathlib
import select
import signal
import subprocess
import textwrap
from collections.abc import Iterator

from test_client_docs import LIBRARIES, SNIPPET_SECONDS
from test_clients import GO

WITH_SESSIONS = ("Rails", "Dalli", "Django", "PHP")

RUBY_LOOP = """
require 'rack/mock'
SHOP = ->(env) { [200, {}, [env['rack.session']['user'] = 'ada']] }
$stdout.sync = true
$stdin.each_line do |line|
  command, key = line.split
  result = commands.fetch(command.to_sym).call(key)
  puts result.is_a?(String) ? result : (result ? 'yes' : 'no')
rescue StandardError => e
  puts "error #{e.inspect}"
end
"""
RAILS = """require 'rails'
class Shop < Rails::Application
BODY
config.eager_load = false
config.logger = Logger.new($stderr, level: :warn)
end
Shop.initialize!
Dalli.logger = Rails.logger
cache = Rails.cache
commands = {
  page: ->(key) { cache.fetch_multi("#{key}:part") { 'row' } && cache.fetch(key, expires_in: 300) { 'row' } },
  store: ->(key) { cache.write(key, 1) },
  delete: ->(key) { cache.delete(key) },
  lock: ->(key) { cache.write(key, 1, unless_exist: true) },
  login: lambda do |_|
    app = ActionDispatch::Cookies.new(ActionDispatch::Session::CacheStore.new(SHOP, cache: cache))
    Rack::MockRequest.new(app).get('/').body
  end
}"""
DALLI = """require 'logger'
BODY
require 'rack/session/dalli'
Dalli.logger = Logger.new($stderr)
commands = {
  page: ->(key) { cache.fetch(key, 300) { 'row' } },
  store: ->(key) { cache.set(key, 1) },
  delete: ->(key) { cache.delete(key) },
  lock: ->(key) { cache.add(key, 1) },
  login: lambda do |_|
    app = Rack::Session::Dalli.new(SHOP, memcache_server: cache.instance_variable_get(:@servers), **options)
    Rack::MockRequest.new(app).get('/').body
  end
}"""

PYTHON_LOOP = """
import sys
for line in sys.stdin:
    command, key = line.split()
    try:
        result = globals()[command](key)
        result = result.decode() if isinstance(result, bytes) else result
        print(result if isinstance(result, str) else "yes" if result else "no", flush=True)
    except Exception as error:
        print("error", repr(error), flush=True)
"""
PLAIN = """IMPORTS
BODY
page = lambda key: fetch(key, lambda: "row", 300)
store = lambda key: cache.set(key, "1", 300)
delete = cache.delete
lock = lambda key: cache.add(key, "1", 300)
"""
PYTHON_MEMCACHED = """
def fetch(key, query, seconds):
    if (value := cache.get(key)) is None:
        cache.set(key, value := query(), seconds)
    return value
"""
META_MEMCACHE = """
lock = lambda key: cache.refill(key, "1", 300)
"""
DJANGO = """IMPORTS
BODY
import django
from django.conf import settings
from django.core.cache import cache
from django.http import HttpResponse
from django.template import Context, Engine
from django.test import RequestFactory
from django.views.decorators.cache import cache_page
settings.configure(CACHES=CACHES, SECRET_KEY="test", ALLOWED_HOSTS=["*"])
django.setup()
from django.contrib.sessions.backends.cache import SessionStore
view = cache_page(300)(lambda request: HttpResponse("row"))
engine = Engine(libraries={"cache": "django.templatetags.cache"})
fragment = engine.from_string("{% load cache %}{% cache 300 part key %}row{% endcache %}")
def page(key):
    try:
        view(RequestFactory().get(f"/{key}"))
        fragment.render(Context({"key": key}))
        parts = [f"{key}:{number}" for number in range(3)]
        cache.set_many(dict.fromkeys(set(parts) - set(cache.get_many(parts)), "row"))
        return cache.get_or_set(key, "row", 300)
    finally:
        cache.close()
# Django returns False for a missing key and None from `set`, so only an exception reports a failure.
store = lambda key: cache.set(key, 1) or True
delete = lambda key: cache.delete(key) or True
lock = lambda key: cache.add(key, 1)
login = lambda key: SessionStore().create()
update = lambda key: cache.set(key, "new") or cache.set_many({f"{key}:many": "new"}) or True
read = lambda key: " ".join(cache.get(each, "miss") for each in (key, f"{key}:many"))
"""
EMCACHE = """import asyncio, sys
IMPORTS
async def main():
    BODY
    async def query():
        return b"row"
    while line := await asyncio.to_thread(sys.stdin.readline):
        command, key = line.encode().split()
        try:
            if command == b"page":
                print((await fetch(key, query, 300)).decode(), flush=True)
            else:
                write = cache.set if command == b"store" else cache.add
                await (cache.delete(key) if command == b"delete" else write(key, b"1"))
                print("yes", flush=True)
        except NotStoredStorageCommandError:
            print("no", flush=True)
        except (Exception, asyncio.CancelledError) as error:
            print("error", repr(error), flush=True)
asyncio.run(main())
"""
PHP = """<?php
BODY
$server = $cache->getServerList()[0];
ini_set('session.save_handler', 'memcached');
ini_set('session.save_path', $server['host'][0] == '/' ? $server['host'] : "{$server['host']}:{$server['port']}");
ini_set('session.use_cookies', '0');
ini_set('session.cache_limiter', '');
while ($line = fgets(STDIN)) {
    [$command, $key] = explode(' ', trim($line));
    try {
        $result = match ($command) {
            'page' => $cache->get($key) ?: [$cache->set($key, 'row', 300), 'row'][1],
            'store' => $cache->set($key, 1),
            'delete' => $cache->delete($key),
            'lock' => $cache->add($key, 1),
            'login' => @session_start() && @session_write_close(),
        };
    } catch (Throwable $error) {
        $result = "error {$error->getMessage()}";
    }
    fwrite(STDOUT, (is_string($result) ? $result : ($result ? 'yes' : 'no')) . "\\n");
}
"""
JAVA = """IMPORTS
public class Main {
    public static void main(String[] arguments) throws Exception {
        BODY
        for (var input = new java.util.Scanner(System.in); input.hasNext();) {
            String command = input.next(), key = input.next();
            try {
                if (command.equals("page")) {
                    var value = cache.get(key);
                    if (value == null) cache.set(key, 300, value = "row").get();
                    System.out.println(value);
                } else {
                    var result = switch (command) {
                        case "store" -> cache.set(key, 300, "1");
                        case "delete" -> cache.delete(key);
                        default -> cache.add(key, 300, "1");
                    };
                    System.out.println(result.get() ? "yes" : "no");
                }
            } catch (Exception error) {
                System.out.println("error " + error.getClass());
            }
        }
    }
}
"""
GOLANG = """package main
import "fmt"
IMPORTS
func main() {
    BODY
    var command, key string
    for {
        if _, err := fmt.Scan(&command, &key); err != nil {
            return
        }
        var err error
        item, result := &memcache.Item{Key: key, Value: []byte("row")}, "yes"
        switch command {
        case "page":
            var found *memcache.Item
            if found, err = cache.Get(key); err == memcache.ErrCacheMiss {
                cache.Set(item)
                found, err = item, nil
            }
            if err == nil {
                result = string(found.Value)
            }
        case "store":
            err = cache.Set(item)
        case "delete":
            err = cache.Delete(key)
        case "lock":
            if err = cache.Add(item); err == memcache.ErrNotStored {
                result, err = "no", nil
            }
        }
        if err != nil {
            result = fmt.Sprintf("error %q", err)
        }
        fmt.Println(result)
    }
}
"""
NODE_JS = """BODY
console.log = console.error;
const commands = {
  page: (key) => cached(key, () => 'row', 300),
  store: (key) => cache.set(key, '1'),
  delete: (key) => cache.delete(key),
  lock: (key) => cache.add(key, '1'),
};
require('readline').createInterface({ input: process.stdin }).on('line', async (line) => {
  const [command, key] = line.split(' ');
  const result = await commands[command](key).catch((error) => `error ${error}`);
  process.stdout.write(`${typeof result === 'string' ? result : result ? 'yes' : 'no'}\\n`);
});
"""
PERL = """use v5.36;
BODY
$| = 1;
while (<STDIN>) {
    my ($command, $key) = split;
    if ($command eq 'page') {
        say $cache->get($key) // do { my $is_stored = $cache->set($key, 'row', 300); 'row' };
    } else {
        my $write = $command eq 'store' ? 'set' : 'add';
        my $result = $command eq 'delete' ? $cache->delete($key) : $cache->$write($key, 1);
        say !defined $result ? 'error' : $result ? 'yes' : 'no';
    }
}
"""
SHELL = """{
BODY
} >&2
while read -r command key; do
    printf row > "$key"
    case $command in
        page) memccat $options "$key" || { memccp $options "$key" >&2 || true; echo row; } ;;
        store) memccp $options "$key" >&2 && echo yes || echo no ;;
        delete) memcrm $options "$key" >&2 && echo yes || echo no ;;
        lock) memccp $options --add "$key" >&2 && echo yes || echo no ;;
    esac
done
"""
_PROGRAMS = {
    "Rails": RAILS + RUBY_LOOP,
    "Dalli": DALLI + RUBY_LOOP,
    "Django": DJANGO + PYTHON_LOOP,
    "pymemcache": PLAIN + PYTHON_LOOP,
    "pylibmc": PLAIN + PYTHON_LOOP,
    "python-memcached": PLAIN + PYTHON_MEMCACHED + PYTHON_LOOP,
    "python-binary-memcached": PLAIN + PYTHON_LOOP,
    "emcache": EMCACHE,
    "meta-memcache": PLAIN + META_MEMCACHE + PYTHON_LOOP,
    "PHP": PHP,
    "Java": JAVA,
    "Go": GOLANG,
    "Node.js": NODE_JS,
    "Perl": PERL,
    "Command-line tools": SHELL,
}
APPLICATIONS = {name: dataclasses.replace(library, program=_PROGRAMS[name]) for name, library in LIBRARIES.items()}


@dataclasses.dataclass(frozen=True)
class Application:
    heading: str
    way: str
    process: subprocess.Popen[bytes]
    log: pathlib.Path

    def key(self, name: str) -> str:
        """A key that no other application uses."""
        return f"{name}-{self.process.pid}"

    def ask(self, command: str, name: str) -> str:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{command} {self.key(name)}\n".encode())
        is_ready = select.select([self.process.stdout], [], [], SNIPPET_SECONDS)[0]
        if not (line := self.process.stdout.readline() if is_ready else b""):
            log = textwrap.indent(self.log.read_text()[-1000:], "  ")
            raise AssertionError(f"{self.heading} ({self.way}) did not return from '{command}':\n{log}")
        return line.decode().strip()


@contextlib.contextmanager
def running(heading: str, way: str, program: str, directory: pathlib.Path, password: str) -> Iterator[Application]:
    library = APPLICATIONS[heading]
    directory.mkdir()
    (directory / library.file).write_text(program)
    with open(directory / "log", "wb") as log:
        process = subprocess.Popen(
            [*library.command, library.file],
            bufsize=0,
            cwd=directory,
            env={**os.environ, **GO, "CACHE_PASSWORD": password},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=log,
            process_group=0,
        )
    with process:
        try:
            yield Application(heading, way, process, directory / "log")
        finally:
            # `go run` has a child.
            os.killpg(process.pid, signal.SIGKILL)
