"""Open pages in the system's browsers with Playwright."""

import shutil
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from scripts.dev import waiting

EXECUTABLES = {
    "chromium": ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"),
    "firefox": ("firefox-esr", "firefox"),
}
"""The executables to try, in order of preference. The headless shell uses half the CPU time of full Chromium."""

FLAGS = (
    "--no-sandbox",  # without this it does not run as root
    "--disable-gpu",
    "--in-process-gpu",  # this and the next save two processes, and a tenth of the CPU time
    "--enable-features=NetworkServiceInProcess2",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)

VIEWPORT = {"width": 1400, "height": 900}


class NoBrowserError(Exception):
    """Playwright or the browser is not installed. The message says which."""


@contextmanager
def started_playwright() -> Iterator[Any]:
    """Start Playwright, of which a process can run one instance at a time. Raises NoBrowserError."""
    try:
        from playwright.sync_api import sync_playwright  # an optional dependency
    except ImportError:
        raise NoBrowserError("needs Playwright: pip install -r tests/requirements-browser.txt") from None
    with sync_playwright() as playwright:
        yield playwright


@contextmanager
def launched(playwright: Any, kind: str = "chromium", **options: Any) -> Iterator[Any]:
    """Launch "chromium" or "firefox", passing *options* to Playwright's `launch`. Raises NoBrowserError."""
    path = next(filter(None, map(shutil.which, EXECUTABLES[kind])), None)
    if path is None:
        raise NoBrowserError(f"needs a browser: one of {', '.join(EXECUTABLES[kind])}")
    if kind == "firefox":  # without a channel, Playwright expects its own build instead of the system's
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
def _listening(page: Any, **listeners: Callable[[Any], None]) -> Iterator[None]:
    """Listen to the page's events of these names while the block runs."""
    for event, listener in listeners.items():
        page.on(event, listener)
    try:
        yield
    finally:
        for event, listener in listeners.items():
            page.remove_listener(event, listener)


@contextmanager
def closed_on_failure(page: Any) -> Iterator[None]:
    """Close a page after an error in its scripts or in a watched program, which ends any wait for it.

    Raises AssertionError with that error.
    """
    failures = []

    def close(failure: str) -> None:
        if failure:
            failures.append(failure)
            page.close()

    try:
        with _listening(
            page,
            pageerror=lambda error: close(f"the page has failed: {error.stack or error}"),
            requestfinished=lambda _: close(waiting.failure()),
            requestfailed=lambda _: close(waiting.failure()),
        ):
            yield
    finally:
        assert not failures, failures[0]


def new_tab(browser: Any, init_script: str = "", **options: Any) -> Any:
    """Return an empty page in an offline context of its own.

    *init_script* runs before the scripts of each page that it loads. *options* are passed to Playwright's
    `Browser.new_context`.
    """
    context = browser.new_context(offline=True, accept_downloads=True, **{"viewport": VIEWPORT, **options})
    page = context.new_page()
    page.set_default_timeout(20_000)
    if init_script:
        page.add_init_script(init_script)
    return page


@contextmanager
def loaded(page: Any, path: Path, query: str = "") -> Iterator[None]:
    """Load a local page, and assert afterwards that it logged nothing and requested no other URL.

    *query* is appended to the URL.
    """
    problems: list[str] = []

    def on_console(message: Any) -> None:
        problems.append(f"{message.type}: {message.text}")

    def on_request(request: Any) -> None:
        if not request.url.startswith(("blob:", path.as_uri())):
            problems.append(request.url)

    with _listening(page, console=on_console, request=on_request), closed_on_failure(page):
        page.goto(path.as_uri() + query)
        page.wait_for_function("!document.getElementById('paper') || 'ready' in document.documentElement.dataset")
        yield
        page.evaluate("0")  # Playwright delivers the page's events only during a call
    assert not problems, problems


@contextmanager
def opened(browser: Any, path: Path, query: str = "", init_script: str = "", **options: Any) -> Iterator[Any]:
    """Load a local page in a new tab, and close that afterwards. See `new_tab` and `loaded`."""
    page = new_tab(browser, init_script, **options)
    with closing(page.context), loaded(page, path, query):
        yield page
