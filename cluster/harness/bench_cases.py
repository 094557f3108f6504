"""What `cluster/bench` can measure, by name."""

from __future__ import annotations

import dataclasses


class Skipped(Exception):
    """A case that cannot be measured here, and why."""


@dataclasses.dataclass(frozen=True)
class Goal:
    """The most that a ratio may be, beside a memcached that sends each pipelined reply by itself, and one that does
    not (from 1.6.35 on)."""

    single: float | None = None
    batched: float | None = None


def at_most(ratio: float) -> Goal:
    """The same beside any peer."""
    return Goal(ratio, ratio)


@dataclasses.dataclass(frozen=True)
class Side:
    """One of the two that a case compares: who serves, and by which protocol it is asked."""

    # Which servers: a name of `bench_servers.SERVERS`. Sides that name the same share them.
    servers: str
    # Of the programs of `--before`.
    before: bool = False
    # What the servers must speak: text (get, set), meta (mg k v f, ms).
    wire: str = "text"


HENGE, MEMCACHED = Side("henge"), Side("memcached")


@dataclasses.dataclass(frozen=True)
class Case:
    """A load whose cost to two sides is compared: that of the first over that of the second."""

    name: str
    ours: Side = HENGE
    theirs: Side = MEMCACHED
    depth: int = 1
    get_share: float = 1.0
    keys_per_get: int = 1
    value_bytes: int = 100
    keys: int = 100_000
    goal: Goal = Goal()
    # Gets of keys that are missing, each followed by a set.
    refills: bool = False
    # The exponent of the keys' popularity; None for uniform.
    zipf: float | None = None
    # None for the default of all cases.
    connections: int | None = None
    # The requests a second of an open loop; None saturates the servers.
    rate: int | None = None

    @property
    def unit(self) -> str:
        return "key" if self.keys_per_get > 1 else "request"

    @property
    def sides(self) -> tuple[Side, Side]:
        return self.ours, self.theirs

    @property
    def places(self) -> tuple[Side, Side]:
        """The sides without what they are asked by: cases that agree in these use the same servers."""
        return dataclasses.replace(self.ours, wire="text"), dataclasses.replace(self.theirs, wire="text")

    def beside_before(self) -> Case:
        """The same load on the same nodes of an earlier build, in the place of the second side."""
        return dataclasses.replace(self, theirs=dataclasses.replace(self.ours, before=True), goal=at_most(BEFORE))


# What a request may cost beside an earlier build: as much, and what cannot be told apart from that.
BEFORE = 1.02

META = Side("henge", wire="meta")
ASIDE, ASIDE_3 = Side("henge-aside"), Side("henge-3-r1-aside")
WITH_AND_WITHOUT = Side("henge-3-r1-local"), Side("henge-3-r1-off")
GATEWAY_WITH_AND_WITHOUT = Side("gateway-3-r1"), Side("gateway-3-r1-off")
TWELVE, POOL_12, NUTCRACKER_12 = Side("henge-12-r1"), Side("pool-12"), Side("nutcracker-12")
# Each node has about the connections of one of three, and under a light load the same rate.
CONNECTIONS_12, LIGHT_RATE, LIGHT_RATE_12 = 192, 1250, 5000

CASES = [
    Case("get-1", goal=at_most(0.90)),
    Case("mixed-1", get_share=0.9, goal=at_most(0.90)),
    Case("get-16", depth=16, goal=Goal(0.14, 0.65)),
    Case("get-100", depth=100, goal=Goal(0.11, 0.50)),
    Case("mixed-16", depth=16, get_share=0.9),
    Case("set-1", get_share=0.0),
    Case("set-16", depth=16, get_share=0.0, goal=Goal(0.58, 0.75)),
    Case("multiget-100", keys_per_get=100, goal=Goal(0.52, 0.55)),
    Case("get-4k-1", value_bytes=4096, keys=20_000, goal=Goal(0.85, 1.0)),
    Case("get-4k-16", value_bytes=4096, keys=20_000, depth=16, goal=Goal(0.30, 0.95)),
    Case("get-64k-1", value_bytes=65_536, keys=2_000, goal=at_most(0.95)),
    Case("mg-16", META, Side("memcached", wire="meta"), depth=16, goal=at_most(0.65)),
    Case("tls-get-1", Side("henge-tls"), Side("memcached-tls"), goal=at_most(0.90)),
    Case("tls-get-4k-1", Side("henge-tls"), Side("memcached-tls"), value_bytes=4096, keys=20_000, goal=at_most(0.90)),
    Case("tenant-get-1", Side("henge-tenant"), HENGE, goal=at_most(1.05)),
    Case("unix-get-1", Side("henge-unix"), goal=at_most(0.50)),
    Case("workers-2", Side("henge-workers-2"), Side("memcached-threads-2"), get_share=0.9),
    Case("pool-mixed", Side("henge-3-r1"), Side("pool"), get_share=0.9, goal=at_most(1.20)),
    Case("pool-set", Side("henge-3-r1"), Side("pool"), get_share=0.0, goal=at_most(1.50)),
    Case("pool-mixed-16", Side("henge-3-r1"), Side("pool"), get_share=0.9, depth=16, goal=at_most(1.00)),
    Case("pool-light", Side("henge-3-r1"), Side("pool"), get_share=0.9, rate=LIGHT_RATE),
    Case("pool-get-64k", Side("henge-3-r1"), Side("pool"), value_bytes=65_536, keys=2_000, goal=at_most(1.60)),
    Case("pool-zipf", Side("henge-3-r1"), Side("pool"), get_share=0.9, zipf=1.0),
    Case("pool-zipf-local", Side("henge-3-r1-local"), Side("pool"), get_share=0.9, zipf=1.0, goal=at_most(1.10)),
    Case("pool-12-mixed", TWELVE, POOL_12, get_share=0.9, connections=CONNECTIONS_12, goal=at_most(2.40)),
    Case("pool-12-set", TWELVE, POOL_12, get_share=0.0, connections=CONNECTIONS_12, goal=at_most(3.00)),
    Case("pool-12-light", TWELVE, POOL_12, get_share=0.9, connections=CONNECTIONS_12, rate=LIGHT_RATE_12),
    Case("cluster-12", TWELVE, NUTCRACKER_12, get_share=0.9, connections=CONNECTIONS_12),
    Case("cluster-12-set", TWELVE, NUTCRACKER_12, get_share=0.0, connections=CONNECTIONS_12),
    Case("cluster-12-light", TWELVE, NUTCRACKER_12, get_share=0.9, connections=CONNECTIONS_12, rate=LIGHT_RATE_12),
    Case("cluster-3-r0", Side("henge-3-r0"), Side("nutcracker"), get_share=0.9, goal=at_most(0.55)),
    Case("cluster-3-r0-16", Side("henge-3-r0"), Side("nutcracker"), get_share=0.9, depth=16, goal=Goal(0.19, 0.30)),
    Case("cluster-3-r1", Side("henge-3-r1"), Side("nutcracker"), get_share=0.9, goal=at_most(0.60)),
    Case("cluster-3-r1-16", Side("henge-3-r1"), Side("nutcracker"), get_share=0.9, depth=16, goal=Goal(0.24, 0.38)),
    Case("cluster-3-r1-set", Side("henge-3-r1"), Side("nutcracker"), get_share=0.0, goal=at_most(0.75)),
    Case("cluster-3-r0-set", Side("henge-3-r0"), Side("nutcracker"), get_share=0.0),
    Case("alone", HENGE, Side("nutcracker"), get_share=0.9),
    Case("alone-set", HENGE, Side("nutcracker"), get_share=0.0),
    Case("multiget-3-r1", Side("henge-3-r1"), Side("nutcracker"), keys_per_get=10),
    Case("nearest-3-r1", Side("henge-3-r1-nearest"), Side("nutcracker"), get_share=0.9, goal=at_most(0.60)),
    Case(
        "nearest-3-r1-16",
        Side("henge-3-r1-nearest"),
        Side("nutcracker"),
        get_share=0.9,
        depth=16,
        goal=Goal(0.24, 0.38),
    ),
    Case("sealed-3-r1", Side("henge-3-r1-sealed"), Side("henge-3-r1"), get_share=0.9, goal=at_most(1.10)),
    Case("sealed-3-r1-16", Side("henge-3-r1-sealed"), Side("henge-3-r1"), get_share=0.9, depth=16, goal=at_most(1.06)),
    Case("gateway-3-r0", Side("gateway-3-r0"), Side("nutcracker"), get_share=0.9, goal=at_most(0.75)),
    Case("gateway-3-r0-16", Side("gateway-3-r0"), Side("nutcracker"), get_share=0.9, depth=16, goal=at_most(0.35)),
    Case("gateway-3-r1", Side("gateway-3-r1"), Side("nutcracker"), get_share=0.9, goal=at_most(0.75)),
    Case("gateway-3-r1-16", Side("gateway-3-r1"), Side("nutcracker"), get_share=0.9, depth=16, goal=at_most(0.35)),
    Case("local-mixed", *WITH_AND_WITHOUT, get_share=0.9, goal=at_most(1.05)),
    Case("local-zipf", *WITH_AND_WITHOUT, get_share=0.9, zipf=1.0, goal=at_most(1.05)),
    Case("local-gw-mixed", *GATEWAY_WITH_AND_WITHOUT, get_share=0.9, goal=at_most(1.05)),
    Case("local-gw-zipf", *GATEWAY_WITH_AND_WITHOUT, get_share=0.9, zipf=1.0, goal=at_most(1.05)),
    Case("aside-get-1", ASIDE, HENGE, goal=at_most(1.02)),
    Case("aside-get-16", ASIDE, HENGE, depth=16, goal=at_most(1.02)),
    Case("aside-refill-1", ASIDE, HENGE, refills=True, goal=at_most(1.15)),
    Case("aside-3-get", ASIDE_3, Side("henge-3-r1"), goal=at_most(1.02)),
    Case("aside-3-refill", ASIDE_3, Side("henge-3-r1"), refills=True, goal=at_most(1.15)),
    Case("observe-refill-1", Side("henge-observe"), HENGE, refills=True, goal=at_most(1.05)),
    Case("observe-3-get", Side("henge-3-r1-observe"), Side("henge-3-r1"), goal=at_most(1.05)),
    Case("disk-get-1", Side("henge-disk"), HENGE, goal=at_most(1.02)),
]

# Measured in a way of their own, each by a function of `bench_special` or `bench_sizing`.
SPECIAL = {
    "latency": "open loop at 25, 50 and 75 % of saturation, 9 gets to 1 set",
    "latency-3-r1": "the same of three nodes with one replica; beside nutcracker and three memcacheds",
    "memory": "resident bytes an item beyond key and value",
    "hit-ratio": "misses of replayed and drawn sequences at equal growth of resident size",
    "pool-misses": "misses of three nodes with one replica; beside three memcacheds with the same memory",
    "prediction": "the hit ratios that 'henge memory' predicts; beside real runs with that memory",
    "compressed-hit": "CPU time of a hit on a compressed value of 1 KB; beside a node without compression",
    "compressed-zipf": "CPU time of Zipf reads and refills in three nodes with a replica; beside no compression",
    "promoted": "what a copy that took over would have of its holder's hits, in-process",
    "expiry": "share of expired items among those held",
    "idle": "processor time of 3 and of 16 nodes that nobody asks anything",
    "store": "the store in-process: henge-store-bench",
    "sizing": "one node of 3, 24 and 100 evicts nothing of what the formula in docs/sizing.md allows",
    "first-eviction": "share of --memory in use at the first eviction, for one node of 4 to 500",
}

# The disk tier, each case by a function of `bench_disk`.
DISK = {
    "disk-1k": "values of 1 KB on a disk of ten times the memory, from a cold page cache; beside memcached's extstore",
    "disk-16k": "the same with values of 16 KB",
    "disk-1m": "the same with values of 1 MB",
    "disk-crash": "the time until a node with a million items on disk is in sync after a crash; three nodes",
}

# Sequential requests over a delayed network, each case by a function of `bench_pages`.
PAGES = {
    "crawl-wordpress": "page time and CPU time in a crawl of WordPress; beside a memcached pool",
    "crawl-mediawiki": "page time and CPU time in a crawl of MediaWiki; beside a memcached pool",
    "pages": "the cache time of generated pages that local reads cannot help; beside a memcached pool",
    "paused-gateway": "the longest write to a key that a paused gateway holds for local reads",
}

# Each case by a function of `bench_verbs`.
VERBS = {
    "verb-costs": "CPU time of every verb at one node, three nodes and a gateway; beside one and three memcacheds",
    "verb-trips": "the round trips between a gateway and the nodes for one pipeline; memcached needs one",
}

# Names that stand for several cases.
GROUPS = {
    "crawls": ["crawl-wordpress", "crawl-mediawiki"],
    "verbs": [*VERBS],
    "local": ["local-mixed", "local-zipf", "local-gw-mixed", "local-gw-zipf"],
    "disk": ["disk-get-1", *DISK],
    "pool": ["pool-mixed", "pool-set", "pool-mixed-16", "pool-light", "pool-get-64k", "pool-zipf", "pool-zipf-local"],
    "twelve": [case.name for case in CASES if case.ours == TWELVE],
}

# Three nodes with one replica, each case by a function of `bench_overload`; --memory, --workers and --encrypted apply.
OVERLOAD = {
    "loki": "four clients each get 256 values of 1.5 MB; processor time beside nutcracker and three memcacheds",
    "unread": "one get of 2,000 values of 500 KB, then 100 gets of 20, whose replies are not read for a while",
    "flood": "48 connections with four sets of 500 KB in flight, on a full cache",
    "flood-crash": "items lost when a node crashes during that flood",
    "full-restart": "items of a full, aged cache that are kept across a stop and start",
    "full-pause": "the same across a pause of 1 s, and the time until the replicas are in sync again",
    "full-join-drain": "the same across the join and the drain of a fourth node",
    "pause-crash": "items lost when a node pauses for 1 s and another crashes 0.5 s later",
    "pause-all": "nodes fenced when all pause for 1 s",
    "movement": "bytes a second that a restarted node receives over 1 Gbit/s; needs root",
    "join": "the time that a fourth node needs to join a cache of small items",
    "hot-restart": "how long clients wait during 'henge restart' of a node with 1,000 connections",
    "loaded-restart": "the time until all replicas are in sync after 'henge restart', on a full cache under load",
    "stop-start": "how long connects are refused when a node gets SIGTERM and is started at once",
    "saved-store": "the stop and the start of a single node with store.save-on-stop, beside a copy of its file",
    "flush-prefix": "a flush by prefix of a tenth of 2 million items, and the p99 of other keys' reads meanwhile",
    "client-flush": "a client's flush_prefix with a million items, and a neighbour's p99 at ten flushes a second",
    "bridge": "a bridge's CPU time beside twemproxy's, and the hits and the longest pause across a switch",
    "failover-reads": "the slowest multi-get at a live node while another node is killed or paused",
    "zone-reads": "bytes that cross zones on reads: three zones of two nodes, two replicas",
    "gateway-rest": "memory and CPU time of a gateway whose clients ask nothing",
    "near-hot": "one key of 100 KB through a gateway; beside a local hit",
    "near-zipf": "Zipf 1.0 over 10,000 values of 32 KB with 1% writes, through a gateway",
    "near-overhead": "CPU time of loads that a near cache cannot help; beside --near-memory 0",
    "large-faults": "page faults per read of one large value, at a node or through a gateway",
    "login-guesses": "p99 of a client's gets at a single node while another client guesses its password",
    "aside-drops": "refills that cache-aside drops without a race, at a node with 50,000 invalidations a second",
    "many-nodes": "48 nodes start together, and then one joins; beside 12 nodes",
    "many-gateways": "CPU time and traffic that 'henge restart' of a node causes at each of 100 gateways",
    "many-connections": "how long clients wait during 'henge restart' of a node with 19,000 connections; beside 1,000",
}

DESCRIPTIONS = {
    "workers-2": "two workers each, 9 gets to 1 set, one in flight",
    "tls-get-1": "get by TLS, one in flight, 100 bytes",
    "tls-get-4k-1": "get by TLS, one in flight, 4096 bytes",
    "tenant-get-1": "get of a client that has logged in and belongs to a tenant; beside no users file",
    "unix-get-1": "get by a unix socket, one in flight; beside memcached by TCP",
    "pool-mixed": "three nodes with one replica, 9 gets to 1 set; beside three memcacheds without a proxy",
    "pool-set": "the same, sets alone",
    "pool-mixed-16": "the same, 9 gets to 1 set, 16 in flight",
    "pool-light": f"the same, 9 gets to 1 set, {LIGHT_RATE:,} requests a second",
    "pool-get-64k": "the same, gets of 64 KB",
    "pool-zipf": "the same, 9 gets to 1 set of keys drawn with Zipf 1.0",
    "pool-zipf-local": "the same with --local-reads at the nodes",
    "pool-12-mixed": "twelve nodes with one replica, 9 gets to 1 set; beside twelve memcacheds without a proxy",
    "pool-12-set": "the same, sets alone",
    "pool-12-light": f"the same, 9 gets to 1 set, {LIGHT_RATE_12:,} requests a second",
    "cluster-12": "twelve nodes with one replica, 9 gets to 1 set; beside nutcracker and twelve memcacheds",
    "cluster-12-set": "the same, sets alone",
    "cluster-12-light": f"the same, 9 gets to 1 set, {LIGHT_RATE_12:,} requests a second",
    "cluster-3-r0": "three nodes without replicas, any node asked; beside nutcracker and three memcacheds",
    "cluster-3-r0-16": "the same, 16 in flight",
    "cluster-3-r1": "three nodes with one replica, any node asked; beside nutcracker and three memcacheds",
    "cluster-3-r1-16": "the same, 16 in flight",
    "cluster-3-r1-set": "the same, sets alone, one in flight",
    "cluster-3-r0-set": "the same without replicas",
    "alone": "one node, which neither forwards nor copies; beside nutcracker and three memcacheds: no cluster costs less",
    "alone-set": "the same, sets alone",
    "multiget-3-r1": "three nodes with one replica, gets of 10 keys, one in flight",
    "nearest-3-r1": "three nodes with one replica that answer reads from copies too; beside nutcracker and the memcacheds",
    "nearest-3-r1-16": "the same, 16 in flight",
    "sealed-3-r1": "three nodes with one replica, any node asked, with a cluster key; beside the same without",
    "sealed-3-r1-16": "the same, 16 in flight",
    "gateway-3-r0": "a gateway and three nodes without replicas; beside nutcracker and three memcacheds",
    "gateway-3-r0-16": "the same, 16 in flight",
    "gateway-3-r1": "a gateway and three nodes with one replica; beside nutcracker and three memcacheds",
    "gateway-3-r1-16": "the same, 16 in flight",
    "local-mixed": "three nodes with one replica and local reads, 9 gets to 1 set; beside the same with them off",
    "local-zipf": "the same with keys drawn with Zipf 1.0",
    "local-gw-mixed": "a gateway and three nodes with one replica, 9 gets to 1 set; beside a gateway with local reads off",
    "local-gw-zipf": "the same with keys drawn with Zipf 1.0",
    "aside-get-1": "hits with cache-aside, one in flight; beside a node without it",
    "aside-get-16": "the same, 16 in flight",
    "aside-refill-1": "misses and their refills with cache-aside, one in flight; beside a node without it",
    "aside-3-get": "hits with cache-aside, three nodes with one replica; beside the same without it",
    "aside-3-refill": "the same for misses and their refills",
    "observe-refill-1": "misses and their refills in observe mode, one in flight; beside a node without it",
    "observe-3-get": "hits in observe mode, three nodes with one replica; beside the same without it",
    "disk-get-1": "hits in the memory of a node with a disk tier, one in flight; beside a node without it",
}


def describe(case: Case) -> str:
    if case.name in DESCRIPTIONS:
        return DESCRIPTIONS[case.name]
    kind = {1.0: "get", 0.0: "set"}.get(case.get_share, f"{case.get_share:.0%} get")
    keys = f" of {case.keys_per_get} keys, per key" if case.keys_per_get > 1 else ""
    wire = f" by {case.ours.wire}" if case.ours.wire != "text" else ""
    return f"{kind}{wire}{keys}, {case.depth} in flight, {case.value_bytes} bytes"


NAMES = [case.name for case in CASES] + list(SPECIAL) + list(PAGES) + list(VERBS) + list(DISK) + list(OVERLOAD)
