"""Browser fixtures. They skip the test, with a reason, if Playwright or the browser is missing."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from scripts.dev.browser import NoBrowserError, launched, started_playwright

BROWSERS = ("chromium", pytest.param("firefox", marks=pytest.mark.search))
"""For a test that CI runs only in Chromium. Firefox takes several times the CPU time."""


@pytest.fixture(scope="session")
def playwright() -> Iterator[Any]:
    try:
        with started_playwright() as playwright:
            yield playwright
    except NoBrowserError as reason:
        pytest.skip(str(reason))


@pytest.fixture(scope="session")
def chromium(playwright: Any) -> Iterator[Any]:
    """Launch one Chromium for the whole session."""
    try:
        with launched(playwright) as browser:
            yield browser
    except NoBrowserError as reason:
        pytest.skip(str(reason))


@pytest.fixture(scope="session")
def downloads(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return Firefox's download directory; Firefox does not report downloads to Playwright."""
    return tmp_path_factory.mktemp("downloads")


@pytest.fixture(scope="session")
def firefox(playwright: Any, downloads: Path) -> Iterator[Any]:
    """Launch one Firefox, for the few cross-browser tests."""
    try:
        with launched(playwright, "firefox", downloads_path=downloads) as browser:
            yield browser
    except NoBrowserError as reason:
        pytest.skip(str(reason))
