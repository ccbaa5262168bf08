"""Finding the lines of a test that a correct implementation of the handout need not handle."""

import pytest
from support.cases import case

from tools.grading.judging.script_rules import first_problem

RESTART = "killServer 0, joinServer 0, "


def problem(script: str) -> str:
    """Check a script that starts in line 4."""
    text = f"joinServer 0, joinServer 1, joinClient 5 0, {script}".replace(", ", "\n")
    return first_problem(case(text.encode(), check="guarantees").commands)


@pytest.mark.parametrize(
    ("script", "start"),
    [
        (RESTART + "get 5 x", "line 6 (get 5 x) needs client 5 to reconnect"),
        (RESTART + "breakConnection 0 5", "line 6 (breakConnection 0 5) needs a client to have reconnected"),
        ("killServer 0, breakConnection 5 0", "line 5 (breakConnection 5 0) names server 0, which was killed"),
        ("createConnection 1 0", "line 4 (createConnection 1 0) creates a connection that exists"),
        ("breakConnection 5 1", "line 4 (breakConnection 5 1) breaks a connection that doesn't exist"),
        ("joinClient 5 1", "line 4 (joinClient 5 1) names 5, which is already running"),
        ("joinClient 10 1", "line 4 (joinClient 10 1) has an id outside 5 to 9"),
        ("put 5 x two words", "line 4 (put 5 x two words) has a value with characters other than"),
        ("get 5 " + "k" * 101, f"line 4 (get 5 {'k' * 51}...) has a key of more than 100"),
    ],
)
def test_problem_is_named(script: str, start: str) -> None:
    assert problem(script).startswith(start)


def test_client_is_connected_again_after_a_restart() -> None:
    assert problem(RESTART + "createConnection 0 5, get 5 x, breakConnection 5 0") == ""
