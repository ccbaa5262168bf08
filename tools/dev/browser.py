"""Open pages in the system's browsers with Playwright."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from rpc.process_table import states as states  # for whoever uses this file

NAMES = {
    "chromium": ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"),
    "firefox": ("firefox-esr", "firefox"),
}
"""The programs that will do, the best first: Chromium without its windows needs half of the processor time."""

FLAGS = (
    "--no-sandbox",  # without this it does not run as root
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)


class NoBrowserError(Exception):
    """There is no browser to use; the text says what is missing."""


@contextmanager
def started_playwright() -> Iterator[Any]:
    """What starts browsers. A process can have only one at a time. Raises NoBrowserError."""
    try:
        from playwright.sync_api import sync_playwright  # not at the top: it may be missing
    except ImportError:
        raise NoBrowserError("needs Playwright: pip install -r tests/requirements-browser.txt") from None
    with sync_playwright() as playwright:
        yield playwright


@contextmanager
def launched(playwright: Any, kind: str = "chromium", **options: Any) -> Iterator[Any]:
    """A running browser: "chromium" or "firefox". Raises NoBrowserError. *options*: as for Playwright's `launch`."""
    path = next(filter(None, map(shutil.which, NAMES[kind])), None)
    if path is None:
        raise NoBrowserError(f"needs a browser: one of {', '.join(NAMES[kind])}")
    if kind == "firefox":  # the system's; without a channel, Playwright expects a build of its own
        browser = playwright.firefox.launch(executable_path=path, channel="moz-firefox", **options)
    else:
        browser = playwright.chromium.launch(executable_path=path, args=list(FLAGS), **options)
    try:
        browser.new_context().close()
    except Exception as error:
        browser.close()
        if "unknown command" not in str(error):
            raise
        raise NoBrowserError(f"needs a Playwright for {path}: pip install -r tests/requirements-browser.txt") from None
    yield browser
    browser.close()


@contextmanager
def opened(browser: Any, path: Path, query: str = "", **options: Any) -> Iterator[Any]:
    """Open a page, offline. Any message on its console, and any request but the one for the page, is a failure.

    *query*: what follows the path in the address. *options*: as for Playwright's `Browser.new_context`.
    """
    options = {"viewport": {"width": 1400, "height": 900}, **options}
    context = browser.new_context(offline=True, accept_downloads=True, **options)
    page = context.new_page()
    page.set_default_timeout(20_000)
    complaints: list[str] = []
    page.on("console", lambda message: complaints.append(f"{message.type}: {message.text}"))
    page.on("pageerror", lambda error: complaints.append(f"error: {error}"))

    def on_request(request: Any) -> None:
        if not request.url.startswith(("blob:", path.as_uri())):
            complaints.append(request.url)

    page.on("request", on_request)
    page.goto(path.as_uri() + query)
    page.wait_for_function("!document.getElementById('paper') || 'ready' in document.documentElement.dataset")
    yield page
    assert not complaints
    context.close()
