"""Everything that a student is told about a planted bug is true, and ordinary bugs get their exact line.

Most programs run in this process, and a few in the sandbox. With --search, all ready-made tests are used, every bug
runs in the sandbox too, `test` shrinks its failures, and --seeds random pairs of bugs are tried.
A few pairs reach the limits that docs/writing-tests.md states, or leave a control run nothing to show.
"""

import json
import py_compile
import re
import shutil
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice, product
from pathlib import Path
from random import Random

import pytest
from submissions import planted
from support import forking
from support.faulty_programs import TRACEBACK
from support.feedback_oracle import GUARANTEE, Run, blamed_lines, false_statements
from support.feedback_readers import (
    Feedback,
    Statement,
    read_gradescope,
    read_json,
    read_page,
    read_search,
    read_terminal,
)
from support.grades import grade, hand_in
from support.gradescope import gradescope
from support.ready_made import named_lines

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from tools.grading.execution.grader import _mark_run
from tools.grading.execution.reruns import RERUN_SECONDS, Reruns
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.judging.marking import mark
from tools.grading.judging.suite import read_suite
from tools.grading.random_scripts import random_scripts
from tools.grading.results import reporters
from tools.grading.results.explain import explain
from tools.grading.results.feedback import _document, _submission, render_pages
from tools.grading.results.scoring import SubmissionResult, result_of
from tools.grading.running.program import Limits, RunResult

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")

READY_MADE = ROOT / "tools" / "grading" / "assignment" / "tests"
SAMPLE = "02", "08", "14", "19", "49"
CHECKS = "guarantees", "outputs"

type Media = dict[str, dict[str, Feedback]]
"""The feedback by program and medium."""

IN_BOTH_CHECKS = (
    "StaleReads",
    "OneHop",
    "OneHop+SilentErrors",
    "OneHop+RaisesOnBreak",
    "StabilizePrintsStore",
    "ClientsFlushAtExit",
    "SegfaultsOnKill+DividesByEmptyStore+BuffersOutput",
)
BUGS = {
    "guarantees": (
        *IN_BOTH_CHECKS,
        "StaleReads+Gossips",
        "LosesFirstAnswer",
        "LosesLastLine",
        "ExitsTooEarly",
        "DumpsStoreAtExit",
        "AbortsAfterBreak",
        "SilentErrors+RaisesAtExit",
        "RaisesOnBreak+IgnoresChild",
    ),
    "outputs": (
        *IN_BOTH_CHECKS,
        "IgnoresPartitions",
        "RepeatsEndOfStore",
        "EchoesPutsLate",
        "SegfaultsOnKill+InShell",
        "IgnoresChild+DividesByEmptyStore",
    ),
}
"""By check. With --search, each check gets them all, and `MORE_BUGS`."""

MORE_BUGS = "KeepsFirstServer", "CutsValues", "EchoesPuts+SilentErrors", "StaleReads+LogsBreaks", "SometimesSilent"


@pytest.fixture
def numbers(pytestconfig: pytest.Config) -> tuple[str, ...]:
    """The numbers of the ready-made tests to use."""
    return ("",) if pytestconfig.getoption("search") else SAMPLE


def write_suite(folder: Path, numbers: Iterable[str], check: str, settings: str = "") -> Path:
    suite = hand_in(folder / "suite", {"tests.toml": f'[defaults]\ncheck = "{check}"\ntimeout = 60\n{settings}'})
    for number in numbers:
        for script in READY_MADE.glob(f"{number}*.txt"):
            shutil.copy(script, suite)
    return suite


def write_program(folder: Path, bugs: str) -> Path:
    master = f"import planted\nplanted.main({bugs!r})\n"
    program = hand_in(folder / "programs" / bugs, {"master.py": master}, executable=False)
    py_compile.compile(planted.__file__, str(program / "planted.pyc"))  # Compiling would take a third of each run.
    return program


def faults_of(bugs: str, scripts: Path, media: Mapping[str, Feedback]) -> Iterator[str]:
    """Describe what is false or missing in the feedback of each medium. Its first test is the first that failed."""
    for medium, feedback in media.items():
        assert feedback, f"{bugs} failed no test"
        for name, statements in feedback.items():
            run = Run(bugs, scripts / f"{name.removesuffix('.txt')}.txt")
            faults = [*false_statements(run, statements)]
            if (
                run.store.is_ordinary
                and name == next(iter(feedback))
                and run.faulty.isdisjoint(blamed_lines(statements))
            ):
                faults.append("no faulty line is named")
            yield from (f"{bugs}, {name}, {medium}: {fault[:300]}" for fault in dict.fromkeys(faults))


def graded(suite: Path, programs: list[Path]) -> Media:
    """Run `grade`, and read its outputs."""
    pages, results = suite.parent / "pages", suite.parent / "results.json"
    outputs = "--feedback", pages, "--json", results
    done = grade(suite, "--submissions", *programs, "--python", sys.executable, *outputs)
    assert done.returncode == 0, done.stderr
    texts = {page.stem: page.read_text("utf-8") for page in pages.glob("*.html")}
    media = read_media(done.stdout, results.read_text("utf-8"), texts)
    assert len(media) == len(programs)
    return media


def searched(suite: Path, program: Path, *options: str) -> str:
    """Run `test`, which must find a failure, and return its stdout."""
    argv = [sys.executable, ROOT / "scripts" / "test.py", "--tests", suite, "--python", sys.executable, "--scripts=0"]
    done = forking.run([*argv, *options], cwd=program, capture_output=True, text=True, timeout=10 * LIMIT_SECONDS)
    assert done.returncode == 1, done
    return done.stdout


def saved_page(script: Path) -> list[Statement]:
    (statements,) = read_page(script.with_suffix(".html").read_text("utf-8")).values()
    return statements


def read_media(text: str, results: str, pages: Mapping[str, str]) -> Media:
    terminal, media = read_terminal(text), {}
    for submission in json.loads(results)["submissions"]:
        name = submission["name"]
        page = read_page(pages[name])
        media[name] = {"page": page, "terminal": terminal[name], "JSON": read_json(submission)}
        assert page.keys() == terminal[name].keys() == media[name]["JSON"].keys()
    return media


def run_in_process(bugs: str, script: Sequence[bytes], is_repetition: bool) -> RunResult:
    """Return what the sandbox would report of a program with these bugs."""
    lines: list[str] = []
    store, status, stderr = planted.combine(bugs)(lines.append, is_repetition), 0, b"store: starting\n"
    try:
        store.run([line.decode() for line in script])
    except planted.CrashError as crash:
        status = store.exit_status(crash.status)
        stderr += TRACEBACK % f"planted.CrashError: {crash}".encode() * (crash.status > 0)
    return RunResult("".join(f"{line}\n" for line in lines).encode(), stderr, "ended", status, forked=store.forks)


def result_in_process(bugs: str, cases: Sequence[Case], has_memory: bool = False) -> SubmissionResult:
    """Run all tests and reruns. A program with a memory has its races only in the first run of each script."""
    seen: set[tuple[bytes, ...]] = set()

    def program(script: Sequence[bytes]) -> RunResult:
        is_repetition = has_memory and tuple(script) in seen
        seen.add(tuple(script))
        return run_in_process(bugs, script, is_repetition)

    submission = Submission(bugs, command=(bugs,))
    tests = [replace(_mark_run(submission, case, program(case.script)), number=at) for at, case in enumerate(cases, 1)]
    reruns, run = Reruns(submission, tests, Limits(), RERUN_SECONDS), None
    while job := reruns.next_job(run):
        run = program(job.given.lines)
    return result_of(submission, reruns.results(), cases)


def text_of(results: Iterable[SubmissionResult]) -> str:
    return "".join(f"{line}\n" for result in results for line in reporters.text(result))


def graded_in_process(suite: Path, programs: Sequence[str], has_memory: bool = False) -> Media:
    """Like `graded`, but the *programs* are given by their bugs, and no process is started."""
    cases = [*map(explain, read_suite(suite).cases)]
    results = [result_in_process(bugs, cases, has_memory) for bugs in programs]
    pages = dict(zip(programs, render_pages(results), strict=True))
    return read_media(text_of(results), reporters.render("json", "-", results, cases, [], ""), pages)


def assert_true(suite: Path, media: Media) -> None:
    assert_none(fault for bugs in media for fault in faults_of(bugs, suite, media[bugs]))


def assert_none(faults: Iterable[str]) -> None:
    if found := [*faults]:
        pytest.fail("\n".join([f"{len(found)} faults:", *found]), pytrace=False)


MOVE = "joinServer 0, joinServer 1, breakConnection 0 1, joinClient 5 0, createConnection 5 1, breakConnection 5 0, "
PAIRS = [
    ("IgnoresPartitions", "KeepsFirstServer", MOVE + "put 5 x a, stabilize, printStore 0"),
    ("IgnoresPartitions", "KeepsFirstServer", MOVE + "joinClient 6 0, put 5 x a, stabilize, get 6 x"),
    ("DropsPutsOfGuests", "KeepsFirstServer", MOVE + "put 5 x a, printStore 1"),
    ("DropsPutsOfGuests", "KeepsFirstServer", MOVE + "joinClient 6 1, put 5 x a, get 6 x"),
    (
        "OneHop",
        "DropsPutsOfGuests",
        MOVE + "joinServer 2, put 5 x a, stabilize, printStore 0",
    ),
]
"""Two bugs, and a script on which they print the same."""


@pytest.mark.parametrize("check", CHECKS)
@pytest.mark.parametrize(
    ("one", "other", "script"),
    [*PAIRS, *((bug, bug, MOVE + "get 5 y, printStore 1") for bug in ("GetAddsKey", "GetAddsError"))],
)
def test_one_output_of_two_bugs(tmp_path: Path, one: str, other: str, script: str, check: str) -> None:
    """The feedback is true of both programs, and asks about both causes."""
    suite = hand_in(
        tmp_path / "suite", {"t.txt": f'#: check = "{check}"\n' + script.replace(", ", "\n") + "\nget 5 end"}
    )
    runs = {bugs: Run(bugs, suite / "t.txt") for bugs in (one, other)}
    assert runs[one].stdout == runs[other].stdout != runs[one].correct.stdout
    for bugs, run in runs.items():
        statements = read_terminal(text_of([result_in_process(bugs, read_suite(suite).cases)]))[bugs]["t"]
        assert_none(false_statements(run, statements))
        assert re.search(rf"{run.store.cause}[^.]*\?", str(statements)), statements


CLUSTER = "joinServer 0, joinServer 1, joinServer 2, joinClient 5 0, joinClient 6 2, put 5 z c" + ", get 5 z" * 4
WRONG_ANSWERS = {
    "OneHop": "put 5 x a, stabilize, breakConnection 0 2, put 5 x b, stabilize, get 6 x",
    "StaleReads": "joinClient 7 0, put 7 x a, stabilize, put 7 x b, createConnection 7 2, breakConnection 7 0, get 7 x",
    "IgnoresPartitions": "joinServer 4, "
    + "".join(f"breakConnection 4 {server}, " for server in range(3))
    + "put 5 z d, get 5 z, stabilize, printStore 4, get 5 z",
}
OTHER_FAULTS = {
    "SilentErrors": "get 5 y",
    "SpacesInStore": "printStore 0",
    "RepeatsEndOfStore": "printStore 0, get 5 end",
    "SegfaultsOnKill": "joinServer 3, killServer 3",
    "SegfaultsOnKill+BuffersOutput": "joinServer 3, killServer 3",
}
"""Both have bugs, with the commands after `CLUSTER` that show them."""

TWO_BUGS = [
    pytest.param(f"{wrong}+{other}", ", ".join([CLUSTER, *parts, "get 5 z"]), id=name)
    for wrong, other in product(WRONG_ANSWERS, OTHER_FAULTS)
    for name, parts in (
        (f"{wrong}, then {other}", (WRONG_ANSWERS[wrong], OTHER_FAULTS[other])),
        (f"{other}, then {wrong}", (OTHER_FAULTS[other], WRONG_ANSWERS[wrong])),
    )
]
STUB = "AnswersAlike", "joinServer 0, joinClient 5 0, get 5 x, put 5 x v1, get 5 x, get 5 y"


def suite_of(folder: Path, script: str, check: str) -> Path:
    return hand_in(folder / "suite", {"t.txt": f'#: check = "{check}"\n' + script.replace(", ", "\n")})


def assert_first_fault_leads(bugs: str, script: Path, media: Mapping[str, list[Statement]]) -> None:
    run = Run(bugs, script)
    for medium, statements in media.items():
        assert_none(false_statements(run, statements))
        blamed = blamed_lines(statements)
        assert run.first_fault in (blamed if medium == "JSON" else blamed[:1]), (medium, statements)


@pytest.mark.parametrize("check", CHECKS)
@pytest.mark.parametrize(("bugs", "script"), [*TWO_BUGS, pytest.param(*STUB, id="stub")])
def test_first_of_two_bugs_leads(tmp_path: Path, bugs: str, script: str, check: str) -> None:
    """The terminal's text is also that of Gradescope. The page gets no diagram, which would take a process."""
    suite = suite_of(tmp_path, script, check)
    cases = read_suite(suite).cases
    result = result_in_process(bugs, cases)
    page = _document("", _submission(result, lambda _: None))
    media = read_media(text_of([result]), reporters.render("json", "-", [result], cases, [], ""), {bugs: page})
    assert_first_fault_leads(bugs, suite / "t.txt", {medium: tests["t"] for medium, tests in media[bugs].items()})


@pytest.mark.long
def test_first_of_two_bugs_leads_on_gradescope(public_folder: Path) -> None:
    bugs, script = STUB
    suite = suite_of(public_folder, script, "guarantees")
    feedback = read_gradescope(gradescope(suite, write_program(public_folder, bugs)))
    assert_first_fault_leads(bugs, suite / "t.txt", {"Gradescope": feedback["t"]})


@pytest.mark.long
def test_search_reports_and_shrinks_the_first_of_two_bugs(tmp_path: Path) -> None:
    bugs = "OneHop+LogsKills"
    script = f"{CLUSTER}, {WRONG_ANSWERS['OneHop']}, killServer 1"
    program = write_program(tmp_path, bugs)
    text = searched(suite_of(tmp_path, script, "guarantees"), program, "--shrink-time=0")
    saved, terminal = program / "failures", read_search(text)
    for name in ("t.txt", "eventual-consistency.txt"):
        media = {"terminal": terminal[name], "page": saved_page(saved / name)}
        assert_first_fault_leads(bugs, saved / name, media)
    assert text.startswith("Eventual Consistency violated in t") and text.endswith("/eventual-consistency.txt\n")


@pytest.mark.long
@pytest.mark.parametrize("client_cache", ["true", pytest.param("false", marks=pytest.mark.search)])
def test_cited_connections_suffice(tmp_path: Path, pytestconfig: pytest.Config, client_cache: str) -> None:
    """On random scripts. The excerpt of a long one shows every line that is cited."""
    scripts = islice(random_scripts(3), 1000 if pytestconfig.getoption("search") else 30)
    files = {f"{at}.txt": b"\n".join(one.line for one in script).decode() for at, script in enumerate(scripts)}
    files["tests.toml"] = f'[defaults]\ncheck = "guarantees"\nclient_cache = {client_cache}\n'
    suite, leaks = hand_in(tmp_path / "suite", files), 0
    for case, bugs in product(read_suite(suite).cases, ["IgnoresPartitions", "KeepsFirstServer"]):
        run = Run(bugs, suite / f"{case.name}.txt")
        result = mark(case, RunResult("\n".join(run.stdout).encode(), b"", "ended"))
        for violation in result.violations:
            assert_none(false_statements(run, [violation.message, violation.hint]))
            assert not result.excerpt or named_lines(violation.message) <= dict(result.excerpt).keys()
            leaks += "no link" in violation.message
    assert leaks >= 5


def test_lost_last_answer_is_no_violation(tmp_path: Path) -> None:
    suite = write_suite(tmp_path, ["04"], "guarantees")
    assert_true(suite, graded_in_process(suite, ["LosesLastLine"]))


@pytest.mark.long
@pytest.mark.parametrize(
    ("bugs", "check", "numbers"),
    [
        pytest.param("DumpsStoreAtExit", "guarantees", ["01"], id="printed at exit, and equal to the next answer"),
        pytest.param("EchoesPutsLate", "outputs", ["01"], id="late line before a right answer"),
        pytest.param("EchoesPutsLate+RaisesOnBreak", "outputs", ["14"], id="control run crashes"),
        pytest.param("LosesLastLine+ExitsTooEarly", "guarantees", ["02", "14"], id="end of the last store is lost"),
    ],
)
def test_misleading_reruns(tmp_path: Path, bugs: str, check: str, numbers: list[str]) -> None:
    suite = write_suite(tmp_path, numbers, check)
    assert_true(suite, graded_in_process(suite, [bugs]))


@pytest.mark.long
@pytest.mark.parametrize("check", CHECKS)
def test_grade(tmp_path: Path, numbers: tuple[str, ...], check: str) -> None:
    suite = write_suite(tmp_path, numbers, check)
    media = graded_in_process(suite, BUGS[check])
    assert_true(suite, media)
    for bugs in ("StaleReads", "OneHop"):
        for name, statements in media[bugs]["page"].items():
            text = " ".join(map(str, statements))
            if check == "guarantees":
                assert re.search(GUARANTEE, text), f"{bugs} has lost its finding in {name}"
            elif name.startswith(SAMPLE):  # In some dense tests, another division than the true one earns more.
                assert "closest match" not in text, f"{bugs} has lost its answers in {name}"


@pytest.mark.long
@pytest.mark.parametrize(
    ("check", "programs"),
    [
        ("guarantees", ["StaleReads", "RaisesOnBreak+IgnoresChild"]),
        pytest.param("outputs", ["OneHop+RaisesOnBreak", "SegfaultsOnKill+InShell"], marks=pytest.mark.search),
    ],
    ids=CHECKS,
)
def test_sandbox_gives_the_same_feedback(tmp_path: Path, check: str, programs: list[str]) -> None:
    suite = write_suite(tmp_path, ["14", "19"], check)
    media = graded(suite, [write_program(tmp_path, bugs) for bugs in programs])
    assert_true(suite, media)
    both = media, graded_in_process(suite, programs)
    in_sandbox, in_process = (re.sub(r'File "[^"]*", line \d+', "", str(one)) for one in both)
    assert in_sandbox == in_process


@pytest.mark.search
@pytest.mark.parametrize("check", CHECKS)
def test_further_bugs(tmp_path: Path, pytestconfig: pytest.Config, check: str) -> None:
    listed = {*BUGS["guarantees"], *BUGS["outputs"], *MORE_BUGS}
    singles = sorted({bug for bugs in listed for bug in bugs.split("+")})
    singles.remove("ClientsFlushAtExit")  # With a crash, it can swap answers and leave every output well-formed.
    pairs = {"+".join(Random(seed).sample(singles, 2)) for seed in range(pytestconfig.getoption("seeds"))}
    suite = write_suite(tmp_path, [*SAMPLE, "26"], check)
    media = graded(suite, [write_program(tmp_path, bugs) for bugs in sorted(listed | pairs)])
    failing = [bugs for bugs in media if media[bugs]["page"]]  # Some pairs are harmless.
    assert_none(fault for bugs in failing for fault in faults_of(bugs, suite, media[bugs]))


@pytest.mark.search
def test_one_line_at_a_time(tmp_path: Path) -> None:
    suite = write_suite(tmp_path, ["04", "14"], "guarantees", "per_line = 0.001\n")
    assert_true(suite, graded(suite, [write_program(tmp_path, bugs) for bugs in ("EchoesPuts", "ExitsTooEarly")]))


@pytest.mark.long
@pytest.mark.parametrize("check", CHECKS)
def test_races_that_do_not_recur(tmp_path: Path, numbers: tuple[str, ...], check: str) -> None:
    """These programs remember the scripts that they have seen.

    A random crash or extra line needs that. If it depended on the script alone, adding a last line would really cause
    it every time.
    """
    suite = write_suite(tmp_path, numbers, check)
    races = "SometimesSilent", "SometimesTwice", "SometimesSegfaults"
    assert_true(suite, graded_in_process(suite, races, has_memory=True))


@pytest.mark.long
@pytest.mark.parametrize(
    ("bugs", "check"),
    [pytest.param("ExitsTooEarly", "guarantees", marks=pytest.mark.search), ("OneHop+SilentErrors", "outputs")],
)
def test_autograder(bugs: str, check: str, public_folder: Path) -> None:
    suite = write_suite(public_folder, ["08", "19"], check)
    results = gradescope(suite, write_program(public_folder, bugs))
    assert_none(faults_of(bugs, suite, {"Gradescope": read_gradescope(results)}))


@pytest.mark.long
@pytest.mark.parametrize(
    ("bugs", "options"),
    [
        ("StaleReads", []),
        pytest.param("ClientsFlushAtExit", [], marks=pytest.mark.search),
        pytest.param("AbortsAfterBreak", [], marks=pytest.mark.search),
        pytest.param("StabilizePrintsStore", ["--strict"], marks=pytest.mark.search),
    ],
)
def test_search(tmp_path: Path, pytestconfig: pytest.Config, bugs: str, options: list[str]) -> None:
    suite, program = write_suite(tmp_path, ["14", "19"], "guarantees"), write_program(tmp_path, bugs)
    shrink_seconds = 600 if pytestconfig.getoption("search") else 0
    terminal = read_search(searched(suite, program, *options, f"--shrink-time={shrink_seconds}"))
    saved = program / "failures"
    assert terminal.keys() == {path.name for path in saved.glob("*.txt")}
    pages = {name: saved_page(saved / name) for name in terminal}
    assert_none(faults_of(bugs, saved, {"page": pages, "terminal": terminal}))
