"""Mutants of `why` and `status`."""

from mutants.mutant import Mutant, pytest_run

MUTANTS = [
    Mutant(
        "a server that was revived is taken for one that has all that it had shown",
        "control/explain.py",
        "seen.life == self._lives.get(seen.server, 0)",
        "True",
        pytest_run("tests/control/test_explain.py"),
    ),
    Mutant(
        "a server that is silent is thought to have nothing",
        "control/explain.py",
        "if silent and not able:",
        "if False:",
        pytest_run("tests/control/test_explain.py"),
    ),
    Mutant(
        "a server that has changed its process is the same as before",
        "console/status.py",
        "said[ident] = overview.servers[ident], overview.links[ident], *facts",
        "said[ident] = overview.links[ident], *facts",
        pytest_run("tests/console/test_status.py", "-k", "changed"),
    ),
]
