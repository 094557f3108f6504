"""Lists the names that scripts can depend on, one per line, so that two programs can be compared as sets."""

from __future__ import annotations

import contextlib
import json
import pathlib
import re
import socket
import subprocess
import time
from collections.abc import Callable, Iterator

from harness import bridges, disk, nodes, ports
from harness.gateways import Gateway, add_key
from released import bridge_state

HERE = pathlib.Path(__file__).resolve().parent
KEY = "example"
JSON_COMMANDS = (
    *("status", "doctor", "ring", f"ring --key {KEY}", f"key {KEY}", "events", "tasks", "reload"),
    *("keyring list", "config diff", "drain n3 --dry-run", "upgrade", "restart --dry-run", "memory"),
)
GATEWAY_JSON_COMMANDS = ("reload", "restart --dry-run")
GATEWAY_JSON_ROUTES = ("/version", "/v1/access", "/v1/log", "/v1/settings", "/v1/tasks")
STATS_GROUPS = ("", "cluster", "settings", "items", "slabs", "sizes", "conns", "extstore")


def recording(release: str) -> pathlib.Path:
    return HERE / release / "interfaces.txt"


def recorded(release: str) -> set[str]:
    return set(recording(release).read_text().splitlines())


def output(*command: str | pathlib.Path) -> str:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=True)
    return done.stdout


def of_program(program: str) -> set[str]:
    """Commands, flags and their values, settings, and environment variables."""
    found = set(_command(json.loads(output(program, "--experimental-dump-help"))["command"], ""))
    section = ""
    for line in output(program, "config", "print").splitlines():
        if line.startswith("["):
            section = line.strip("[]") + "."
        elif " = " in line:
            found.add(f"setting {section}{line.partition(' = ')[0]}")
    for page in output(program, "manual").split():
        found |= {f"variable {name}" for name in re.findall(r"HENGE_[A-Z_]+", output(program, "manual", page))}
    return found


def _command(command: dict, parent: str) -> Iterator[str]:
    path = parent + command["commandName"]
    for name in (command["commandName"], *command.get("aliases", ())):
        yield f"command {parent}{name}"
    for argument in command.get("arguments", ()):
        for name in argument.get("names", ()):
            flag = f"flag {path} {'--' if name['kind'] == 'long' else '-'}{name['name']}"
            yield flag + (" VALUE" if argument["kind"] == "option" else "")
            yield from (f"{flag} = {value}" for value in argument.get("allValues", ()))
    for child in command.get("subcommands", ()):
        yield from _command(child, path + " ")


def of_source(read: Callable[[str], str]) -> set[str]:
    """The HTTP API, chart values, alerts and documented metrics. `read` returns a file of the repository."""
    chart = json.loads(read("ops/kubernetes/henge/values.schema.json"))
    alerts = re.findall(r"- alert: (\w+)", read("ops/prometheus/henge.rules.yml"))
    # A running node shows some metrics only during a fault. test_reference.py compares the page with the program.
    metrics = re.findall(r"(?m)^\| `(\w+)` \| (\w+) \|", read("docs/metrics.md"))
    return {
        *_api(read("ops/api.json")),
        *_schema(chart, "chart $"),
        *(f"alert {name}" for name in alerts),
        *(f"documented metric {name} {kind}" for name, kind in metrics),
    }


def _schema(schema: dict, path: str, resolved: Callable[[dict], dict] = lambda part: part) -> Iterator[str]:
    """The fields of a JSON schema, with their types and enumerated values."""
    schema = resolved(schema)
    types = schema.get("type", "any")
    yield from (f"{path} {name}" for name in ([types] if isinstance(types, str) else types))
    yield from (f"{path} = {value}" for value in schema.get("enum", ()))
    for name, child in schema.get("properties", {}).items():
        yield from _schema(child, f"{path}.{name}", resolved)
    for keyword, suffix in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(schema.get(keyword), dict):
            yield from _schema(schema[keyword], path + suffix, resolved)


def _api(description: str) -> set[str]:
    """Routes, parameters, fields and enumerated values of an ops/api.json. test_api.py checks it against real nodes."""
    api = json.loads(description)

    def resolved(part: dict) -> dict:
        if "$ref" not in part:
            return part
        _, _, kind, name = part["$ref"].split("/")
        return resolved(api["components"][kind][name])

    def fields(schema: dict, path: str) -> Iterator[str]:
        return _schema(schema, path, resolved)

    found = set()
    for path, operations in api["paths"].items():
        for method, operation in operations.items():
            route = f"route {method.upper()} {path}"
            found.add(route)
            for parameter in map(resolved, operation.get("parameters", ())):
                found.update(fields(parameter["schema"], f"{route} ?{parameter['name']}"))
            for label, body in {"request": operation.get("requestBody", {}), **operation["responses"]}.items():
                for form in resolved(body).get("content", {}).values():
                    found.update(fields(form.get("schema", {}), f"{route} {label} $"))
                    for event, schema in form.get("x-events", {}).items():
                        found.update(fields(schema, f"{route} event {event} $"))
    return found


@contextlib.contextmanager
def running(program: str) -> Iterator[tuple[nodes.Cluster, Gateway]]:
    """Three encrypted nodes with some items, and a gateway. All have a tenant and TLS, which some metrics need."""
    with nodes.Cluster(program, 3, memory="16M") as cluster:
        users, certificate, key = (str(cluster.directory / name) for name in ("users", "tls.pem", "tls.key"))
        cluster_key = nodes.generate_key(program, cluster.directory / "cluster.key")
        gateways = cluster.directory / "gateways"
        gateway_key = add_key(program, gateways, "web", "--tenants", "*")
        pathlib.Path(users).write_text("default - read,write -\n")
        add = [program, "user", "add", "shop", "--tenant", "shop", "--users-file", users]
        subprocess.run(add, input="a password for tests\n", capture_output=True, text=True, timeout=60, check=True)
        output(
            *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost"),
            *("-keyout", key, "-out", certificate),
        )

        def for_clients() -> tuple[str, ...]:
            tls = ("--listen-tls", f"{nodes.HOST}:{ports.free(1)[0]}", "--tls-certificate", certificate)
            return ("--users-file", users, *tls, "--tls-key", key)

        for node in cluster.nodes:
            node.arguments = ("--cluster-key-file", str(cluster_key), "--gateways-file", str(gateways), *for_clients())
        cluster.start_all()
        cluster.wait_ready(timeout=120)
        cluster.wait_settled(timeout=120)
        # The port opens a moment after the slices have settled.
        nodes.poll("the client port", time.monotonic() + 60, lambda: _ask(cluster.nodes[0], "stats", "END"))
        with Gateway(cluster, arguments=("--gateway-key-file", str(gateway_key), *for_clients())) as gateway:
            # Enough items for every node to have some, because `stats items` is empty otherwise.
            for name in (KEY, *(f"{KEY}{index}" for index in range(40))):
                for server in (cluster.nodes[0], gateway):
                    _ask(server, f"set {name} 0 3600 1\r\nx", "STORED")
            yield cluster, gateway


def of_running(cluster: nodes.Cluster, gateway: Gateway) -> set[str]:
    """What the processes of `running` offer at this moment."""
    return _monitoring(cluster.nodes[0]) | _commands(cluster) | _gateway(cluster.henge, gateway)


def of_features(program: str) -> set[str]:
    """The names of what `running` lacks: the disk tier, cache-aside, compression and a bridge."""
    arguments = ("--cache-aside", KEY, "--cache-aside-observe", "*", "--compression", "lz4")
    with nodes.Cluster(program, 1, memory="32M", arguments=arguments) as cluster:
        (node,) = cluster.nodes
        disk.add(node, "80M", forced=True)
        cluster.start_all()
        cluster.wait_ready(timeout=120)
        cluster.wait_settled(timeout=120)
        nodes.poll("a write", time.monotonic() + 60, lambda: _ask(node, f"set {KEY} 0 0 1\r\nx", "STORED") == [])
        disk.wait_all_on_disk(node)
        return {name for name in _monitoring(node) if re.search("disk|ext|aside|compress", name)} | _bridge(program)


def _bridge(program: str) -> set[str]:
    with bridge_state.running(program) as bridge:
        status = json.loads(bridges.run([bridge], "status", "-o", "json"))
        metrics = (f"bridge metric henge_bridge_{name}" for name in bridge.metrics())
        return {*_fields(status, "json henge bridge status $"), *metrics}


def _ask(node: nodes.Node | Gateway, request: str, end: str) -> list[str]:
    """The lines of the response before `end`."""
    with socket.create_connection(node.client, timeout=60) as connection, connection.makefile() as lines:
        connection.sendall(f"{request}\r\n".encode())
        found = []
        while (line := lines.readline().strip()) != end:
            if not line.startswith("STAT "):
                raise OSError(f"{node.name} answered {request!r} with {line!r}")
            found.append(line)
        return found


def _get(node: nodes.Node | Gateway, path: str) -> tuple[int, str]:
    return nodes.http_get(node.admin, path, timeout=60)


def _monitoring(node: nodes.Node | Gateway) -> set[str]:
    """Probes, metrics with their types and label names, and stats names."""
    found = {f"probe {path}" for path in ("/livez", "/readyz") if _get(node, path)[0] == 200}
    for line in _get(node, "/metrics")[1].splitlines():
        if line.startswith("# TYPE "):
            found.add(f"metric {line.removeprefix('# TYPE ')}")
        elif labelled := re.match(r"(\w+)\{(.*)\}", line):
            found |= {f"metric {labelled[1]} label {name}" for name in re.findall(r'(\w+)="[^"]*"', labelled[2])}
    for group in STATS_GROUPS:
        request = f"stats {group}".strip()
        # Connections and slab classes are numbered.
        found |= {f"{request} {re.sub(r'[0-9]+:', 'N:', line.split()[1])}" for line in _ask(node, request, "END")}
    return found


def _gateway(program: str, gateway: Gateway) -> set[str]:
    """A gateway's monitoring, the routes that it answers, and the JSON fields of those routes and of commands."""
    found = _monitoring(gateway)
    for path in GATEWAY_JSON_ROUTES:
        code, body = _get(gateway, path)
        if code == 200:
            found.update((f"route GET {path}", *_fields(json.loads(body), f"route GET {path} $")))
    for command in GATEWAY_JSON_COMMANDS:
        printed = output(program, *command.split(), "-o", "json", "-n", f"unix:{gateway.socket}")
        found.update(_fields(json.loads(printed), f"json henge {command} $"))
    return {f"gateway {name}" for name in found}


def _commands(cluster: nodes.Cluster) -> set[str]:
    """The JSON fields that commands print for a healthy cluster, and the TSV columns with their positions."""
    found = set()
    for command in JSON_COMMANDS:
        printed = output(cluster.henge, *command.split(), "-o", "json", "-n", cluster.socket("n1"))
        found.update(_fields(json.loads(printed), f"json henge {command} $"))
    header = output(cluster.henge, "status", "-o", "tsv", "-n", cluster.socket("n1")).splitlines()[0]
    return found | {f"tsv henge status {index:02} {name}" for index, name in enumerate(header.split("\t"), 1)}


def _fields(value: object, path: str) -> Iterator[str]:
    if isinstance(value, dict):
        for name, child in value.items():
            yield f"{path}.{name}"
            yield from _fields(child, f"{path}.{name}")
    elif isinstance(value, list):
        for child in value:
            yield from _fields(child, path + "[]")
