"""Reruns name the command at fault, and claim nothing false. Each program knows what its commands print."""

import re
from collections import Counter
from collections.abc import Callable
from itertools import count
from random import Random

import pytest
from submissions.variants import NoMultiHop, NoReadYourWrites, Plain, RandomGossip
from support.cases import case as make_case
from support.faulty_programs import TRACEBACK, FaultyProgram, explained
from support.ready_made import answers_of, ready_made

from tools.grading.judging.case import Case
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.marking import ALL_CORRECT, Alignment, Mark, mark, summarize
from tools.grading.judging.prefixes import RERUN
from tools.grading.judging.withdrawal import withdraw_if_unconfirmed
from tools.grading.running.program import RunResult

START = b"joinServer 0\njoinServer 1\njoinClient 5 0\nbreakConnection 0 1\n"
GETS = make_case(START + b"put 5 x a" + b"\nget 5 x\nput 5 y b" * 30, check="guarantees")
"""A long script, whose gets are in the even lines from 6."""


def located(result: Mark) -> list[str]:
    return [note.removeprefix(RERUN) for note in result.notes if note.startswith(RERUN)]


@pytest.mark.long
@pytest.mark.parametrize("bug", [pytest.param(NoReadYourWrites, marks=pytest.mark.search), NoMultiHop])
def test_violations_keep_their_findings(bug: type[Plain]) -> None:
    for case in ready_made():
        program = FaultyProgram(answers_of(bug(), case))
        before = mark(case, program(case))
        if before.violations:
            after, runs = explained(case, program)
            assert before.violations[0].line and runs <= 12, (case.name, after.notes)
            assert after._replace(alignment=Alignment.ASSUMED) == before, (case.name, after.notes)


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
@pytest.mark.parametrize(
    ("line", "printed", "sentence"),
    [
        (6, [], "(get 5 x) added as the last command, it printed nothing more. That command must print one line,"),
        (6, ["x:a"] * 2, "(get 5 x) added as the last command, it also printed 'x:a' and 'x:a'."),
        (7, ["a"] * 5, "it also printed 'a', 'a', 'a' and 2 more lines. That command must print nothing."),
    ],
)
def test_wrong_format_is_located(check: str, line: int, printed: list[str], sentence: str) -> None:
    case = make_case(b"\n".join(GETS.script), check=check)
    program = FaultyProgram(answers_of(Plain(), case), {line: printed})
    result, _ = explained(case, program)
    assert result.differences == mark(case, program(case)).differences
    assert located(result)[0].startswith(f"With line {line} ") and sentence in located(result)[0]
    assert line in dict(result.excerpt) and len(result.violations) == (check == "guarantees")


@pytest.mark.parametrize(
    ("later", "kinds", "runs"),
    [
        ({"changed": {41: ["hello"]}}, [Kind.FORMAT], 8),
        ({"changed": {40: []}}, [Kind.FORMAT], 8),
        ({"changed": {}, "crash": 11, "buffer": 4096}, [Kind.CRASH], 20),
        ({"changed": {9: ["hello"]}, "crash": 11}, [Kind.CRASH], 20),
    ],
    ids=["extra line", "missing line", "lost in a crash", "extra line and crash"],
)
def test_wrong_answer_leads_a_later_fault(later: dict, kinds: list[Kind], runs: int) -> None:
    program = FaultyProgram(DUE, **later | {"changed": later["changed"] | {8: ["x:ERR_KEY"]}})
    result, count = explained(GETS, program)
    result = withdraw_if_unconfirmed(result, "another test")
    first = result.violations[0]
    assert [one.kind for one in result.violations] == [Kind.READ_YOUR_WRITES, *kinds] and count <= runs
    assert first.message.startswith(f"{RERUN}There, line 8 (get 5 x) printed 'x:ERR_KEY'. Client 5 wrote x = a")
    assert result.notes[:2] == (first.message, first.hint) and first.at_fault == (8,)
    assert {5, 8} <= dict(result.excerpt).keys()


def test_lost_output_is_not_searched_after_an_earlier_fault() -> None:
    program = FaultyProgram(DUE, {7: ["hello"], 40: ["x:ERR_KEY"]}, crash=41, buffer=10)
    assert [note[:12] for note in located(explained(GETS, program)[0])] == ["With line 7 ", "With line 41"]


def test_shorter_run_blames_the_answer_that_can_be_corrected() -> None:
    script = START + b"joinClient 6 0\nput 5 x a\nput 5 x b\nget 6 x\ncreateConnection 6 1\nget 6 x\nstabilize"
    program = FaultyProgram({8: ["x:b"], 10: ["x:ERR_KEY"], 11: ["hello"]})
    result, _ = explained(make_case(script, check="guarantees"), program)
    assert result.violations[0].at_fault == (10,) and "client 6 read x = b in line 8" in result.notes[0]


def test_shorter_run_settles_which_of_several_faults_it_is() -> None:
    case = make_case(START + b"put 5 x a\nget 5 x\nprintStore 1\nget 5 z", check="guarantees")
    program = FaultyProgram({6: ["x:a"], 7: ["x:a"], 8: ["z:ERR_KEY"]})
    assert mark(case, program(case)).violations[0].kind is Kind.UNCLEAR
    result, _ = explained(case, program)
    assert [one.kind for one in result.violations] == [Kind.ISOLATION] and len(result.notes) == 2


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
@pytest.mark.parametrize(("late", "is_blamed"), [("y:b", False), ("hello", True)])
def test_store_is_not_blamed_if_its_last_line_may_be_late(check: str, late: str, is_blamed: bool) -> None:
    case = make_case(START + b"put 5 x a\nput 5 y b\nprintStore 0\nget 5 z\nput 5 x c", check=check)
    result, _ = explained(case, FaultyProgram({7: ["x:a"], 8: [late, "z:ERR_KEY"], 9: ["hello"]}))
    assert any(note.startswith("There, line 7 ") for note in located(result)) == is_blamed


def test_error_at_the_end_of_every_input_makes_no_answer_wrong() -> None:
    assert not located(explained(make_case(START), FaultyProgram({}, fails_at_exit=True))[0])


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
def test_empty_store_is_blamed_although_a_later_line_prints_it(check: str) -> None:
    case = make_case(START + b"put 5 x a\nprintStore 0\nput 5 y b\nstabilize", check=check)
    program = FaultyProgram({7: ["hello"], 8: ["x:a"]})
    assert (ALL_CORRECT in mark(case, program(case)).notes) == (check == "guarantees")
    result, _ = explained(case, program)
    assert located(result)[0].startswith("There, line 6 (printStore 0) printed nothing.")
    assert ALL_CORRECT not in result.notes


def test_store_printed_at_the_exit_is_not_blamed_on_the_put() -> None:
    """The prefix that ends with the put prints 'x:a', which is also the original's first answer."""

    def program(case: Case) -> RunResult:
        run = FaultyProgram({6: ["x:a"], 7: ["y:ERR_KEY"]})(case)
        return run._replace(stdout=run.stdout + b"x:a\n" * (5 in case.numbers))

    assert not located(explained(make_case(START + b"put 5 x a\nget 5 x\nget 5 y"), program)[0])


def test_malformed_line_that_a_crash_has_lost_leads_the_crash() -> None:
    case = make_case(START + b"stabilize\nprintStore 0", check="guarantees")
    result, _ = explained(case, FaultyProgram({5: ["hello"]}, crash=6, buffer=4096))
    assert [note[:12] for note in located(result)] == ["With line 5 ", "With line 6 "]
    assert [one.kind for one in result.violations] == [Kind.FORMAT, Kind.CRASH]


def test_possible_answer_that_contradicts_an_earlier_one() -> None:
    script = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 x a\nget 6 x\nget 6 x\nstabilize"
    result, _ = explained(make_case(script), FaultyProgram({6: ["x:a"], 7: ["x:ERR_KEY"], 8: ["hello"]}))
    assert located(result)[0].endswith("'x:ERR_KEY'. That answer is possible, but it contradicts an earlier one.")


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
def test_store_of_values_without_keys_is_not_explained(check: str) -> None:
    script = START + b"put 5 x a\nput 5 y a\nprintStore 1\nget 5 z\nget 5 z"
    case = make_case(script, check=check, pattern="^(?P<value>.*)$")
    assert "There, " not in str(explained(case, FaultyProgram({7: ["a"], 8: ["ERR_KEY"]}))[0].notes)


def test_announcement_precedes_the_reasons() -> None:
    result, _ = explained(GETS, FaultyProgram(answers_of(Plain(), GETS), {7: ["hello"]}))
    assert result.notes[0] == ALL_CORRECT and result.notes[1].startswith(RERUN)


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
def test_truncated_value_is_not_called_a_wrong_number_of_lines(check: str) -> None:
    case = make_case(START + b"put 5 x " + b"a" * 200 + b"\nget 5 x", check=check)
    result, _ = explained(case, FaultyProgram({6: ["x:" + "a" * 100]}))
    assert "one line" not in str(result.notes) and result.alignment is not Alignment.MISALIGNED
    assert {6} == {*(row.line for row in result.differences), *(n for one in result.violations for n in one.lines)}


def one_command_late(program: FaultyProgram) -> Callable[[Case], RunResult]:
    """Execute each command only when the next one arrives, and so never the last."""
    return lambda case: program(case.start(max(0, len(case.script) - 1)))


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
def test_lost_last_answer_is_not_blamed_on_an_earlier_line(check: str) -> None:
    case = make_case(START + b"put 5 x a\nprintStore 0\nget 5 z\nput 5 y b\nget 5 y", check=check)
    program = one_command_late(FaultyProgram(answers_of(Plain(), case)))
    result, _ = explained(case, program)
    assert {*re.findall(r"[Ll]ine (\d+)", str(result.notes)), *(str(row.line) for row in result.differences)} == {"9"}
    assert {violation.kind for violation in result.violations} <= {Kind.FORMAT}


@pytest.mark.parametrize("rest", [b"put 5 y b\nget 5 z", b"stabilize\nget 5 z", b"stabilize\nstabilize"])
@pytest.mark.parametrize("fault", [{"crash": 5}, {"changed": {5: ["hello"]}}], ids=["crash", "extra line"])
def test_late_effect_is_not_blamed_on_the_next_line(fault: dict, rest: bytes) -> None:
    case = make_case(START + b"put 5 x a\n" + rest, check="guarantees")
    assert not located(explained(case, one_command_late(FaultyProgram({}, **fault)))[0])


@pytest.mark.parametrize("rest", [b"", b"\nget 5 z"])
def test_stabilize_is_not_its_own_control(rest: bytes) -> None:
    def program(case: Case) -> RunResult:
        return RunResult(b"", b"", "ended", -11 if b"stabilize" in case.script else 0)

    case = make_case(START + b"stabilize" + rest, check="guarantees")
    assert located(explained(case, program)[0])[0].startswith("With line 5 ")


def test_control_for_stabilize_is_a_silent_command() -> None:
    """Both stabilize and the get print the entry."""

    def program(case: Case) -> RunResult:
        return RunResult(b"x:a\n" * sum(line in (b"stabilize", b"get 5 x") for line in case.script), b"", "ended")

    case = make_case(START + b"put 5 x a\nstabilize\nget 5 x", check="guarantees")
    assert located(explained(case, program)[0])[0].startswith("With line 6 ")


@pytest.mark.parametrize(("rest", "is_confirmed"), [(b"", False), (b"\nget 5 z", True)])
def test_empty_store_at_the_end_confirms_nothing(rest: bytes, is_confirmed: bool) -> None:
    case = make_case(START + b"put 5 x a\nprintStore 0" + rest, check="guarantees")
    result, _ = explained(case, FaultyProgram({7: ["z:ERR_KEY"]}))
    assert (result.violations[0].line, result.alignment is Alignment.CONFIRMED) == (6, is_confirmed)


def test_control_run_waits_for_the_same_answers() -> None:
    case = make_case(START + b"get 5 x\nput 5 x a\nget 5 x\nprintStore 0", per_line=0.1)
    control = case.without(5)
    assert [control.script[index] for index in sorted(control.awaited)] == [b"get 5 x", b"printStore 0"]


def test_debug_line_that_looks_like_a_leak() -> None:
    case = make_case(START + b"put 5 x a\nprintStore 1", check="guarantees")
    program = FaultyProgram({}, {5: ["x:a"]})
    assert mark(case, program(case)).violations[0].kind is Kind.ISOLATION
    result, _ = explained(case, program)
    assert [(one.kind, one.lines) for one in result.violations] == [(Kind.FORMAT, (5,))]
    assert (len(result.notes), result.differences, result.excerpt) == (1, (), ())


def test_debug_line_that_only_a_later_answer_exposes() -> None:
    """The store may have had the key. Only the get contradicts that."""
    script = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 x a\nprintStore 1\nput 5 y b\nget 6 x"
    case, program = make_case(script, check="guarantees"), FaultyProgram({8: ["x:ERR_KEY"]}, {7: ["x:a"]})
    assert mark(case, program(case)).violations[0].lines == (8, 6)
    result, _ = explained(case, program)
    assert not result.differences and result.violations[0].kind is Kind.UNCLEAR
    assert result.alignment is Alignment.MISALIGNED
    longer = make_case(script + b"\nget 5 z", check="guarantees")  # Its output is malformed, which remains the finding.
    assert explained(longer, program)[0].notes == mark(longer, program(longer)).notes


def test_rerun_locates_an_omission_but_creates_no_violation() -> None:
    case = make_case(START + b"put 5 x a\nget 5 x\nprintStore 0", check="guarantees")
    results = [explained(case, FaultyProgram({line: ["x:a"]}))[0] for line in (6, 7)]
    assert [(one.kind, one.lines) for result in results for one in result.violations] == [
        (Kind.UNCLEAR, (6, 7)),
        (Kind.FORMAT, (6,)),
    ]


def test_wrong_answer_and_crash_are_both_reported() -> None:
    result, _ = explained(GETS, FaultyProgram(answers_of(Plain(), GETS), {8: ["x:ERR_KEY"]}, crash=41))
    assert [(one.kind, one.lines) for one in result.violations] == [(Kind.READ_YOUR_WRITES, (8,)), (Kind.CRASH, (41,))]
    assert {8, 41} <= dict(result.excerpt).keys()


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
def test_wrong_value_takes_three_reruns_and_keeps_its_mark(check: str) -> None:
    case = make_case(b"\n".join(GETS.script), check=check)
    program = FaultyProgram(answers_of(Plain(), case), {8: ["x:ERR_KEY"], 40: ["x:ERR_KEY"]})
    alignment = Alignment.CONFIRMED if check == "guarantees" else Alignment.ASSUMED
    assert explained(case, program) == (mark(case, program(case))._replace(alignment=alignment), 3)


def test_both_answers_of_a_contradiction_are_measured() -> None:
    script = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 x a\nput 5 x b\nget 6 x\nget 6 x"
    case, program = make_case(script, check="guarantees"), FaultyProgram({7: ["x:b"], 8: ["x:a"]})
    assert explained(case, program) == (mark(case, program(case))._replace(alignment=Alignment.CONFIRMED), 4)


def test_answer_that_only_the_expected_outputs_forbid_is_the_first_fault() -> None:
    case = make_case(START + b"put 5 x a\nput 5 y b\nprintStore 0\nput 5 z c")
    (note,) = located(explained(case, FaultyProgram({7: ["y:b", "x:a"], 8: ["hello"]}))[0])
    assert note.startswith("There, line 7 (printStore 0) printed 'y:b' and 'x:a'.") and "must be sorted" in note


def test_fault_is_found_before_the_reruns_differ() -> None:
    """The longer reruns are correct."""
    case = make_case(START + b"get 5 z" + b"\nget 5 x" * 20, check="guarantees")
    due = answers_of(Plain(), case)
    result, _ = explained(case, lambda some: FaultyProgram(due, {} if 8 < len(some.script) < 25 else {5: []})(some))
    assert located(result)[0].startswith("With line 5 ")


def test_program_that_prints_nothing() -> None:
    assert located(explained(GETS, FaultyProgram({}))[0])[0].startswith("With line 6 ")


def test_line_before_the_first_command_is_blamed_on_none() -> None:
    result, runs = explained(GETS, lambda _: RunResult(b"ready\n", b"", "ended"))
    assert not located(result) and runs == 1


def test_invalid_line_is_not_blamed() -> None:
    case = make_case(START + b"nonsense\nget 5 x", check="guarantees", errors=True)
    assert not located(explained(case, FaultyProgram({}, crash=5))[0])


def scripted(*programs: Callable[[Case], RunResult]) -> Callable[[Case], RunResult]:
    """Behave like the first program whenever a script is new, then like the second, and so on."""
    runs: Counter[int] = Counter()

    def program(case: Case) -> RunResult:
        runs[len(case.script)] += 1
        return programs[min(runs[len(case.script)], len(programs)) - 1](case)

    return program


def original_and_reruns(original: FaultyProgram, reruns: Callable[[Case], RunResult]) -> Callable[[Case], RunResult]:
    return lambda case: original(case) if len(case.script) == len(GETS.script) else reruns(case)


DUE = answers_of(Plain(), GETS)
OMITS, CRASHES = FaultyProgram(DUE, {8: []}), FaultyProgram(DUE, crash=9)
UNRELIABLE = {
    "an omission that isn't repeated": lambda: scripted(OMITS, OMITS, OMITS, FaultyProgram(DUE)),
    "a crash that isn't repeated": lambda: scripted(CRASHES, CRASHES, CRASHES, FaultyProgram(DUE)),
    "a crash after other output": lambda: original_and_reruns(CRASHES, FaultyProgram(DUE, crash=7)),
    "another output": lambda: original_and_reruns(OMITS, FaultyProgram(DUE, {6: ["hello"]})),
    "a rerun that dies of a signal": lambda: original_and_reruns(OMITS, lambda _: RunResult(b"", b"", "ended", -11)),
    "a rerun that fails": lambda: original_and_reruns(OMITS, FaultyProgram(DUE, crash=6, status=1)),
    "a rerun that hangs": lambda: original_and_reruns(OMITS, lambda _: RunResult(b"", b"", "time")),
    "a rerun that prints less": lambda: original_and_reruns(
        OMITS, lambda case: FaultyProgram(DUE)(case.start(0 if len(case.script) > 7 else 7))
    ),
}


@pytest.mark.parametrize("name", UNRELIABLE)
def test_unreliable_reruns_blame_no_line(name: str) -> None:
    assert not located(explained(GETS, UNRELIABLE[name]())[0])


def test_output_that_varies_refutes_no_quote() -> None:
    case = make_case(START + b"put 5 x a\nget 5 z\nprintStore 1\nput 5 y b", check="guarantees")
    leaks, is_late = FaultyProgram({6: ["z:ERR_KEY"], 7: ["x:a"]}), FaultyProgram({6: ["z:ERR_KEY"], 8: ["x:a"]})
    result, _ = explained(case, scripted(is_late, leaks))
    assert (result.violations[0].kind, result.alignment) == (Kind.ISOLATION, Alignment.ASSUMED)


def test_other_notes_and_findings_are_kept() -> None:
    result, _ = explained(GETS, lambda case: FaultyProgram(DUE, {7: ["hello"]}, crash=9)(case))
    assert [(one.kind, one.lines) for one in result.violations] == [(Kind.FORMAT, (7,)), (Kind.CRASH, (9,))]
    result, _ = explained(GETS, FaultyProgram(DUE, {7: ["hello"]}))
    assert len(result.notes) == len({*result.notes}) == 5 and result.notes[-1] in result.advice
    assert result.violations[0].message.endswith("('hello').")


def test_unexpected_output_is_not_checked_against_the_guarantees() -> None:
    """The bug search reports a difference from the expected output as such a violation."""
    case = make_case(START + b"put 5 x a\nget 5 x")
    program = FaultyProgram({6: ["x:ERR_KEY"]})
    before = mark(case, program(case))._replace(violations=(RunViolation(Kind.UNEXPECTED, 6, ""),), differences=())
    assert explained(case, program, before)[0].violations == before.violations


def test_hang_is_not_rerun() -> None:
    assert explained(GETS, lambda _: RunResult(b"x:b\n", b"", "time"))[1] == 0


def test_program_that_never_starts_is_rerun_once() -> None:
    result, runs = explained(GETS, lambda _: RunResult(b"", b"SyntaxError: no\n", "ended", 1))
    assert not located(result) and runs == 1


@pytest.mark.parametrize("status", [1, -6])
def test_crash_is_told_from_an_error_at_the_end_of_every_input(status: int) -> None:
    def program(case: Case) -> RunResult:
        error = b"KeyError: %d" % next(ports) if 9 in case.numbers else b"EOFError"
        return RunResult(b"", TRACEBACK % error, "ended", status)

    ports = count(8000)
    assert located(explained(GETS, program)[0])[0].startswith("With line 9 ")


def test_log_before_a_segmentation_fault_may_vary() -> None:
    def program(case: Case) -> RunResult:
        return FaultyProgram({}, crash=9)(case)._replace(stderr=b"a" * next(runs))

    runs = count()
    assert located(explained(GETS, program)[0])[0].startswith("With line 9 ")


def crashing_at_random(rng: Random, buffer: int) -> Callable[[Case], RunResult]:
    due = answers_of(Plain(), GETS)
    return lambda case: FaultyProgram(due, crash=1 + int(rng.expovariate(1 / 40)), buffer=buffer)(case)


@pytest.mark.long
@pytest.mark.parametrize("buffer", [1, 4096])
def test_random_crash_blames_no_line(buffer: int) -> None:
    marks = [explained(GETS, crashing_at_random(Random(seed), buffer))[0] for seed in range(25)]
    assert not any(located(result) for result in marks if not result.correct)


@pytest.mark.long
def test_racing_gossip_blames_no_innocent_line() -> None:
    """Each run gossips differently, and prints nothing instead of ERR_DEP."""

    def program(case: Case) -> RunResult:
        runs.append(answers := answers_of(RandomGossip(next(seeds)), case))
        return FaultyProgram({line: got for line, got in answers.items() if "ERR_DEP" not in str(got)})(case)

    seeds, blamed = count(), 0
    for case in [*filter(is_long, ready_made())] * 2:
        runs: list[dict[int, list[str]]] = []
        result, _ = explained(case, program)
        for line in result.violations[0].lines if located(result) else ():
            assert "ERR_DEP" in str(runs[0][line]), (case.name, result.notes)
            blamed += 1
    assert blamed


@pytest.mark.parametrize(
    ("plan", "summary"),
    [
        ({"crash": 7, "status": 1}, 'Crash: KeyError: 5; File "master.py", line 9'),
        ({"crash": 7}, "Crash: With line 7 (put 5 y b) added as the last command, it crashed."),
        (
            {"changed": {6: ["x:ERR_KEY"]}, "fails_at_exit": True},
            "Read Your Writes violated: Client 5 wrote x = a in line 5, then got ERR_KEY in line 6.",
        ),
    ],
)
def test_summary(plan: dict, summary: str) -> None:
    program = FaultyProgram(answers_of(Plain(), GETS), **plan)
    run = program(GETS)
    assert summarize(explained(GETS, program)[0].violations[0], run._replace(stderr=run.stderr or b"log")) == summary
