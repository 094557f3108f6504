"""The helpers of cluster/examples/groups in their frameworks, with a key prefix of the library's."""

from __future__ import annotations

import os
import subprocess

import support
from harness import memcached, ports
from test_clients import EXAMPLES, PYTHON
from test_gateway import Gateways
from test_users import PASSWORD

# Each program runs the commands in its arguments, and prints a word for each `read`, `page` and `flush`.
# `race` is a page whose group is invalidated during its query.
DJANGO = """
import os, sys
from django.conf import settings
server, password = os.environ["SERVER"], os.environ["PASSWORD"]
config = {"BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache", "LOCATION": server, "KEY_PREFIX": "py"}
if password:
    config["BACKEND"] = "django.core.cache.backends.memcached.PyLibMCCache"
    config["OPTIONS"] = {"binary": True, "username": "shop", "password": password}
settings.configure(CACHES={"default": config})
from django.core.cache import cache
from cache_groups import fetch_in_groups, flush_prefix, invalidate_group
for command, key, value in (word.split("=") for word in sys.argv[1:]):
    if command == "write": cache.set(key, value)
    if command == "read": print(cache.get(key) or "miss")
    if command == "page": print(fetch_in_groups(key, ["all", key], 60, lambda: value))
    if command == "race": fetch_in_groups(key, ["all", key], 60, lambda: invalidate_group(key) or value)
    if command == "invalidate": invalidate_group(key)
    if command == "flush":
        try: flush_prefix(key); print("flushed")
        except Exception: print("raised")
"""
RAILS = """
require 'rails'
require './cache_groups'
class Site < Rails::Application
  login = ENV['PASSWORD'].empty? ? {} : { username: 'shop', password: ENV['PASSWORD'] }
  config.cache_store = :mem_cache_store, ENV['SERVER'], { namespace: 'rb', socket_timeout: 5, **login }
  config.eager_load = false
  config.logger = Logger.new($stderr, level: :warn)
end
Site.initialize!
ARGV.each do |word|
  command, key, value = word.split('=', -1)
  case command
  when 'write' then Rails.cache.write(key, value)
  when 'read' then puts Rails.cache.read(key) || 'miss'
  when 'page' then puts CacheGroups.fetch(key, ['all', key], expires_in: 60) { value }
  when 'race' then CacheGroups.fetch(key, ['all', key]) { CacheGroups.invalidate(key); value }
  when 'invalidate' then CacheGroups.invalidate(key)
  when 'flush'
    CacheGroups.flush_prefix(key)
    puts 'flushed'
  end
rescue RuntimeError, ArgumentError
  puts 'raised'
end
"""
PHP = """
require 'cache_groups.php';
[$host, $port] = explode(':', getenv('SERVER') . ':0');
$cache = new Memcached();
$cache->setOptions([Memcached::OPT_BINARY_PROTOCOL => true, Memcached::OPT_TCP_NODELAY => true]);
$cache->setOption(Memcached::OPT_PREFIX_KEY, 'php:');
$login = getenv('PASSWORD') ? 'shop ' . getenv('PASSWORD') : null;
if ($login) $cache->setSaslAuthData('shop', getenv('PASSWORD'));
$cache->addServer($host, (int) $port);
foreach (array_slice($argv, 1) as $word) {
    [$command, $key, $value] = explode('=', $word);
    if ($command == 'write') $cache->set($key, $value);
    if ($command == 'read') echo $cache->get($key) ?: 'miss', "\\n";
    $page = fn ($query) => fetch_in_groups($cache, $key, ['all', $key], 60, $query);
    if ($command == 'page') echo $page(fn () => $value), "\\n";
    if ($command == 'race') $page(fn () => invalidate_group($cache, $key) ?? $value);
    if ($command == 'invalidate') invalidate_group($cache, $key);
    if ($command == 'flush') {
        try { flush_prefix($cache, $key, $login); echo "flushed\\n"; } catch (Exception) { echo "raised\\n"; }
    }
}
"""
PROGRAMS = {
    "Django": [PYTHON, "-B", "-c", DJANGO],
    "Rails": ["/usr/bin/ruby", "-e", RAILS],
    "PHP": ["/usr/bin/php", "-r", PHP],
}

# Commands, and what each prints.
TOKENS = [
    ("page=ann=1", "1"),
    ("page=bob=1", "1"),
    ("page=ann=2", "1"),
    ("invalidate=ann=", None),
    ("page=ann=2", "2"),
    ("page=bob=2", "1"),
    ("invalidate=all=", None),
    ("page=bob=3", "3"),
    ("race=cay=old", None),
    ("page=cay=new", "new"),
]
FLUSHES = [
    ("write=card:1=a", None),
    ("write=cart:1=b", None),
    ("flush==", "raised"),
    ("flush=card:*=", "raised"),
    ("read=card:1=", "a"),
    ("flush=card:=", "flushed"),
    ("read=card:1=", "miss"),
    ("read=cart:1=", "b"),
]


class GroupHelperTest(Gateways):
    def check(self, server: str, steps: list[tuple[str, str | None]], password: str = "") -> None:
        for name, program in PROGRAMS.items():
            done = subprocess.run(
                [*program, *(command for command, _ in steps)],
                cwd=EXAMPLES / "groups",
                env={**os.environ, "SERVER": server, "PASSWORD": password},
                capture_output=True,
                text=True,
                timeout=60,
            )
            self.assertEqual(done.stdout.split(), [word for _, word in steps if word], f"{name}: {done.stderr}")

    @support.long
    def test_the_helpers_work_at_a_socket_and_spare_keys_outside_the_key_prefix(self) -> None:
        cluster = self.cluster(1, replicas=0)
        path = str(self.directory / "client.sock")
        self.gateway(cluster, "--unix-socket", path)
        talk = self.talk(path)
        talk.set("card:1", "kept")
        self.check(path, TOKENS + FLUSHES)
        self.assertEqual(talk.get("card:1"), "kept")

    @support.long
    def test_the_helpers_log_in(self) -> None:
        self.add_teams()
        cluster = self.cluster(1, replicas=0, arguments=("--users-file", str(self.file)))
        self.check(cluster.nodes[0].client_address, FLUSHES, PASSWORD)

    @support.long
    def test_on_memcached_tokens_work_and_a_flush_raises(self) -> None:
        server = self.enterContext(memcached.Server())
        self.check(ports.text_of(server.address), [*TOKENS, ("flush=card:=", "raised")])
