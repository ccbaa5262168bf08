"""The errors of failed processes and stores, by cause, for tests whose subject is not their wording."""

from pathlib import Path


def died(node: str, signal: str = "SIGKILL") -> str:
    return f"{node} died ({signal})"


def timed_out(node: str, seconds: float) -> str:
    return f"{node} made no progress for {seconds} s, and was killed"


def not_running(node: str) -> str:
    return f"{node} is not running"


def store_unreachable(server: str, host: str) -> str:
    """Return the start of the error, which goes on with the reason."""
    return f"{server} could not be started: its store is on host {host}, which can't be used"


def store_in_use(folder: Path) -> str:
    return f"{folder}: in use by another process; end the other run (it may be suspended), and don't delete the lock"


def directory_in_use(path: Path | str) -> str:
    return f"{path}: in use by another master; end the other run (it may be suspended), and don't delete the lock"
