"""Fixtures for the tests of the commands."""

import pytest
from support.grades import require_namespaces


@pytest.fixture(params=["namespaces", "no-namespaces"])
def mode(request: pytest.FixtureRequest) -> list[str]:
    """The options that run `daadkvs test` with and without namespaces."""
    if request.param == "namespaces":
        require_namespaces()
        return []
    return ["--no-namespaces"]
