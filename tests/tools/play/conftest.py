"""Fixtures for the tests of `daadkvs play`."""

from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from support.play_page import SKIPPING_SPEED, OpenPage, shown, visited
from support.playing import PlayProcess, played


@pytest.fixture
def play(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[PlayProcess]:
    """Start play with a new script, or with the lesson that `starting_with` names."""
    arguments = [request.param] if hasattr(request, "param") else []
    with played(tmp_path_factory.mktemp("play"), *arguments) as process:
        process.until_done()
        yield process


@pytest.fixture
def speed() -> int:
    """Return the speed of `page`. A module whose tests act while messages travel overrides this."""
    return SKIPPING_SPEED


@pytest.fixture
def page(playwright: Any, play: PlayProcess, speed: int, request: pytest.FixtureRequest) -> Iterator[Any]:
    """Open the page with reduced motion, which needs less CPU, in Chromium unless the test names another browser."""
    browser = request.getfixturevalue(getattr(request, "param", "chromium"))
    with visited(browser, play.address, speed, reduced_motion="reduce") as tab:
        shown(tab, len(play.until_done()))
        yield tab


@pytest.fixture
def open_page(chromium: Any, play: PlayProcess, speed: int) -> Iterator[OpenPage]:
    """Return a function that waits for the script and then opens a page like `page`, with options for `visited`.

    A page doesn't animate the lines that ran before it was opened, so this is the cheap way to a distant state.
    """
    with ExitStack() as stack:

        def open_at_the_end(**options: Any) -> Any:
            line = len(play.until_done())
            tab = stack.enter_context(visited(chromium, play.address, speed, reduced_motion="reduce", **options))
            shown(tab, line)
            return tab

        yield open_at_the_end
