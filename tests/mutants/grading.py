"""Mutants of the grader."""

from mutants.mutant import Mutant, pytest_run


def catcher(subject: str, selection: str) -> tuple[str, ...]:
    """Return the interpreter arguments that run some of the grader's tests."""
    return pytest_run(f"tests/tools/grading/test_{subject}.py", "-k", selection)


MUTANTS = [
    Mutant(
        "teams with one folder name share a mark",
        "tools/grading/owners.py",
        "is_disputed = len({claim.owner for claim in rivals}) > 1",
        "is_disputed = False",
        catcher("marksheet", "doubtful"),
    ),
    Mutant(
        "a group id is read as a participant number",
        "tools/grading/owners.py",
        " if _is_participant(one, account.name)]",
        "]",
        catcher("roster", "moodle_owner"),
    ),
    Mutant(
        "a loose name may contradict its group's",
        "tools/grading/owners.py",
        "if ours - theirs and theirs - ours:",
        "if False:",
        catcher("roster", "loosely"),
    ),
    Mutant(
        "work that is missing from a download gets a zero",
        "tools/grading/marksheet.py",
        "if _may_have_work(student):",
        "if False:",
        catcher("marksheet", "doubtful"),
    ),
    Mutant(
        "a grade is not scaled",
        "tools/grading/gradebook.py",
        " * self.maximum / self._points",
        "",
        catcher("marksheet", "certain"),
    ),
    Mutant(
        "extra answers cost nothing",
        "tools/grading/marking.py",
        " - len(matched.extra)",
        "",
        catcher("matching", "extra"),
    ),
    Mutant(
        "a zero with wrong answers is excused",
        "tools/grading/marking.py",
        "if case.questions and verdict.answers_correct",
        "if case.questions",
        catcher("attention", "zero"),
    ),
    Mutant(
        "a pattern may contain a value",
        "tools/grading/patterns.py",
        "(layout := _layout(case, line)) and _is_general(case, line):",
        "(layout := _layout(case, line)):",
        catcher("patterns", "contains"),
    ),
    Mutant(
        "a merged reading forgets its last answer",
        "tools/grading/readings.py",
        "if line <= last_line:",
        "if line < last_line:",
        catcher("readings", "merged"),
    ),
    Mutant(
        "a store that was cut off is a violation",
        "tools/grading/readings.py",
        "return self._output.cut_off and position == len(self._pairs)",
        "return False",
        catcher("verdict", "cut_off"),
    ),
]
