"""Command-line options, Hypothesis profiles and shared fixtures of the test suite."""

import faulthandler
import fcntl
import gc
import os
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path

import pytest

from base import environment

if missing := [name for name in environment.PACKAGES if name not in environment.OPTIONAL and not find_spec(name)]:
    sys.exit(f"error: the tests need {', '.join(missing)}; run `make test`, or `pip install -r requirements.txt`")

pytest.register_assert_rewrite("support.command_pairs", "support.play_walk", "support.watched_page")

from support import forking, missing_packages, smoke_test, stderr_report
from support.browser import chromium, downloads, firefox, playwright
from support.checkouts import checkout
from support.command_pairs import CommandPair, needs_test
from support.hosts import cluster, fresh_cluster, needs_dask_lab, needs_lab
from support.lone_server import host
from support.storage_fixtures import eager, folders, full_device
from support.time_limit import TimeLimit

from control.batches import guard
from scripts.dev import driver

__all__ = [
    "checkout",
    "chromium",
    "cluster",
    "downloads",
    "eager",
    "firefox",
    "folders",
    "fresh_cluster",
    "full_device",
    "host",
    "needs_dask_lab",
    "needs_lab",
    "playwright",
]

for variable in [name for name in os.environ if name.startswith("PYTHON")]:
    del os.environ[variable]  # keep them from affecting child processes
os.environ[guard.OVERRIDE] = "1"  # the tests check batches against the code as it is, edited or not
os.environ["PIP_DISABLE_PIP_VERSION_CHECK"] = "1"  # pip would go online, and announce a newer version on stderr
# A version manager's `python3` is a shell script that takes ten times as long to start as the interpreter behind it.
os.environ["PATH"] = os.pathsep.join(
    f"{sys.base_prefix}/bin:{folder}" if folder.endswith("/shims") else folder for folder in os.get_exec_path()
)
# Tests observe syncs, and make them fail, by replacing os.fsync. So this process must use it, even on macOS.
vars(fcntl).pop("F_FULLFSYNC", None)
if sys.flags.optimize:
    raise pytest.UsageError("python -O and PYTHONOPTIMIZE disable the tests' assertions")

if HAS_HYPOTHESIS := bool(find_spec("hypothesis")):
    from hypothesis import Phase, settings

    settings.register_profile("default", deadline=None, derandomize=True, database=None)
    settings.load_profile("default")
    settings.register_profile("quick", max_examples=30)
    settings.register_profile("unshrunk", phases=[Phase.explicit, Phase.generate])  # for mutants: any failure will do


TESTS = Path(__file__).resolve().parent
COMMANDS = Path(__file__).with_name("commands")  # not resolved, like the paths that pytest collects

SEARCHES = {"seeds": 6, "schedules": 600, "hosts": 0, "search": False}
"""Options that make tests search for longer, with their defaults."""

PARTIAL_RUNS = ("markexpr", "collectonly", "showfixtures", "show_fixtures_per_test", "setupplan")
"""Options that select tests by marker, or run none."""


@pytest.fixture(scope="session", autouse=True)
def ordinary_signals() -> None:
    """Give child processes default signal handling, even under nohup or in a background job.

    Children inherit an ignored signal but not a handler, so replace each SIG_IGN with a handler that does nothing.
    """
    for signum in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
        if signal.getsignal(signum) == signal.SIG_IGN:
            signal.signal(signum, lambda *_: None)


@pytest.fixture
def socket_folder() -> Iterator[Path]:
    """Provide a folder for Unix sockets. A path in `tmp_path` may be too long for one, and on macOS always is."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        yield Path(folder)


@pytest.fixture
def public_folder() -> Iterator[Path]:
    """Provide a folder that other users can read. They can't reach `tmp_path`."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        Path(folder).chmod(0o755)
        yield Path(folder)


LONGEST = (
    "tests/install/test_minimal.py::test_quick_suite",
    "tests/tools/grading/running/test_ports.py::test_unknown_port_is_waited_for",
    "tests/install/test_packaging.py",
    "tests/promises/test_programs.py",
)

NOT_FORKED = (
    "tests/install/",
    "tests/tools/test_cleanup.py",
    *(f"tests/control/test_{name}.py" for name in ("directory_permissions", "processes", "shutdown")),
)
"""Tests of how masters start and end. In all others, scripts/dev/driver.py forks its masters (support/forking.py)."""


@pytest.fixture(autouse=True)
def forked_masters(request: pytest.FixtureRequest, ordinary_signals: None) -> None:
    driver.launcher = subprocess if request.node.nodeid.startswith(NOT_FORKED) else forking


def pytest_unconfigure() -> None:
    forking.servers.close()


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Disable the per-test timeout (faulthandler_timeout in pyproject.toml) for long searches."""
    if is_search(item.config):
        faulthandler.cancel_dump_traceback_later()


def is_search(config: pytest.Config) -> bool:
    return any(config.getoption(name) != usual for name, usual in SEARCHES.items())


class FailOnSkip:
    """A plugin that turns skips into failures, unless the reason says "not applicable"."""

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self):
        report = yield
        if report.skipped and "not applicable" not in str(report.longrepr):
            report.outcome, report.longrepr = "failed", f"--fail-on-skip: {report.longrepr}"
        return report

    pytest_make_collect_report = pytest_runtest_makereport  # for modules that are skipped as a whole


def pytest_configure(config: pytest.Config) -> None:
    """Include long tests with --search, or in a selection by keyword or by a path in tests/. Register the plugins."""
    forking.servers.environment = dict(os.environ)
    paths = {(config.invocation_params.dir / argument).resolve() for argument in config.args}
    if paths.isdisjoint({TESTS, TESTS.parent}) or config.option.keyword or config.option.search:
        config.option.all = True
    elif not any(map(config.getoption, PARTIAL_RUNS)) and not hasattr(config, "workerinput"):  # a worker of xdist
        config.pluginmanager.register(smoke_test)
    if HAS_HYPOTHESIS and not config.option.all and not config.getoption("--hypothesis-profile"):
        settings.load_profile("quick")
    config.pluginmanager.register(missing_packages)
    config.pluginmanager.register(stderr_report)
    limit = 3 * driver.LIMIT_SECONDS  # by default, the same as faulthandler_timeout
    has_faulthandler = config.pluginmanager.has_plugin("faulthandler")
    is_covered = has_faulthandler and 0 < float(config.getini("faulthandler_timeout")) <= limit
    if not is_covered and not is_search(config):
        config.pluginmanager.register(TimeLimit(limit, is_exempt=is_long))
    if config.option.fail_on_skip:
        config.pluginmanager.register(FailOnSkip())


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if not config.option.all:
        terminalreporter.write_line("These are the quick tests; --all adds the long ones.")


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> CommandPair | None:
    is_pair = file_path.is_relative_to(COMMANDS) and needs_test(file_path)
    return CommandPair.from_parent(parent, path=file_path) if is_pair else None


LOGIC = (
    *("test_model.py", "test_router.py", "test_vector_clock.py", "node/protocol", "base/formats/test_messages.py"),
    *("checking/simulator/test_exhaustive.py", "checking/simulator/test_measurements.py"),
    *("checking/outcomes/test_budgets.py", "checking/outcomes/test_schedules.py", "scripts/dev/test_oracle.py"),
    *("base/formats/test_omissions.py", "base/formats/test_validation.py", "base/system/test_display.py"),
    *("control/language/test_grammar.py", "control/why", "control/console/interactive/test_completion.py"),
    *(f"tools/grading/judging/test_{name}.py" for name in ("marking", "matching", "output_faults", "patterns")),
    *(f"tools/grading/judging/test_{name}.py" for name in ("readings", "script_rules", "settings", "verdict")),
    *("tools/grading/bug_search/test_portable.py", "tools/grading/bug_search/test_shrinker.py"),
    *("tools/grading/execution/test_reruns_in_process.py", "tools/grading/results/test_scoring.py"),
)
"""Tests without files, sockets or processes. CI runs them once per version of Python, not in every environment."""


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Don't even import a module whose tests are all long, unless --all is given. Each worker would have to."""
    if config.option.skip_logic and collection_path.resolve() in [TESTS / name for name in LOGIC]:
        return True
    if config.option.all or not collection_path.match("test_*.py"):
        return None
    return bool(re.search(r"^pytestmark = \[?pytest\.mark\.long", collection_path.read_text(), re.MULTILINE)) or None


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run a random walk through a page with half as many seeds as a random script, since it takes longer."""
    if "walk_seed" in metafunc.fixturenames:
        metafunc.parametrize("walk_seed", range(max(1, metafunc.config.getoption("seeds") // 2)))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tiers that weren't asked for. Start with the longest, so that no worker finishes much later."""

    def is_selected(item: pytest.Item) -> bool:
        return config.option.search if item.get_closest_marker("search") else config.option.all or not is_long(item)

    config.hook.pytest_deselected(items=[item for item in items if not is_selected(item)])
    items[:] = sorted(filter(is_selected, items), key=lambda item: not item.nodeid.startswith(LONGEST))


def is_long(item: pytest.Function) -> bool:
    """Return whether a test is marked `long` or needs a browser or an installation."""
    return bool(item.get_closest_marker("long") or {"playwright", "installed"} & {*item.fixturenames})


def pytest_collection_finish() -> None:
    gc.freeze()  # spare the garbage collector from rescanning thousands of test items


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--all", action="store_true", help="run the long tests too")
    parser.addoption("--skip-logic", action="store_true", help="leave out the tests of pure logic")
    parser.addoption("--fail-on-skip", action="store_true", help="fail tests whose dependencies are missing")
    parser.addoption("--seeds", type=int, default=SEARCHES["seeds"], help="number of random scripts per test")
    parser.addoption("--schedules", type=int, default=SEARCHES["schedules"], help="number of simulated schedules")
    parser.addoption("--hosts", type=int, default=SEARCHES["hosts"], help="repeat each failure of a host N times")
    parser.addoption("--search", action="store_true", help="run every tier, and search at full size")
    parser.addoption("--rewrite", action="store_true", help="update the transcripts with their actual output")
