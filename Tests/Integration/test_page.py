"""The page of the admin port in a real browser. Pictures of every state are left in .build/pictures."""

from __future__ import annotations

import base64
import contextlib
import http.client
import itertools
import json
import subprocess
import threading
import time
from typing import Iterator

import support
from browser import ENTER, ESCAPE, HOME, LEFT, RIGHT, Browser
from harness import nodes
from harness.gateways import Gateway
from harness.nodes import Node
from support import NetworkTest, reports
from test_tls import Authority
from test_users import PASSWORD, Talk, Users

MARKUP = "<img src=x onerror=alert(1)>"
PAGE_BYTES_MAX = 100_000
LIVE_BYTES_A_SECOND_MAX = 5_000
PREFIXES = 30
# A few hot keys, and more prefixes than the stream tells of.
REQUESTS = [
    *(f"ms user:{index} 5 T3600\r\nhello" for index in range(40, 46)),
    *["mg user:42 v", "mg user:43 v", "mg feature-flags v"] * 10,
    *(f"mg shop-{index}:basket v" for index in range(PREFIXES)),
]


def ask_all(talk: Talk, requests: list[str]) -> None:
    talk.ask("\r\n".join([*requests, "mn"]), end="MN")


def report_of(node: Node, resource: str) -> dict:
    return json.loads(nodes.http_get(node.admin, f"/v1/{resource}", timeout=20)[1])


def live_cycles(node: Node) -> Iterator[tuple[dict[str, dict], int]]:
    """Of the stream up to each history, its rarest message: the last report of each kind, and the bytes of all."""
    with contextlib.closing(http.client.HTTPConnection(*node.admin, timeout=30)) as connection:
        connection.request("GET", "/v1/live")
        stream = connection.getresponse()
        told, size = {}, 0
        for name, data, end in zip(stream, stream, stream):
            told[name.split()[1].decode()] = json.loads(data.removeprefix(b"data:"))
            size += len(name + data + end)
            if "history" in told:
                yield told, size
                told, size = {}, 0


class Visits(Users):
    """Helpers for tests of the page."""

    def token(self, role: str, action: str = "add") -> str:
        """Adds or removes the token that is called as its role."""
        arguments = ("--role", role) if action == "add" else ()
        command = [support.henge, "token", action, role, *arguments, *self.tokens_file()]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()

    def tokens_file(self) -> tuple[str, str]:
        return "--tokens-file", str(self.directory / "tokens")

    def keep_asking(self, node: Node, requests: list[str] = REQUESTS, *, pause: float = 0.02, login=None) -> None:
        """A light load, until the test ends or the node answers no more."""
        talk, ended = self.talk(node.client, login), threading.Event()

        def ask() -> None:
            with contextlib.suppress(OSError, EOFError):
                while not ended.wait(pause):
                    ask_all(talk, requests)

        threading.Thread(target=ask, daemon=True).start()
        self.addCleanup(ended.set)

    def go_on(self, page: Browser, outcome: str) -> None:
        """Says yes in the dialogue, and closes it."""
        page.press("#act .main")
        page.shows("#act", outcome)
        page.press("#act [data-do=close]")


class PageTest(Visits):
    @support.long
    def test_page_shows_observed_prefixes_with_their_flags(self) -> None:
        node = self.cluster(1, arguments=("--cache-aside-observe", "count:,user:")).node("n1")
        self.keep_asking(node, ["ma count:1", "mg user:1 v", "ms user:1 1\r\nx", "md user:1"])
        page = Browser(self, node)
        page.shows("#observed", "counters")
        self.assertEqual(page.texts("#observed code"), ["count:", "user:"])
        page.check("observed")

    @support.long
    def test_page_shows_rest_a_killed_node_and_a_lost_majority(self) -> None:
        cluster = self.cluster(arguments=("--reserve", "prefix:user:=10%"))
        first = cluster.node("n1")
        self.keep_asking(first)
        page = Browser(self, first)
        page.shows("#verdict", "healthy; any 1 of 3 nodes may fail")
        page.shows("#hot", "user:#")
        page.shows(".chart .whole")
        page.shows("#memory table", "user")
        page.shows("#memory .curve", "now")
        page.shows("#memory", "prefix:user:")
        self.assertEqual(page.ids(".stones:not(.pale, .hollow)"), ["n1", "n2", "n3"])
        page.tab_to("#key")
        page.type("user:42")
        page.shows("#found", "5 B · expires in")
        holder, copy = (owner["name"] for owner in report_of(first, "key?key=user:42")["owners"])
        self.assertEqual((page.ids(".lamp.holder"), page.ids(".lamp.copy")), ([holder], [copy]))
        self.assertRegex(page.text("#found"), "version [0-9a-f]{16}")
        self.assertEqual(page.count("[data-do=act], [data-do=value], [data-do=sign-in]"), 0)
        page.check("rest")

        page.press("#prefixes [data-do=more]")
        page.wait("more prefixes than the stream has", lambda: page.count("#prefixes code") > PREFIXES / 2)
        page.type(ENTER)
        page.tab_to("#history select")
        page.type("n2")
        page.shows(".chart .whole")
        self.assertIn(page.address + "v1/history?node=n2", page.requests())
        page.type(HOME)

        cluster.kill("n3")
        page.shows(".level", "at risk")
        page.shows("#verdict", cluster.status("n1")["health"]["advice"].replace("'", ""))
        page.shows("#nodes .silent", "s old")
        page.shows("#events", "n3 down")
        page.shows(".stones.hollow", "n3 down")
        page.check("killed")

        cluster.kill("n2")
        page.shows("#verdict", "no quorum")
        self.assertIn("down", page.driver.title)
        page.shows(".stones.hollow", "n2 down")
        page.check("no-majority")

    @support.long
    def test_page_says_that_its_node_is_silent_or_gone_and_comes_back(self) -> None:
        cluster = self.cluster(1, seeds=False)
        page = Browser(self, cluster.node("n1"))
        page.shows("#verdict", "no replicas: start a second node")
        page.check("one-node")
        for title, lose, bring_back in (
            ("silent", cluster.pause, cluster.resume),
            ("gone", cluster.kill, cluster.start),
        ):
            lose("n1")
            page.shows("#connection", "No connection: the data below is")
            self.assertIn("was at risk", page.text(".old .level"))
            self.assertNotIn("live", page.text("#about"))
            page.check(title, unanswered=title == "gone")
            bring_back("n1")
            page.lacks("#connection .banner, .old")

    @support.long
    def test_page_shows_an_application_and_explains_its_key(self) -> None:
        self.add_teams()
        token, users = self.token("read"), ("--users-file", str(self.file))
        cluster = self.cluster(1, arguments=(*users, *self.tokens_file(), "--reserve", "tenant:shop=25%"))
        gateway = self.enterContext(Gateway(cluster, "web1", arguments=users))
        shop, node = self.talk(gateway.client, ("shop", PASSWORD)), cluster.node("n1")
        self.assertEqual((shop.set("cart:7", "v"), shop.ask("flush_all")), ("STORED", "OK"))
        self.keep_asking(node, ["ms user:1 1\r\nx", "mg user:1 v", "mg cart:7 v"], login=("shop", PASSWORD))
        self.keep_asking(node, ["ms post:1 1\r\nx"], login=("blog", PASSWORD))
        page = Browser(self, node)
        page.shows("#applications [data-id='row shop']", "ago, web1")
        self.assertCountEqual(page.texts("#applications [data-do=choose-application]"), ["shop", "blog"])
        page.press("#applications [value=shop]")
        page.shows("#application-hosts", "web1")
        page.shows("#application-hosts", "127.0.0.1")
        page.shows("#application-events", "flush_all of shop from web1")
        page.shows("#applications", "Sign in to see prefixes")
        self.assertEqual(page.count("#application-prefixes, #application-key"), 0)
        page.sign_in(token)
        page.shows("#application-prefixes", "user")
        page.shows("#applications", "tenant:shop")
        self.assertNotIn("tenant", page.text("#memory, #traffic").lower())
        self.assertNotIn("post", page.text("#application-prefixes"))
        page.shows("#applications .chart .whole")
        page.shows("#applications [data-id='row shop']", "% flushed")
        page.press("#application-key input", "cart:7")
        page.shows("#application-key .reason", "flush_all of shop from web1 by shop")
        page.check("application")

        page.press("#applications [value=blog]")
        page.shows("#application-prefixes", "post")
        self.assertEqual(page.texts("#application-key .found *"), [])
        page.press("#application-key input", "user:1")
        page.shows("#application-key .reason", "Other tenants have a key of this name: shop.")

    def test_page_shows_what_clients_send_as_text(self) -> None:
        token = self.token("admin")
        self.edit("add", "shop", "--tenant", "shop")
        node = self.cluster(1, seeds=False, arguments=(*self.tokens_file(), "--users-file", str(self.file))).node("n1")
        # Only in base64 may a key have spaces.
        keys = [base64.b64encode(key.encode()).decode() for key in (MARKUP, f"{MARKUP}:\u202e", "W" * 180)]
        value, login = MARKUP * 1000, ("shop", PASSWORD)
        self.assertEqual(self.talk(node.client, login).ask(f"ms {keys[0]} {len(value)} b\r\n{value}"), "HD")
        self.keep_asking(node, [f"mg {key} b" for key in keys] * 30, login=login)
        page = Browser(self, node)
        page.sign_in(token)
        page.shows("#prefixes", MARKUP)
        page.shows("#memory", MARKUP)
        page.shows("#hot", MARKUP + ":\\u{202e}")
        page.shows("#hot", "W…W")
        page.press(f'#hot [data-key="{MARKUP}"]')
        page.shows("#found", f"{MARKUP} is in slice")
        self.assertEqual([asked for asked in page.requests() if "v1/value" in asked], [])
        page.press("[data-do=value]")
        page.shows("#found pre", MARKUP)
        self.assertLess(len(page.text("#found pre")), len(value) / 10)
        self.assertEqual(page.run("return document.images.length"), 0)
        page.check("markup")

        page.press("#applications [value=shop]")
        page.press("#applications [data-act=flush]")
        page.press("#confirmation", "shop")
        page.shows("#act", "The items were flushed")
        page.shows("#events", "flush shop by token admin")
        page.type(ESCAPE)
        page.press("[data-do=sign-out]")
        page.lacks("#found pre, [data-do=value], [data-do=act]")

    @support.long
    def test_page_forgets_flushes_and_forces_by_keyboard_alone(self) -> None:
        token = self.token("admin")
        cluster = self.cluster(arguments=(*self.tokens_file(), "--cluster-name", "shop"))
        talk = self.talk(cluster.node("n1").client)
        talk.set("user:42", "hello")
        page = Browser(self, cluster.node("n1"))
        page.press("[data-do=sign-in]")
        page.press("#token", "henge_guess")
        page.shows("#sign-in", "no such token")
        page.check("sign-in")
        page.type(token + ENTER)

        page.press("#memory [data-act=flush]")
        self.assertEqual(page.count("header [data-act]"), 0)
        page.press("#confirmation", "sho")
        self.assertEqual(page.count("#act .main:disabled"), 1)
        self.assertEqual(talk.get("user:42"), "hello")
        page.type("p")
        self.go_on(page, "The items were flushed")
        self.assertIsNone(talk.get("user:42"))

        cluster.kill("n3")
        page.press("#nodes [value=n3]")
        page.press("[data-act=forget]")
        page.shows("#command", "henge forget n3")
        page.type("n3")
        page.check("forget")
        self.go_on(page, "The node was removed")
        page.lacks(".stones[data-id=n3]")

        page.press("#nodes [value=n2]")
        page.press("[data-act=drain]")
        page.shows("#act", "Refused")
        self.assertEqual(page.count("#act .main"), 0)
        page.check("refused")
        page.press("[data-do=force]")
        page.shows("#command", "--force")
        page.type("n2")
        self.go_on(page, "The drain has started")

    @support.long
    def test_page_costs_at_most_5_kb_a_second_with_ten_nodes(self) -> None:
        cluster = self.cluster(10, memory="16MiB")
        for node in cluster.nodes:
            self.keep_asking(node, pause=0.2)
        # The first cycle has what is told only once.
        (first, _), (second, size) = itertools.islice(live_cycles(cluster.node("n1")), 2)
        before, after = first["overview"], second["overview"]
        self.assertTrue(second["traffic"]["hotKeys"])
        self.assertTrue(all(node["rates"]["reads"] for node in after["nodes"]), after)
        seconds = (after["unixMilliseconds"] - before["unixMilliseconds"]) / 1000
        rate = size / seconds
        reports.append(f"{rate:,.0f} bytes a second")
        self.assertLessEqual(rate, LIVE_BYTES_A_SECOND_MAX)

    # So many nodes saturate the cores.
    @support.long
    @support.quiet
    def test_page_has_room_for_24_nodes(self) -> None:
        cluster = self.cluster(24, start=False, memory="16MiB")
        cluster.start_all()
        cluster.wait_ready(timeout=120)
        cluster.wait_settled(timeout=180)
        self.keep_asking(cluster.node("n1"), pause=0.2)
        page = Browser(self, cluster.node("n1"))
        page.shows("#verdict", "of 24 nodes may fail")
        page.press("#nodes [data-do=more]")
        names = [node.name for node in cluster.nodes]
        self.assertEqual(page.ids(".stones"), names)
        self.assertCountEqual(page.texts("#ring .label"), names)
        self.assertCountEqual(page.texts("#nodes .name"), names)
        page.check("24-nodes")


class RemotePageTest(Visits, NetworkTest):
    """The browser is on another machine than the nodes."""

    @support.long
    @support.quiet
    def test_page_begins_shows_and_cancels_a_drain(self) -> None:
        token = self.token("operate")
        cluster = self.cluster(4, arguments=self.tokens_file())
        first = cluster.node("n1")
        talk = self.talk(first.client)
        for batch in range(100):
            ask_all(talk, [f"ms picture:{batch}:{index} 8000 q\r\n{'x' * 8000}" for index in range(100)])
        self.keep_asking(first)
        page = Browser(self, first)
        page.shows("#traffic", "shown on loopback")
        page.press("#nodes [value=n3]")
        self.assertEqual(page.count("#key, #hot, [data-do=act]"), 0)
        page.sign_in(token)
        self.assertEqual(page.each("[data-do=act]", "one.dataset.act"), ["drain"])

        page.press("[data-act=drain]")
        preview = report_of(first, "preview?act=drain&target=n3")
        page.shows("#command", preview["command"])
        self.assertEqual(page.texts("#act dt"), [line["label"] for line in preview["lines"]])
        page.press("[data-do=copy]")
        self.assertEqual(page.run("return String(getSelection())"), preview["command"])
        page.check("drain-preview")
        # Only a few slices move at a time, so distance makes the drain last until it has been seen and cancelled.
        cluster.network.set(cluster.network.names, cluster.network.names, delay=0.1)
        self.go_on(page, "The drain has started")
        page.shows("#verdict", "n3 is draining")
        page.shows(".stream", "iB/s")
        page.shows(".stones.pale", "n3 draining")
        page.shows("#tasks", " left")
        page.shows("#tasks", "by token operate")
        page.check("drain")

        page.press("[data-act=undrain]")
        self.go_on(page, "The drain was canceled")
        page.press("#tasks [data-do=more]")
        page.shows("#tasks", "cancelled")
        page.wait("older tasks are asked for", lambda: page.address + "v1/tasks" in page.requests())
        self.assertEqual(cluster.member("n3", via="n3")["lifecycle"], "up")

    @support.long
    def test_page_shows_strangers_nothing_without_a_token(self) -> None:
        token = self.token("read")
        self.token("admin")
        certificate = str(Authority(self.directory, "authority").sign("n1"))
        tls = ("--admin-tls-certificate", certificate, "--admin-tls-key", certificate)
        cluster = self.cluster(1, start=False, seeds=False, arguments=(*self.tokens_file(), *tls))
        command = [word for word in cluster.command(cluster.node("n1")) if word != "--admin-insecure"]
        cluster.command = lambda _: command
        cluster.start_all()
        nodes.poll("n1 answers", time.monotonic() + 30, lambda: cluster.run("status", via="n1").returncode == 0)
        page = Browser(self, cluster.node("n1"), scheme="https")
        page.shows("#connection", "Sign in to see")
        page.sign_in(token)
        page.press("#nodes [value=n1]")
        page.shows("#nodes .details")
        self.assertEqual(page.count("[data-do=act]"), 0)
        self.token("read", "remove")
        self.reload(cluster)
        page.shows("#access", "no longer valid")
        self.assertEqual(page.count("main"), 0)
        page.check("stranger")


class MadeUpPageTest(Visits):
    """What no cluster of a test gets to: a real node's page is told of it."""

    RATES = {"reads": 9000, "writes": 1000, "errors": 0, "evictions": 3, "processor": 0.4, "hitRatio": 0.9, "p99": 500}
    NOW = 1_800_000_000

    def setUp(self) -> None:
        self.node = self.cluster(1, seeds=False).node("n1")
        self.overview = report_of(self.node, "overview") | {"unixMilliseconds": self.NOW * 1000, "total": self.RATES}
        self.page = Browser(self, self.node, made_up=True)
        self.page.tell(overview=self.overview)
        self.page.shows("#verdict .level")

    @support.long
    def test_page_has_at_most_100_kb(self) -> None:
        paths = {"/" + asked.removeprefix(self.page.address) for asked in self.page.requests()} | {"/icon.svg"}
        size = sum(len(nodes.http_get(self.node.admin, path)[1].encode()) for path in paths if "/v1/" not in path)
        reports.append(f"{size:,} bytes")
        self.assertLessEqual(size, PAGE_BYTES_MAX)
        policy = self.page.run("return fetch('.').then(answer => answer.headers.get('content-security-policy'))")
        self.assertRegex(policy, "^default-src 'self';")

    @support.long
    def test_page_has_room_for_100_nodes(self) -> None:
        page, status = self.page, self.overview["status"]
        names = [f"cache-{index}.eu-west.example.com" for index in range(100)]
        status["members"] = [status["members"][0] | {"name": name, "id": name, "copies": 328} for name in names]
        status["members"][57]["liveness"] = "down"
        status["members"][80]["lifecycle"] = "draining"
        status["members"][93] |= {"liveness": "down", "stopped": True}
        status["health"] = {"level": "degraded", "sentence": "164 slices have no holder for 1.2 s", "losses": 0}
        status["ring"]["slices"] |= {"settled": 16_000, "unavailable": 164}
        figures = {"silent": False, "rates": self.RATES, "connections": 1200, "uptimeSeconds": 85_000}
        transfers = [{"from": names[80], "to": names[to], "bytesPerSecond": to << 20} for to in (40, 20, 10)]
        page.tell(overview=self.overview | {"nodes": [figures | {"name": n} for n in names], "transfers": transfers})
        page.shows("#about", "100 nodes")
        self.assertEqual(page.ids(".stones"), names)
        self.assertEqual(page.texts("td.state")[:4], ["down", "draining", "stopped, expected back", "up"])
        self.assertIn("cache-57", page.text("#ring .label"))
        for wide, narrow in itertools.pairwise(page.each(".stream .bow", "+one.getAttribute('stroke-width')")):
            self.assertAlmostEqual(wide / narrow, 2, delta=0.1)
        self.assertEqual(page.count(".stream"), 3)
        page.check("100-nodes")
        page.click("#nodes [data-do=more]")
        self.assertEqual(page.count("#nodes .name"), 100)

    @support.long
    def test_page_has_room_for_100_applications_whose_names_stay_text(self) -> None:
        page, now = self.page, self.NOW * 1000
        self.assertEqual(page.count("#applications"), 0)
        names = [MARKUP, "W" * 63, "__proto__", *(f"app{index}" for index in range(3, 100))]
        flush = {"unixMilliseconds": now - 1_800_000, "type": "flush", "host": MARKUP, "detail": MARKUP, "times": 3}
        hosts = [{"name": name, "version": MARKUP, "connections": 9, "rates": self.RATES} for name in names[:50]]
        figures = {"connections": 450, "items": 9000, "bytes": 700 << 20, "reservedBytes": 900 << 20, "hosts": hosts}
        reasons = {"expired": 1, "too_large": 3, MARKUP: 0}
        figures |= {"missReasons": reasons, "hostNames": names[:50], "lastFlush": flush}
        samples = [
            {"unixSeconds": self.NOW - 60 * age, "rates": self.RATES, "bytes": age << 20, "members": 6, "told": 6}
            for age in reversed(range(1440))
        ]
        key = report_of(self.node, "key?key=k") | {"reason": "flushed", "explanation": MARKUP, "otherTenants": [MARKUP]}
        page.answer(history={"samples": samples}, events={"events": [flush], "changes": []}, key=key)

        def rank(ranked: list[str], seconds: int) -> None:
            rows = [
                figures | {"name": name, "rates": self.RATES | {"reads": 9000 - 50 * place, "errors": place}}
                for place, name in enumerate(ranked)
            ]
            page.answer(tenants={"tenants": rows, "missingMembers": [f"n{seconds}"]})
            page.tell(overview=self.overview | {"unixMilliseconds": now + 1000 * seconds})
            page.shows("#applications", f"No report from n{seconds}:")

        def listed() -> list[str]:
            return page.each("[data-do=choose-application]", "one.value")

        rank(names, 10)
        self.assertEqual(listed(), names[:8])
        page.shows("#applications td", "7.5 % too large")
        page.press("[data-do=choose-application]")
        page.shows("#application-hosts", "all 50 hosts")
        page.shows("#application-events", f"{MARKUP} (3 times)")
        page.point_at("#applications .chart")
        page.shows("#application-moment", MARKUP)
        page.press("[data-do=application-span]", "up to a d")
        page.type(ESCAPE)
        page.shows("#applications h2", "Last day")
        page.press("#application-key input", "k")
        page.shows("#application-key .reason", MARKUP)
        # While an application is open, the rows keep their places and the field keeps its text.
        rank(names[::-1], 20)
        self.assertEqual((listed(), page.each(":focus", "one.value")), (names[:8], ["k"]))
        self.assertEqual(page.run("return document.images.length"), 0)
        page.check("100-applications")

        page.click("[data-do=choose-application]")
        self.assertEqual(listed(), names[::-1][:8])
        page.tab_to("[data-do=order-applications]")
        page.type("by e")
        self.assertEqual(listed(), names[:8])
        page.click("#applications [data-do=more]")
        self.assertEqual(listed(), names)
        page.click("[data-do=filter-applications]")
        page.type("APP42")
        self.assertEqual(listed(), ["app42"])

    @support.long
    def test_page_shows_an_unhealthy_application_and_counts_connections_at_gateways_apart(self) -> None:
        page, name = self.page, self.overview["status"]["node"]
        figures = {"connections": 9, "items": 1, "bytes": 1, "hostNames": ["web1"], "missReasons": {"unknown": 180}}
        figures |= {"rates": self.RATES | {"hitRatio": 0.98}}
        figures |= {"hosts": [{"name": "web1", "connections": 9, "rates": self.RATES}]}
        faults = [{"tenant": "shop", "cause": "lost_host", "hosts": ["web2"]}]
        rows = [figures | {"name": "shop", "faults": faults}, figures | {"name": "blog"}]
        page.answer(tenants={"tenants": rows, "missingMembers": []}, history={"samples": []})
        page.answer(events={"events": [], "changes": []})
        status = self.overview["status"] | {"warnings": ["application shop has lost web2"]}
        status["health"] = {"level": "ok", "sentence": "healthy", "losses": 1}
        node = {"name": name, "silent": False, "rates": self.RATES, "connections": 212, "gatewayConnections": 200}
        page.tell(overview=self.overview | {"unixMilliseconds": (self.NOW + 10) * 1000, "status": status, "nodes": [node]})
        page.shows("#verdict .banner.warn .warning", "shop has lost web2")
        page.shows("#applications [data-id='row shop']", "lost host: web2")
        self.assertEqual(page.each("[data-do=choose-application]", "one.value"), ["shop", "blog"])
        for width in page.each("#applications .stack rect", "+one.getAttribute('width')"):
            self.assertAlmostEqual(width, 0.02)
        self.assertEqual(page.texts("#nodes .totals [data-id^=connections] dd"), ["12", "200"])
        page.press("#applications [value=shop]")
        page.shows("#application-hosts .warn", "web2")
        page.check("unhealthy-application")

    @support.long
    def test_page_shows_disk_tiers_only_where_there_are_some(self) -> None:
        page, status = self.page, self.overview["status"]
        self.assertNotIn("disk", page.text("#nodes").lower())
        tier = {"state": "working", "items": 1234, "bytes": 120 << 30, "size": 500 << 30}
        tiers = {"n1": {"diskTier": tier}, "n2": {"diskTier": tier | {"state": "stalled"}}, "n3": {}}
        status["members"] = [status["members"][0] | {"name": name, "id": name} | own for name, own in tiers.items()]
        rates = self.RATES | {"diskHits": 321, "diskWrittenBytes": 9 << 20}
        figures = {"silent": False, "rates": rates, "connections": 1200, "uptimeSeconds": 85_000}
        page.tell(overview=self.overview | {"nodes": [figures | {"name": name} for name in tiers]})
        page.shows("#nodes .totals [data-id=disk]", "240 GiB of 1 TiB")
        self.assertEqual(page.texts("td.state"), ["up", "up, disk stalled", "up"])
        page.click("#nodes [data-do=choose][value=n2]")
        for label, words in (("disk state", "stalled"), ("items on disk", "1,234"), ("disk writes/s", "9 MiB")):
            page.shows(f".details [data-id='{label}']", words)
        page.check("disk-tier")

    @support.long
    def test_page_does_not_show_a_node_without_a_quorum_as_up(self) -> None:
        page, status = self.page, self.overview["status"]
        states = {"n1": "alive", "n2": "alive", "n3": "down", "n4": "down", "n5": "down"}
        status["members"] = [status["members"][0] | {"name": n, "id": n, "liveness": s} for n, s in states.items()]
        status["health"] = {"level": "down", "sentence": "no quorum: 2 of 5 nodes are reachable", "losses": 0}
        status["ring"]["slices"] |= {"settled": 0, "unavailable": 16_384}
        page.tell(overview=self.overview)
        page.shows("#about", "5 nodes")
        self.assertEqual(page.texts("td.state"), ["no quorum", "reachable", "down", "down", "down"])
        self.assertEqual(page.texts("#nodes td.state + td"), ["–"] * 5)
        self.assertNotIn("%", page.run("return document.getElementById('ring').getAttribute('aria-label')"))
        page.check("no-quorum")

    @support.long
    def test_page_shows_gaps_and_a_moment_in_all_charts(self) -> None:
        page, start = self.page, self.NOW - 3600
        samples = [
            {
                "unixSeconds": start + 10 * step,
                "rates": self.RATES | {"evictions": step, "errors": step % 50},
                "bytes": step << 20,
                "members": 3,
                "told": 2 if step < 60 else 3,
            }
            for step in range(1, 361)
            if not 170 < step < 190
        ]
        event = {"number": 1, "unixMilliseconds": (start + 1800) * 1000, "type": "restarted", "member": "n2"}
        page.tell(history={"samples": samples}, events={"events": [event], "changes": []})
        page.shows("#history", "Last hour")
        self.assertEqual((page.count(".chart .partial"), page.count(".chart .whole")), (6, 12))
        page.point_at(".chart")
        page.shows("#moment", "n2 restarted")
        self.assertEqual(page.texts("figure strong"), ["–"] * 6)
        page.point_at("h1")
        page.tab_to(".chart")
        page.type(HOME + RIGHT * 7 + LEFT)
        self.assertEqual(page.texts("figure strong"), ["10.0k", "90.0 %", "0.5 ms", "7", "7", "7 MiB"])
        self.assertIn("only 2 of 3 nodes · no events", page.text("#moment"))
        page.check("history")

    @support.long
    def test_page_keeps_focus_and_selection_while_rows_change_places(self) -> None:
        page = self.page

        def rank(*names: str) -> None:
            rows = [{"name": name, "reads": 9 - place, "writes": 0, "hits": 0} for place, name in enumerate(names)]
            page.tell(traffic=report_of(self.node, "traffic") | {"hotKeys": rows, "prefixes": rows})
            page.wait(f"the order {names}", lambda: page.texts("#hot code") == list(names))

        rank("one", "two", "three")
        page.tab_to("#hot [data-key=three]")
        page.run("getSelection().selectAllChildren(document.querySelectorAll('#prefixes code')[1])")
        for names in (("three", "new", "two", "one"), ("two", "one", "three")):
            rank(*names)
            self.assertEqual(page.text(":focus"), "three")
            self.assertEqual(page.run("return String(getSelection())"), "two")
