"""Headless Chromium at a node's page: what a visitor sees and does, and what must hold on every screen."""

from __future__ import annotations

import json
import pathlib
import shutil
import time
import unittest
from typing import Any, Callable

from harness import nodes

PICTURES = pathlib.Path(__file__).resolve().parents[2] / ".build" / "pictures"
# Width and colour scheme. The last is what a browser has between its checks.
SCREENS = {"phone": (360, "light"), "dark": (1280, "dark"), "light": (1280, "light")}
HEIGHT = 900
PATIENCE_SECONDS = 60
TABS_MAX = 80
# Chromium aborts its pending connections with this error when the machine's addresses or its own TLS settings change.
NETWORK_CHANGED = "ERR_NETWORK_CHANGED"
# As WebDriver names them.
TAB, ENTER, ESCAPE, HOME, LEFT, RIGHT = "\ue004", "\ue007", "\ue00c", "\ue011", "\ue012", "\ue014"

_OVERFLOWING = """
    return [...document.querySelectorAll('html, .card, dialog[open]')]
        .filter(box => box.scrollWidth > box.clientWidth).map(box => box.innerText.slice(0, 40))
"""
# Puts a stream in the place of /v1/live that brings what is put into `told`, and the overview again and again.
# What is put into `answers` is the response of a resource, whatever the query.
_MADE_UP_STREAM = r"""
    window.told = {};
    window.answers = {};
    const realFetch = fetch;
    const round = () => Object.entries(told).map(([name, data]) => `event: ${name}\ndata: ${data}\n\n`).join('');
    const start = stream => setInterval(() => {
        stream.enqueue(new TextEncoder().encode(round()));
        told = told.overview ? {overview: told.overview} : {};
    }, 500);
    window.fetch = async (address, options) => {
        const body = address === 'v1/live' ? new ReadableStream({start}) : answers[address.split(/[/?]/)[1]];
        return body ? new Response(body) : realFetch(address, options);
    };
"""


def _start_chromium():
    try:
        from selenium import webdriver
        from selenium.webdriver.chrome.service import Service
    except ImportError:
        raise unittest.SkipTest("this needs python3-selenium") from None
    if not shutil.which("chromedriver"):
        raise unittest.SkipTest("this needs chromium-driver")
    options = webdriver.ChromeOptions()
    for flag in ("headless=new", "no-sandbox", "disable-gpu", "disable-dev-shm-usage", "no-proxy-server"):
        options.add_argument(f"--{flag}")
    for flag in ("hide-scrollbars", "disable-lcd-text", "force-prefers-reduced-motion"):  # for still, small pictures
        options.add_argument(f"--{flag}")
    options.add_argument("--disable-component-update")  # components change the TLS settings
    options.accept_insecure_certs = True
    options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
    return webdriver.Chrome(options=options, service=Service(shutil.which("chromedriver")))


class Browser:
    """Ends with its test. Elements are named by CSS selectors. Where it is `made_up`, the page hears only `tell`."""

    def __init__(self, test: unittest.TestCase, node: nodes.Node, *, scheme: str = "http", made_up: bool = False):
        self.test = test
        self.address = f"{scheme}://{node.admin_address}/"
        self.driver = _start_chromium()
        test.addCleanup(self.driver.quit)
        self._requests: list[str] = []
        self._messages: list[str] = []
        if made_up:
            self.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": _MADE_UP_STREAM})
        self._use_screen("light")
        self.wait("the page loads", self._load)

    def _load(self) -> bool:
        """False if a network change aborted the request for the page or for one of its files."""
        self.driver.get(self.address)
        self._messages = [entry["message"] for entry in self.driver.get_log("browser")]
        return not any(NETWORK_CHANGED in text for text in (self.text("body"), *self._messages))

    def _console(self) -> list[str]:
        """The messages since the last call. The page repeats a request that a network change aborted."""
        messages = self._messages + [entry["message"] for entry in self.driver.get_log("browser")]
        self._messages = []
        return [text for text in messages if NETWORK_CHANGED not in text]

    def run(self, script: str, *arguments: object) -> Any:
        return self.driver.execute_script(script, *arguments)

    def tell(self, **reports: dict) -> None:
        self.run("Object.assign(told, arguments[0])", {name: json.dumps(data) for name, data in reports.items()})

    def answer(self, **reports: dict) -> None:
        self.run("Object.assign(answers, arguments[0])", {name: json.dumps(data) for name, data in reports.items()})

    # MARK: what is seen

    def each(self, selector: str, expression: str) -> list[Any]:
        """An expression of JavaScript about each visible element `one`, all of the same instant."""
        visible = "[...document.querySelectorAll(arguments[0])].filter(one => one.checkVisibility())"
        return self.run(f"return {visible}.map(one => {expression})", selector)

    def texts(self, selector: str) -> list[str]:
        return self.each(selector, "one.innerText ?? one.textContent")

    def text(self, selector: str) -> str:
        return "\n".join(self.texts(selector))

    def ids(self, selector: str) -> list[str]:
        return self.each(selector, "one.dataset.id")

    def count(self, selector: str) -> int:
        return len(self.texts(selector))

    def wait(self, what: str, check: Callable[[], Any]) -> Any:
        try:
            return nodes.poll(what, time.monotonic() + PATIENCE_SECONDS, check, 0.1)
        except nodes.ClusterError as problem:
            self.test.fail(f"{problem}; the page has:\n{self.text('body')}\n{self._console()}")

    def shows(self, selector: str, words: str = "") -> None:
        self.wait(f"'{words}' in {selector}", lambda: any(words in text for text in self.texts(selector)))

    def lacks(self, selector: str) -> None:
        self.wait(f"no {selector}", lambda: not self.count(selector))

    def requests(self) -> list[str]:
        """The addresses of all that the page has asked for, answered or not."""
        for entry in self.driver.get_log("performance"):
            message = json.loads(entry["message"])["message"]
            if message["method"] == "Network.requestWillBeSent" and message["params"]["documentURL"].startswith("http"):
                self._requests.append(message["params"]["request"]["url"])
        return self._requests

    # MARK: what is done

    def _actions(self):
        from selenium.webdriver import ActionChains

        return ActionChains(self.driver, duration=0)

    def type(self, keys: str) -> None:
        self._actions().send_keys(keys).perform()

    def tab_to(self, selector: str) -> None:
        self.shows(selector)
        for _ in range(TABS_MAX):
            if self.run("return document.activeElement.matches(arguments[0])", selector):
                return
            self.type(TAB)
        self.test.fail(f"the keyboard does not reach {selector}")

    def press(self, selector: str, keys: str = "") -> None:
        """By keyboard alone: goes there, types, and presses Enter."""
        self.tab_to(selector)
        self.type(keys + ENTER)

    def click(self, selector: str) -> None:
        self.shows(selector)
        self.driver.find_element("css selector", selector).click()

    def point_at(self, selector: str) -> None:
        """Moves the mouse to its middle."""
        self._actions().move_to_element(self.driver.find_element("css selector", selector)).perform()

    def sign_in(self, token: str) -> None:
        self.press("[data-do=sign-in]")
        self.press("#token", token)
        self.shows("#access", "Sign out")

    # MARK: what must hold

    def check(self, title: str, *, unanswered: bool = False) -> None:
        """No sideways scrolling on any screen, and a picture of each; no request to elsewhere; nothing in the console.

        Chromium itself notes each request to a node that is gone: `unanswered` allows that and nothing else.
        """
        for screen in SCREENS:
            self._photograph(screen, PICTURES / f"{title}-{screen}.png")
            self.test.assertEqual(self.run(_OVERFLOWING), [], f"too wide: {title}, {screen}")
        self.test.assertIn(self.address + "page.js", self.requests())
        self.test.assertEqual([asked for asked in self.requests() if not asked.startswith(self.address)], [], title)
        self.test.assertEqual([text for text in self._console() if not (unanswered and "net::ERR_" in text)], [], title)

    def _use_screen(self, screen: str, height: int = HEIGHT) -> None:
        width, scheme = SCREENS[screen]
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})

    def _photograph(self, screen: str, file: pathlib.Path) -> None:
        self._use_screen(screen)
        if not self.count("dialog[open]"):
            self._use_screen(screen, self.run("return document.body.offsetHeight"))
        file.parent.mkdir(parents=True, exist_ok=True)
        self.driver.save_screenshot(str(file))
