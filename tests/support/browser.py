"""The browsers of tools/dev/driver.py for tests, which are skipped with a reason if there are none."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tools.dev.browser import NoBrowserError, launched, started_playwright


@pytest.fixture(scope="session")
def playwright() -> Iterator[Any]:
    try:
        with started_playwright() as playwright:
            yield playwright
    except NoBrowserError as reason:
        pytest.skip(str(reason))


@pytest.fixture(scope="session")
def chromium(playwright: Any) -> Iterator[Any]:
    """A browser for all tests of a session."""
    try:
        with launched(playwright) as browser:
            yield browser
    except NoBrowserError as reason:
        pytest.skip(str(reason))


@pytest.fixture(scope="session")
def downloads(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Where files lie that were saved in Firefox, which doesn't tell Playwright of them."""
    return tmp_path_factory.mktemp("downloads")


@pytest.fixture(scope="session")
def firefox(playwright: Any, downloads: Path) -> Iterator[Any]:
    """For a few tests that the pages work in another browser as well."""
    try:
        with launched(playwright, "firefox", downloads_path=downloads) as browser:
            yield browser
    except NoBrowserError as reason:
        pytest.skip(str(reason))
