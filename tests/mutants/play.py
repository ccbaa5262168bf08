"""Mutants of the order in which `play` remembers background gossip, and of Save's check."""

from mutants.mutant import Mutant, fails

PULL_LOG = "tools/play/pull_log.py"
TESTS = "tools/play/test_pull_log.py"

MUTANTS = [
    Mutant(
        "a cut or a kill takes effect at its start",
        PULL_LOG,
        "Place(end if removes_links else start)",
        "Place(start)",
        fails(f"{TESTS}::test_cut_or_kill_takes_effect_at_its_end", "assert session.script() =="),
    ),
    Mutant(
        "a pull is placed after the kill of its source",
        PULL_LOG,
        "limits.append(self._kills[source])",
        "pass",
        fails(f"{TESTS}::test_pull_precedes_the_kill_of_its_source", "assert session.script() =="),
    ),
    Mutant(
        "an early pull takes a later one before its link",
        PULL_LOG,
        ", latest_command.just_after())",
        ")",
        fails(f"{TESTS}::test_early_pull_takes_no_other_before_its_link", "assert session.script() =="),
    ),
    Mutant(
        "an early pull takes a later one before its writes",
        PULL_LOG,
        "previous.since.just_after(), ",
        "",
        fails(f"{TESTS}::test_early_pull_takes_no_other_before_its_writes", "assert session.script() =="),
    ),
    Mutant(
        "Save takes a death during its check for a difference",
        "tools/play/scratch_clusters.py",
        "if deaths:",
        "if False:",
        fails("tools/play/test_saved_script.py::test_death_during_the_check_fails_it", "DID NOT RAISE"),
    ),
]
