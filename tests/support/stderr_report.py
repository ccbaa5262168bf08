"""A pytest plugin that adds to the report of a failing test what its masters wrote to stderr."""

from collections.abc import Generator

import pytest

from scripts.dev import driver

SHOWN_CHARACTERS = 4000
"""How much is shown of each end of a long text."""


def pytest_runtest_logstart() -> None:
    driver.stderr_log = {}


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        texts = [text for chunks in list(driver.stderr_log.values()) if (text := b"".join(chunks))]
        if texts:
            text = b"(another master)\n".join(texts).decode("utf-8", "backslashreplace")
            report.sections.append(("stderr of the master", shorten(text)))
    return report


def shorten(text: str) -> str:
    omitted = len(text) - 2 * SHOWN_CHARACTERS
    if omitted <= 0:
        return text
    return f"{text[:SHOWN_CHARACTERS]}\n[{omitted:,} characters omitted]\n{text[-SHOWN_CHARACTERS:]}"
