"""A pytest plugin that fails a test which hangs where it can't pass a timeout, as in the Python API or a loop."""

import signal
from collections.abc import Callable, Generator

import pytest


class TimeLimitExceeded(pytest.fail.Exception.__base__):
    """A failure that Hypothesis doesn't catch, as it does `pytest.fail`, to run the test again.

    Its base is the BaseException of pytest's outcomes. After any other, pytest would skip the teardown of fixtures.
    """


class TimeLimit:
    """Limits the setup, the call and the teardown of each test to *seconds*, unless it *is_exempt*."""

    def __init__(self, seconds: float, is_exempt: Callable[[pytest.Function], bool]) -> None:
        self._seconds, self._is_exempt = seconds, is_exempt

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Function) -> Generator[None, object, object]:
        if not self._is_exempt(item):
            signal.signal(signal.SIGALRM, self._expire)
            signal.setitimer(signal.ITIMER_REAL, self._seconds, self._seconds)  # repeated, since clean-up may hang too
        try:
            return (yield)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)

    pytest_runtest_setup = pytest_runtest_teardown = pytest_runtest_call

    def pytest_enter_pdb(self) -> None:
        signal.setitimer(signal.ITIMER_REAL, 0)

    def _expire(self, *_: object) -> None:
        __tracebackhide__ = True
        raise TimeLimitExceeded(f"still running after {self._seconds:g} s; DAADKVS_PATIENCE sets this limit")
