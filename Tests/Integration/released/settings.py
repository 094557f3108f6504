"""Records how a release reads each setting: its flag, its variable, its default, and what it makes of another value."""

from __future__ import annotations

import dataclasses
import json
import pathlib
import re
import subprocess
from collections.abc import Iterable

from released import interfaces

# For every setting, a value that is not its default. They are valid together. Those of one type differ where they can,
# so that swapped settings show.
VALUES = dict(
    word.split("=", 1)
    for word in """
    name=n7 data-dir=/srv/n7 workers=5 zone=r2 weight=2.125 witness=true client.listen=127.0.0.7,[::1]:99
    client.listen-tls=127.0.0.6 client.tls-certificate=/c.pem client.tls-key=/k.pem client.tls-client-ca=/ca.pem
    client.tls-minimum=TLSv1.3 client.unix-socket=/run/c.sock client.unix-mode=770 client.users-file=/users
    client.unix-group=www-data
    client.max-connections=77 client.idle-timeout=5m client.read-timeout=150ms client.write-timeout=2s client.backlog=78
    client.listings=node client.disable-flush-all=true client.disable-watch=true cluster.name=prod cluster.key-file=/key
    cluster.gateways-file=/gateways cluster.max-gateway-links=9 cluster.gateway-key-file=/web.key cluster.gossip=tcp
    cluster.insecure=true cluster.listen=127.0.0.5 cluster.advertise=127.0.0.8 cluster.seeds=127.0.0.2,127.0.0.3:5
    cluster.replicas=2 cluster.partition=safe cluster.fence-delay=1500ms cluster.quarantine=false cluster.cas-bits=32
    cluster.reads=nearest cluster.fill-delay=2m cluster.rebalance-rate=50M cluster.finalize-delay=48h
    cluster.forget-after=90m
    cluster.after-outage=keep sessions.prefixes=login: store.reserve=sessions=10% cache-aside.no-wait=page:
    cache-aside.prefixes=user:,page: cache-aside.observe=* cache-aside.except=lock: cache-aside.hold-off=3s
    cache-aside.wait=0 cache-aside.window=1m cache-aside.max-open-misses=2000 disk.path=/ssd disk.size=2G
    disk.min-item=1024 disk.read-timeout=100ms disk.write-budget=1T store.memory=0.125G store.buffer-memory=32M
    store.near-memory=8M store.near-min-item=100 store.max-item-size=2M store.compression=lz4 store.save-on-stop=true
    store.saved-lifetime=10m stop.on-stop=drain stop.delay=7 admin.listen=[::1] admin.socket=/run/a.sock
    admin.tokens-file=/tokens admin.tls-certificate=/a.pem admin.tls-key=/b.pem admin.metrics-listen=127.0.0.7:9100
    admin.prefix-separator=/ admin.insecure=true admin.hide-keys=true log.level=warn
    client.local-reads=true client.local-reads-after=2s cluster.max-local-keys=9 cluster.clock=trusted
    """.split()
)
DEPEND_ON_HOST = ("name", "data-dir", "workers", "admin.socket")


@dataclasses.dataclass
class Setting:
    key: str
    flag: str
    variable: str
    # As `config print` shows them; no default if it depends on the host.
    default: str | None
    given: str
    printed: str


def recording(release: str) -> pathlib.Path:
    return interfaces.HERE / release / "settings.jsonl"


def recorded(release: str) -> list[Setting]:
    return [Setting(**json.loads(line)) for line in recording(release).read_text().splitlines()]


def printed(program: str, arguments: Iterable[str] = (), **variables: str) -> dict[str, tuple[str, str]]:
    """The value and the origin of each setting."""
    command = [program, "config", "print", *arguments]
    done = subprocess.run(command, env={"HOME": "/", **variables}, capture_output=True, text=True, timeout=60)
    if done.returncode != 0:
        raise AssertionError(f"'config print' failed: {done.stderr}")
    found, section = {}, ""
    for line in done.stdout.splitlines():
        if line.startswith("["):
            section = line.strip("[]") + "."
        elif entry := re.fullmatch(r"(\S+) = (.*)  # (.*)", line):
            found[section + entry[1]] = (entry[2], entry[3])
    return found


def record(program: str, release: str) -> None:
    page = interfaces.output(program, "manual", "--markdown", "configuration")
    names = re.findall(r"(?s)### `(.*?)`.*?\| `(--.*?)` \| `(HENGE_\w+)`", page)
    defaults = {key: value for key, (value, _) in printed(program).items() if key not in DEPEND_ON_HOST}
    values = printed(program, **{variable: VALUES[key] for key, _, variable in names})
    rows = (Setting(key, flag, name, defaults.get(key), VALUES[key], values[key][0]) for key, flag, name in names)
    recording(release).write_text("".join(json.dumps(dataclasses.asdict(row)) + "\n" for row in rows))
