"""Mutants of `why` and `status`."""

from mutants.mutant import Mutant, fails

MUTANTS = [
    Mutant(
        "an unresponsive server is assumed to be empty",
        "control/why/tracker.py",
        "unresponsive=overview.links.keys() - winners.keys(),",
        "",
        fails("control/why/test_tracker.py::test_unresponsive_server", "assert tracker.why(GET, HERE)[1:] == ["),
    ),
    Mutant(
        "a later write is taken for the required one",
        "control/why/whereabouts.py",
        "elif write.timestamp == wanted.timestamp:",
        "elif write.timestamp >= wanted.timestamp:",
        fails("test_why.py::test_batches", "assert put == winner"),
    ),
    Mutant(
        "a new pid is not marked as a change",
        "control/console/output/status.py",
        "summary[server] = overview.servers[server], overview.links[server], *facts",
        "summary[server] = overview.links[server], *facts",
        fails(
            "control/console/output/test_status.py::test_changed_rows_are_marked",
            'assert [line.split()[0] for line in draw(revived, 100, before=before)[1:4]] == ["0", "1", "*2"]',
        ),
    ),
]
