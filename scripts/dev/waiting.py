"""Bounded waits for tests and developer tools, which end early once a process that they depend on has failed."""

import os
import time
from collections.abc import Callable

LIMIT_SECONDS = float(os.environ.get("DAADKVS_PATIENCE", "300"))
"""The timeout for events that should always happen. It only detects hangs, so it must be far above the slowest
workload, which takes half a minute alone and several times that beside other tests. Mutants that hang lower it."""

GRACE_SECONDS = 10.0
"""How long a wait goes on after a failure. Some tests cause one, and then wait for its consequences."""

watched: list[Callable[[], str]] = []
"""For each running program, a function that describes its failure, or returns "" if it hasn't failed."""


def failure() -> str:
    """Describe the failure of a watched program, or return "" if there is none."""
    return next(filter(None, (describe() for describe in watched.copy())), "")


class Wait:
    """The deadline of one wait."""

    def __init__(self, seconds: float = LIMIT_SECONDS) -> None:
        self._deadline = time.monotonic() + seconds
        self._failure = ""

    def check(self, describe: Callable[[], str]) -> None:
        """Raise AssertionError, with the text that *describe* returns, if it is time to give up."""
        now = time.monotonic()
        if not self._failure and (found := failure()):
            self._failure, self._deadline = f"\n{found}", min(self._deadline, now + GRACE_SECONDS)
        assert now < self._deadline, describe() + self._failure


def wait_until(
    condition: Callable[[], object], what: str, seconds: float = LIMIT_SECONDS, poll_seconds: float = 0.005
) -> None:
    """Poll with backoff until *condition* is true. Raises AssertionError after *seconds*, or soon after a failure.

    Use this only for events that can't be awaited, such as the exit of a process that is not our child.
    """
    start, wait = time.monotonic(), Wait(seconds)
    while not condition():
        wait.check(lambda: f"still waiting for {what}")
        time.sleep(max(poll_seconds, (time.monotonic() - start) / 50))
