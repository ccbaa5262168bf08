"""Options and profiles of the tests, and what test files of several folders need: browsers for a whole session."""

from __future__ import annotations

import faulthandler
import gc
import os
import signal
import sys

import pytest
from hypothesis import Phase, settings
from support.browser import chromium, downloads, firefox, playwright
from support.hosts import cluster, clusters_can_be_had, fresh_cluster, hosts_can_be_had
from support.storage_fixtures import eager, folders

__all__ = [
    "chromium",
    "cluster",
    "clusters_can_be_had",
    "downloads",
    "eager",
    "firefox",
    "folders",
    "fresh_cluster",
    "hosts_can_be_had",
    "playwright",
]

for variable in [name for name in os.environ if name.startswith("PYTHON")]:
    del os.environ[variable]  # nothing that a test starts is led astray by them
if sys.flags.optimize:
    raise pytest.UsageError("python -O, or PYTHONOPTIMIZE, takes the assertions out of the tests")

settings.register_profile("default", deadline=None, derandomize=True, database=None)
settings.load_profile("default")
settings.register_profile("unshrunk", phases=[Phase.explicit, Phase.generate])  # for mutants: any failure will do


SEARCHES = {"seeds": 6, "schedules": 4_000, "hosts": 0, "search": False}
"""Options that make tests search for longer, with their defaults."""


@pytest.fixture(scope="session", autouse=True)
def ordinary_signals() -> None:
    """Have what tests start get ordinary signals, also where the tests run in the background or with nohup.

    Then some signals are ignored, which programs would inherit. A handler is not inherited. This one does nothing, so
    that the tests themselves still run on.
    """
    for signum in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
        if signal.getsignal(signum) == signal.SIG_IGN:
            signal.signal(signum, lambda *_: None)


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Lift the limit of a test (faulthandler_timeout in pyproject.toml) where somebody has asked for a long search."""
    if any(item.config.getoption(name) != usual for name, usual in SEARCHES.items()):
        faulthandler.cancel_dump_traceback_later()


def pytest_configure(config: pytest.Config) -> None:
    """Whoever names tests gets them, however long they take."""
    if config.args_source != config.ArgsSource.TESTPATHS or config.option.keyword:
        config.option.all = True


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave the long tests out, unless somebody asks for all."""
    if not config.option.all:
        long = [item for item in items if is_long(item)]
        config.hook.pytest_deselected(items=long)
        items[:] = [item for item in items if not is_long(item)]


def is_long(item: pytest.Function) -> bool:
    """Whether a test is marked as long, or needs a browser or an installation, which take long to set up."""
    return bool(item.get_closest_marker("long") or {"playwright", "installed"} & {*item.fixturenames})


def pytest_collection_finish() -> None:
    gc.freeze()  # thousands of tests, which each full collection would look through again


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--all", action="store_true", help="run the long tests, too")
    parser.addoption(
        "--seeds",
        type=int,
        default=SEARCHES["seeds"],
        help="how many random scripts are run (tests/master/test_batching.py, tests/master/test_aborted_batches.py, tests/checking/history/test_checker.py)",
    )
    parser.addoption(
        "--schedules", type=int, default=SEARCHES["schedules"], help="how many are simulated (test_simulation.py)"
    )
    parser.addoption(
        "--hosts",
        type=int,
        default=SEARCHES["hosts"],
        help="how often each failure on several hosts is tried (tests/control/remote/test_failures.py); then all transcripts are "
        "told there as well (tests/control/remote/test_transcripts.py). 0: once, and a part of the transcripts",
    )
    parser.addoption(
        "--search",
        action="store_true",
        help="have the simulator find each deliberate mistake at random, too (test_mutants.py)",
    )
    parser.addoption("--rewrite", action="store_true", help="write what transcripts print into them, as expected")
