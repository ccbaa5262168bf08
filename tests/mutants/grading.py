"""Mutants of the grader."""

from mutants.mutant import Mutant, fails

MUTANTS = [
    Mutant(
        "teams with one folder name share a mark",
        "tools/grading/intake/owners.py",
        "is_disputed = len({claim.owner for claim in rivals}) > 1",
        "is_disputed = False",
        fails(
            "tools/grading/record/test_marksheet.py::test_no_cell_is_guessed[doubtful-Moodle teams]",
            'assert float(cell.replace(",", ".")) == pytest.approx(grade, abs=0.005), context',
        ),
    ),
    Mutant(
        "a group id is read as a participant number",
        "tools/grading/intake/owners.py",
        " if _is_participant(one, account.name)]",
        "]",
        fails(
            "tools/grading/intake/test_roster.py::test_moodle_owner[teams9-Team 1_3-expected9]",
            'assert owners(tmp_path, "Identifier,Full name,Group,Grade\\n" + rows, file) == expected',
        ),
    ),
    Mutant(
        "a loose name may contradict its group's",
        "tools/grading/intake/owners.py",
        "if ours - theirs and theirs - ours:",
        "if False:",
        fails(
            "tools/grading/intake/test_roster.py::test_loosely_named_submissions[teams4-names4-expected4]",
            'assert owners(tmp_path, "Identifier,Full name,Group,Grade\\n" + rows, *(f"{name}.py" for name',
        ),
    ),
    Mutant(
        "work that is missing from a download gets a zero",
        "tools/grading/record/marksheet.py",
        "if _may_have_work(student):",
        "if False:",
        fails(
            "tools/grading/record/test_marksheet.py::test_no_cell_is_guessed[doubtful-Moodle]",
            'assert float(cell.replace(",", ".")) == pytest.approx(grade, abs=0.005), context',
        ),
    ),
    Mutant(
        "a grade is not scaled",
        "tools/grading/results/gradebook.py",
        " * self.maximum / self._points",
        "",
        fails(
            "tools/grading/record/test_marksheet.py::test_no_cell_is_guessed[certain-Canvas]",
            'assert float(cell.replace(",", ".")) == pytest.approx(grade, abs=0.005), context',
        ),
    ),
    Mutant(
        "extra answers cost nothing",
        "tools/grading/judging/marking.py",
        " - len(matched.extra)",
        "",
        fails(
            "tools/grading/judging/test_matching.py::test_extra_line_costs_one_answer[0]", "assert result.gained == 5"
        ),
    ),
    Mutant(
        "a zero with wrong answers is excused",
        "tools/grading/judging/marking.py",
        "if has_answers and verdict.answers_correct",
        "if has_answers",
        fails(
            "tools/grading/results/test_doubts.py::test_zero_for_correct_answers[no exit-settings0]",
            "assert assess(wrong, **settings)[1] == []",
        ),
    ),
    Mutant(
        "a pattern may contain a value",
        "tools/grading/judging/patterns.py",
        "(layout := _layout(case, line)) and _is_general(case, line):",
        "(layout := _layout(case, line)):",
        fails(
            "tools/grading/judging/test_patterns.py::test_no_pattern_contains_a_key_or_value[a=red b=big]",
            "assert [*candidate_patterns([(case(), line)])] in ([], [*candidate_patterns([(case(),",
        ),
    ),
    Mutant(
        "a rerun that the budget cuts short counts",
        "tools/grading/execution/reruns.py",
        "if lacked_time or failure_of_run(run):",
        "if failure_of_run(run):",
        fails(
            "tools/grading/execution/test_reruns_in_process.py::test_rerun_that_the_budget_cuts_short_is_no_evidence",
            "assert after(count, is_next_cut=True) == after(count, is_next_cut=False), count",
        ),
    ),
    Mutant(
        "a merged reading forgets its last answer",
        "tools/grading/judging/readings.py",
        "shared[line] = answer",
        "pass",
        fails(
            "tools/grading/judging/test_readings.py::test_merged_reading_keeps_the_undisputed_answers",
            "ValueError: not enough values to unpack",
        ),
    ),
    Mutant(
        "all readings share one checker",
        "tools/grading/judging/readings.py",
        "if reading.checkpoint in taken:",
        "if False:",
        fails(
            "tools/grading/judging/test_readings.py::test_each_reading_remembers_its_own_stores", "assert verdicts =="
        ),
    ),
    Mutant(
        "a store that was cut off is a violation",
        "tools/grading/judging/divisions.py",
        "return position == self._cut",
        "return False",
        fails(
            "tools/grading/judging/test_verdict.py::test_store_that_is_cut_off_violates_nothing",
            "ValueError: too many values to unpack",
        ),
    ),
    Mutant(
        "a violation is stated as a fact although an omission explains it",
        "tools/grading/judging/output_faults.py",
        "if not repairs and (witness",
        "if (witness",
        fails(
            "tools/grading/judging/test_output_faults.py::test_both_possibilities_are_named[omitted]",
            "assert (tie.kind,",
        ),
    ),
]
