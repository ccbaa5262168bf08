"""Fixtures shared by the tests of reports."""

from __future__ import annotations

import pytest
from support.scripts import SESSIONS
from support.timelines import traced

from tools.report.timeline import RunTimeline


@pytest.fixture(scope="module", params=[(), ("--no-pipeline",)], ids=["pipeline", "one by one"])
def sessions(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> RunTimeline:
    timeline, printed, errors = traced(SESSIONS, tmp_path_factory.mktemp("trace"), *request.param)
    assert printed == ["password:ERR_DEP", "password:swordfish", "shoesize:ERR_KEY"]
    assert not errors
    return timeline
