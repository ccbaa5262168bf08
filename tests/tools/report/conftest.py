"""Fixtures shared by the tests of reports. Runs and reports are made once, so tests must not change them."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.batches import PADDING
from support.reports import LESSON_SCRIPT, make_report, opened, record, reported
from support.scripts import FAULTS, SESSIONS, generated
from support.timelines import traced

from base.diagnostics.tracing import count_batches
from tools.report.timeline import RunTimeline


@pytest.fixture(scope="session", params=[(), ("--no-pipeline",)], ids=["pipeline", "one by one"])
def sessions(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> RunTimeline:
    folder = tmp_path_factory.mktemp("trace")
    timeline, printed, errors = traced(PADDING + SESSIONS, folder, *request.param)
    assert count_batches(folder) == (0 if request.param else 1)
    assert printed == ["password:ERR_DEP", "password:swordfish", "shoesize:ERR_KEY"]
    assert not errors
    return timeline


@pytest.fixture(scope="session")
def trace(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return record(LESSON_SCRIPT.read_text(), tmp_path_factory.mktemp("lesson") / "trace", "--no-pipeline")


@pytest.fixture(scope="session")
def lesson(trace: Path) -> Path:
    return make_report(trace.parent, trace, "--history", trace / "history", "--script", LESSON_SCRIPT)


@pytest.fixture(scope="session")
def large(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("large")
    script = generated("--operations", "400", "--keys", "10", "--clients", "4", "--servers", "4", *FAULTS)
    return make_report(folder, record(script, folder / "trace", "--no-pipeline"))


@pytest.fixture
def page(playwright: Any, lesson: Path, request: pytest.FixtureRequest) -> Iterator[Any]:
    """Open the lesson's report, in Chromium unless the test is parametrized with another browser."""
    browser = request.getfixturevalue(getattr(request, "param", "chromium"))
    with opened(browser, lesson, viewport={"width": 1280, "height": 800}) as page:
        yield page


@pytest.fixture(scope="session")
def small_report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    script = SESSIONS + "createConnection 0 1\nstabilize\nget 10 password\nprintStore 1\n"
    return reported(script, tmp_path_factory.mktemp("lesson"), "--gossip-interval", "0")


@pytest.fixture
def small(small_report: Path, chromium: Any) -> Iterator[Any]:
    """Open the report of a short run with one ERR_DEP."""
    with opened(chromium, small_report) as page:
        yield page


BUSY = ("--operations", "200", "--keys", "10", "--clients", "6", "--servers", "5", *FAULTS, "--move-every", "12")


@pytest.fixture(scope="session")
def busy_report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return reported(generated(*BUSY), tmp_path_factory.mktemp("busy"), "--gossip-interval", "0")


@pytest.fixture
def busy(busy_report: Path, chromium: Any) -> Iterator[Any]:
    """Open a report with many processes."""
    with opened(chromium, busy_report, viewport={"width": 2000, "height": 1000}) as page:
        yield page
