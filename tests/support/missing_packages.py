"""A pytest plugin that skips a test, or a whole file, if it fails to import one of `PACKAGES`.

The suite thus runs with only rpyc, msgpack and pytest. A test whose subprocess needs a package must import it too.
"""

from collections.abc import Generator, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from base import environment

PACKAGES = (*environment.OPTIONAL, "chardet", "hypothesis", "jsonschema", "pyte")

_REASON = "needs the package "


@contextmanager
def _skip_if_missing() -> Iterator[None]:
    try:
        yield
    except (ModuleNotFoundError, pytest.Collector.CollectError) as error:
        cause = error if isinstance(error, ModuleNotFoundError) else error.__cause__
        if isinstance(cause, ModuleNotFoundError) and cause.name in PACKAGES:
            pytest.skip(_REASON + cause.name)
        raise


class Module(pytest.Module):
    def collect(self) -> Iterable[pytest.Item | pytest.Collector]:
        with _skip_if_missing():
            return super().collect()


def pytest_pycollect_makemodule(module_path: Path, parent: pytest.Collector) -> Module:
    return Module.from_parent(parent, path=module_path)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None, object, object]:
    with _skip_if_missing():
        return (yield)


pytest_runtest_setup = pytest_runtest_teardown = pytest_runtest_call


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> Generator[None, object, object]:
    """Name the missing packages, below pytest's list of skips."""
    result = yield
    needed = {report.longrepr[2].partition(_REASON)[2] for report in terminalreporter.stats.get("skipped", ())}
    if names := ", ".join(sorted(needed.intersection(PACKAGES))):
        terminalreporter.write_line(f"Skipped the tests that need {names}; run `pip install -r requirements.txt`.")
    return result
