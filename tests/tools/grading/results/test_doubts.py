"""Which results are doubted: the concerns that the teacher is told, and those that withhold a mark."""

from dataclasses import replace
from pathlib import Path

import pytest
from support import cases
from support.grades import CORRECT, SCRIPT, grade, hand_in

from tools.grading.execution.grader import _mark_run
from tools.grading.intake.submissions import Submission
from tools.grading.judging.marking import Mark, mark
from tools.grading.judging.suite import read_suite
from tools.grading.results.doubts import Doubt, concerns, doubt
from tools.grading.results.scoring import CaseResult
from tools.grading.running.program import RunResult

ALL_OR_NOTHING = [{"check": "guarantees"}, {"credit": "script"}]


def assess(run: RunResult, **settings: object) -> tuple[CaseResult, list[str]]:
    result = _mark_run(Submission("ann"), cases.case(**settings), run)
    return result, [*concerns(Submission("ann"), [result])]


@pytest.mark.parametrize("settings", ALL_OR_NOTHING)
@pytest.mark.parametrize(
    ("run", "cause"),
    [
        (RunResult(cases.CORRECT, b"", "time", cut_off=True), "time limit"),
        (RunResult(b"listening\n" + cases.CORRECT, b"", "ended"), "'listening'"),
    ],
    ids=["no exit", "log line"],
)
def test_zero_for_correct_answers(run: RunResult, cause: str, settings: dict[str, str]) -> None:
    result, (concern,) = assess(run, **settings)
    assert result.score == 0 and result.shown.notes[0].startswith("All answers are correct.")
    assert concern.startswith("all answers were correct in case") and cause in concern
    assert assess(run)[1] == []  # Correct lines count by default.
    wrong = run._replace(stdout=run.stdout.replace(b"a:red", b"a:ERR_KEY", 1))
    assert assess(wrong, **settings)[1] == []


@pytest.mark.parametrize("settings", [{}, *ALL_OR_NOTHING])
@pytest.mark.parametrize(
    "output", [cases.CORRECT.replace(b":", b": "), b"> > " + cases.CORRECT.replace(b"\n", b"\n> ")]
)
def test_points_lost_to_the_format(output: bytes, settings: dict[str, str]) -> None:
    result, (concern,) = assess(RunResult(output, b"", "ended"), **settings)
    assert result.score < 1
    assert concern.startswith("its output in case would be correct") and result.shown.suggested_pattern in concern
    assert assess(RunResult(output.replace(b"red", b"ERR_KEY", 1), b"", "ended"), **settings)[1] == []


@pytest.mark.long
def test_expected_output_with_unknown_suffix(tmp_path: Path) -> None:
    files = {
        "one.exp": "a:b\n",
        "one.txt.sol": "b\n",
        "one.md": "Tests a:b.\n",
        "one.txt.bak": SCRIPT,
        "x.exp": "a:b\n",
    }
    tests = hand_in(tmp_path / "tests", {"one.txt": SCRIPT, **files})
    done = grade(tests, "--master", "echo a:b")
    attention = done.stdout.partition("Needs your attention:\n")[2].splitlines()
    assert done.returncode == 0
    assert [line.partition(": not used")[0] for line in attention] == [f"  {tests}/one.exp", f"  {tests}/one.txt.sol"]


MISSING = b"Traceback (most recent call last):\nModuleNotFoundError: No module named 'course'\n"
WRONG = cases.CORRECT.replace(b"a:red", b"a:ERR_KEY", 1)


@pytest.mark.parametrize("settings", [{}, {"check": "guarantees"}])
@pytest.mark.parametrize(
    ("run", "is_doubtful"),
    [
        (RunResult(b"", MISSING, "ended", 1), True),
        (RunResult(b"starting\n", MISSING, "time", cut_off=True), True),
        (RunResult(b"", b"SyntaxError: invalid syntax\n", "ended", 1), True),
        (RunResult(b"the red server is starting\n", b"", "ended"), True),
        (RunResult(WRONG, MISSING, "ended"), False),
        (RunResult(b"a:nonsense\n", b"get: command not found\n", "ended", 127), False),
        (RunResult(WRONG.replace(b":", b" = "), b"", "ended"), False),
        (RunResult(cases.CORRECT, MISSING, "ended"), False),
    ],
    ids=["package", "package of a server", "own bug", "log line", "wrong", "one answer", "other format", "correct"],
)
def test_no_answer_is_no_mark(run: RunResult, is_doubtful: bool, settings: dict[str, str]) -> None:
    result, found = assess(run, **settings)
    assert bool(doubt(Submission("ann"), [result])) == is_doubtful
    assert not is_doubtful or run.stderr.decode().strip().rpartition("\n")[2] in found[0]


def test_only_the_teacher_reads_the_error_of_a_hidden_test() -> None:
    result, (concern,) = assess(RunResult(b"", MISSING, "ended", 1), visibility="hidden")
    assert "No module" in concern and "No module" not in doubt(Submission("ann"), [result]).text


def test_suite_without_a_get_gives_a_mark() -> None:
    case = cases.case(b"joinServer 0\njoinClient 5 0\nput 5 a b\nprintStore 0")
    assert not doubt(Submission("ann"), [CaseResult(case, 1, (mark(case, RunResult(b"", b"", "ended")),), 0, False)])


def test_empty_store_does_not_confirm_a_guess() -> None:
    case = cases.case(b"joinServer 0\nprintStore 0\njoinClient 5 0\nget 5 a")
    result = CaseResult(case, 1, (mark(case, RunResult(b"a chart\n", b"", "ended")),), 0)
    assert result.score > 0 and doubt(Submission("ann", guess="plot.py was used."), [result])


@pytest.mark.parametrize("starved", [False, True])
def test_failure_on_a_busy_machine(starved: bool) -> None:
    for ending in ("time", "ended"):
        _, found = assess(RunResult(b"a:red\n", b"", ending, starved=starved))
        assert found == ["it failed case while the machine was busy"] * starved
    assert assess(RunResult(cases.CORRECT, b"", "ended", starved=starved))[1] == []


def test_interrupted_store_is_not_explained_as_a_bug() -> None:
    script = b"joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 a x\nput 5 b y\nstabilize\nprintStore 0\nprintStore 1"
    result = mark(cases.case(script), RunResult(b"a:x\nb:y\na:x\nb:", b"", "time", seconds=9, cut_off=True))
    (difference,) = result.differences
    assert difference.why == ("The program was killed, and its output ends here, so this answer may be incomplete.",)
    assert result.notes == ("It exceeded the time limit of 10 s and was killed.",)


@pytest.mark.long
@pytest.mark.parametrize("is_required", [False, True])
def test_program_without_processes(tmp_path: Path, is_required: bool) -> None:
    settings = "[defaults]\n" + "separate_processes = true\n" * is_required
    tests = hand_in(tmp_path / "tests", {"one.txt": SCRIPT, "tests.toml": settings})
    folder = hand_in(tmp_path / "in", {"fake.py": CORRECT, "real.py": f"import os\nos.system('true')\n{CORRECT}"})
    results, _, attention = grade(tests, "--submissions", *folder.iterdir()).stdout.partition("Needs your attention:\n")
    assert results.count("1 of 1 points") == 2
    assert [line.partition(",")[0] for line in attention.splitlines()] == [
        "  fake: no second process was seen in any run"
    ] * is_required


@pytest.mark.long
def test_compile_error_is_shown_once(tmp_path: Path) -> None:
    tests = hand_in(tmp_path / "tests", {"one.txt": SCRIPT, "two.txt": "#: check = 'guarantees'\n" + SCRIPT})
    done = grade(tests, "--submissions", hand_in(tmp_path / "ann", {"master.py": "def f(:"}), "--feedback", tmp_path)
    parts = *done.stdout.split("Needs your attention:"), (tmp_path / "ann.html").read_text()
    assert [part.count("SyntaxError") for part in parts] == [1, 1, 1]
    assert done.stdout.startswith("ann: no mark\n")


@pytest.mark.long
def test_empty_script_earns_nothing(tmp_path: Path) -> None:
    tests = hand_in(tmp_path / "tests", {"one.txt": SCRIPT, "two.txt": "# to do\n\n"})
    done = grade(tests, "--master", "echo a:c")
    assert (done.returncode, done.stderr) == (
        0,
        f"warning: {tests}/two.txt: the script has no commands, so it was skipped\n",
    )
    assert "0 of 1 points" in done.stdout


@pytest.mark.parametrize("outputs", [{}, {"one.out": "a:b\n"}])
@pytest.mark.parametrize("check", ["outputs", "guarantees"])
def test_script_that_needs_a_free_choice(tmp_path: Path, check: str, outputs: dict[str, str]) -> None:
    script = f"#: check = '{check}'\n" + SCRIPT.replace("put", "killServer 0\njoinServer 0\nput")
    suite = read_suite(hand_in(tmp_path, {"one.txt": script, **outputs}))
    assert len(suite.cases) == 1
    assert [" line 6 " in warning for warning in suite.warnings] == [True] * (check == "guarantees")


def test_doubt_about_the_program_withholds_only_a_partial_mark() -> None:
    submission = Submission("ann", doubts=("a/master.py was used, but it also has b/c/master.py",))
    right, _ = assess(RunResult(cases.CORRECT, b"", "ended"))
    wrong, _ = assess(RunResult(cases.CORRECT.replace(b"a:red", b"a:ERR_KEY", 1), b"", "ended"))
    assert (doubt(submission, [right]), doubt(submission, [wrong])) == (None, Doubt(submission.doubts[0]))
    assert [*concerns(submission, [right])] == [*concerns(submission, [wrong])] == [*submission.doubts]


def test_missing_package_may_be_the_fault_of_the_setup() -> None:
    first_answer = cases.CORRECT.splitlines(keepends=True)[0]
    _, found = assess(RunResult(first_answer, b"ModuleNotFoundError: No module named 'grpc'\n", "ended"))
    assert any(one.startswith("is the setup at fault") and "grpc" in one for one in found)


def with_marks(*marks: Mark, has_answers: bool = True) -> CaseResult:
    return CaseResult(cases.case(), 1, marks, 0, has_answers)


RIGHT, HALF, NONE = Mark(True, 2, 2), Mark(False, 1, 2, has_right_line=True), Mark(False, 0, 2)


@pytest.mark.parametrize(("marked", "is_doubtful"), [(RIGHT, False), (HALF, False), (NONE, True)])
def test_guessed_program_needs_a_right_answer(marked: Mark, is_doubtful: bool) -> None:
    assert bool(doubt(Submission("ann", guess="a.py was used."), [with_marks(marked)])) == is_doubtful
    assert len([*concerns(Submission("ann", guess="a.py was used."), [with_marks(marked)])]) == is_doubtful


def test_mark_of_a_guessed_program_does_not_depend_on_the_number_of_wrong_answers() -> None:
    """Every answer is wrong, but has a right line."""
    case = cases.case(b"joinServer 0\njoinClient 5 0\nput 5 a b\nput 5 c d\nprintStore 0")
    result = CaseResult(case, 1, (mark(case, RunResult(b"a:b\n", b"", "ended")),), 0)
    assert not doubt(Submission("ann", guess="a.py was used."), [result])


@pytest.mark.parametrize(
    ("stderr", "status", "reason"),
    [
        (b"", 0, ""),
        (
            b"master: line 3: kvs: not found\n",
            127,
            "printed every answer. End of stderr: master: line 3: kvs: not found",
        ),
    ],
)
def test_reason_for_no_mark_cites_no_line_of_the_script(stderr: bytes, status: int, reason: str) -> None:
    result, _ = assess(RunResult(b"", stderr, "ended", status), check="guarantees")
    assert "(get 5 " in str(result.shown.notes)
    found = doubt(Submission("ann"), [result]).text
    assert found.endswith(reason) and "(get 5 " not in found


def test_full_mark_confirms_a_guess() -> None:
    silent = cases.case(b"joinServer 0")
    assert not doubt(Submission("ann", guess="a.py was used."), [CaseResult(silent, 1, (RIGHT,), 0)])


def test_silent_program_is_listed_with_its_first_error_and_the_guess() -> None:
    tests = [replace(with_marks(NONE, has_answers=False), symptoms=notes) for notes in ((), ("It crashed.",))]
    submission = Submission("ann", guess="a.py was used.")
    reason, guess = concerns(submission, tests)
    assert reason == doubt(submission, tests).text == "it answered no get. It crashed." and guess.endswith(
        "a.py was used."
    )


def test_concern_of_any_run_is_listed() -> None:
    test = with_marks(RIGHT, HALF._replace(environment_cause="A port is taken.", suggested_pattern="(.*)=(.*)"))
    setup, form = concerns(Submission("ann"), [test] * 4)
    assert setup.endswith("A port is taken.") and "in 4 tests" in form and "(.*)=(.*)" in form


@pytest.mark.parametrize(("marked", "is_listed"), [(RIGHT, True), (NONE, False), (RIGHT._replace(forked=True), False)])
def test_points_without_another_process(marked: Mark, is_listed: bool) -> None:
    submission = Submission("ann")
    submission = replace(submission, rules=replace(submission.rules, separate_processes=True))
    assert len([*concerns(submission, [with_marks(marked)])]) == is_listed
