"""A real browser without a window, by the WebDriver protocol: chromium and its chromedriver, where they are on PATH."""

import base64
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

import pytest

FLAGS = ("--headless", "--disable-gpu", "--no-first-run", "--disable-background-networking")
ANSWER = 120.0
"""Seconds for one answer, on a machine that has much else to do."""


@dataclass(frozen=True)
class Browser:
    """One window. `session` is its address at the driver."""

    session: str

    def ask(self, path: str, body: Mapping[str, Any] | None = None) -> Any:
        """One call of the protocol; without a body it only reads."""
        return call(f"{self.session}/{path}", body)

    def run(self, script: str) -> Any:
        """What a piece of JavaScript returns in the page."""
        return self.ask("execute/sync", {"script": script, "args": []})

    def devtools(self, name: str, **how: Any) -> Any:
        """A command of the browser's own protocol."""
        return self.ask("goog/cdp/execute", {"cmd": name, "params": how})

    def open(self, page: Path, width: int, *, dark: bool = False, paper: bool = False) -> None:
        """Show a file in a window of so many CSS pixels."""
        features = [{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}]
        self.devtools("Emulation.setEmulatedMedia", media="print" if paper else "screen", features=features)
        size = {"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": width < 600}
        self.devtools("Emulation.setDeviceMetricsOverride", **size)
        self.ask("url", {"url": page.as_uri()})

    def said(self, log: str) -> list[dict[str, Any]]:
        """What a log (`browser`: the console, `performance`: requests) has since it was asked for last."""
        found: list[dict[str, Any]] = self.ask("se/log", {"type": log})
        return found

    def requests(self) -> list[str]:
        """The addresses that were asked for."""
        told = [json.loads(entry["message"])["message"] for entry in self.said("performance")]
        return [each["params"]["request"]["url"] for each in told if each["method"] == "Network.requestWillBeSent"]

    def picture(self) -> bytes:
        """All of the page as a PNG."""
        found = self.devtools("Page.captureScreenshot", captureBeyondViewport=True)
        return base64.b64decode(found["data"])


def call(address: str, body: Mapping[str, Any] | None = None, method: str | None = None) -> Any:
    """Ask the driver, past any proxy."""
    data = None if body is None else json.dumps(body).encode()
    request = Request(address, data=data, method=method, headers={"Content-Type": "application/json"})
    with build_opener(ProxyHandler({})).open(request, timeout=ANSWER) as answer:
        return json.load(answer)["value"]


@contextmanager
def browser() -> Iterator[Browser]:
    """A browser for as long as the context lasts; the test is skipped where there is none."""
    program, driver = shutil.which("chromium") or shutil.which("google-chrome"), shutil.which("chromedriver")
    if program is None or driver is None:
        pytest.skip("no chromium and chromedriver on PATH (Debian: apt-get install chromium chromium-driver)")
    running = subprocess.Popen([driver, "--port=0"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    try:
        assert running.stdout is not None
        ports = (re.search(r"on port (\d+)\.?$", line.strip()) for line in running.stdout)
        port = next(found[1] for found in ports if found and found[1] != "0")
        flags = [*FLAGS, *(["--no-sandbox"] if os.geteuid() == 0 else [])]  # as root it has no sandbox to offer
        how = {"binary": program, "args": flags}
        wanted = {"goog:chromeOptions": how, "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"}}
        made = call(f"http://127.0.0.1:{port}/session", {"capabilities": {"alwaysMatch": wanted}})
        address = f"http://127.0.0.1:{port}/session/{made['sessionId']}"
        try:
            yield Browser(address)
        finally:
            call(address, method="DELETE")
    finally:
        running.terminate()
        running.wait(30)
        if running.stdout is not None:
            running.stdout.close()
