"""Random scripts find each typical bug, and the shrinker makes them short."""

from __future__ import annotations

from itertools import islice

import pytest
from submissions.variants import BUGS, Plain
from support.cases import guarantee_case, run_variant

from scripts.short_scripts import short_scripts
from tools.grading.bug_search.portable import Commands
from tools.grading.bug_search.shrinker import shrink
from tools.grading.marking import check_guarantees


@pytest.mark.parametrize("bug", BUGS)
def test_bug_is_found_and_shrunk(bug: type[Plain]) -> None:
    def fails(script: Commands) -> bool:
        test = guarantee_case(script)  # raises if the script has an error
        for command in script:
            if command.name.startswith("join"):
                assert command.ids[0] in (range(5) if command.name == "joinServer" else range(5, 10))
        violations = check_guarantees(test, run_variant(bug(), test)).violations
        return any(violation.kind.value == BUGS[bug] for violation in violations)

    script = shrink(next(filter(fails, islice(short_scripts(0), 200))), fails)
    assert fails(script) and len(script) <= 15
