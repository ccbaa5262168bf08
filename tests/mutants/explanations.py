"""Mutants of `why` and `status`."""

from mutants.mutant import Mutant, pytest_run

MUTANTS = [
    Mutant(
        "an unresponsive server is assumed to be empty",
        "control/explain.py",
        "if facts.unresponsive:",
        "if False:",
        pytest_run("tests/control/test_explain.py"),
    ),
    Mutant(
        "a new pid is not marked as a change",
        "console/status.py",
        "summary[server] = overview.servers[server], overview.links[server], *facts",
        "summary[server] = overview.links[server], *facts",
        pytest_run("tests/console/test_status.py", "-k", "changed"),
    ),
]
