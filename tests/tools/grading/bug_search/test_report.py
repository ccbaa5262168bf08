"""What the report prints about given runs."""

import html
import re
from pathlib import Path

import pytest

from tools.grading.bug_search.descriptions import describe, details
from tools.grading.bug_search.finding import Finding
from tools.grading.bug_search.report import SearchReport
from tools.grading.bug_search.runner import evaluate
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case
from tools.grading.judging.withdrawal import withdraw_if_unconfirmed
from tools.grading.running.program import RunResult

GET = "joinServer 0; joinClient 5 0; get 5 x"
KILLED = RunResult(b"", b"", "ended", -9)


def finding(run: RunResult = KILLED, script: str = GET, name: str = "a") -> Finding:
    trial = evaluate(make_case(name, script.encode().split(b"; "), CaseSettings(check="guarantees")), run)
    return Finding(trial.kinds[0], trial)


def outline(printed: str, folder: Path) -> list[str]:
    """Reduce a report to its headings, its list and the commands that are joinServers."""
    lines = printed.replace(f"{folder}/", "").splitlines()
    return [line.partition(": It ")[0] for line in lines if line and not line.startswith(("It ", "   2", "   3"))]


@pytest.mark.parametrize(("shrunk", "shown"), [(GET, []), ("joinServer 1", ["   1  joinServer 1"])])
def test_first_failure_in_full_and_a_line_for_each_other(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], shrunk: str, shown: list[str]
) -> None:
    report = SearchReport(tmp_path, "replay")
    report.runs["test"] = 4
    report.add_failure(finding(), "test")
    report.add_shrunk(finding(script=shrunk), is_first=True)
    report.add_failure(finding(name="b"), "test")
    report.add_shrunk(finding(script="joinServer 2", name="b"), is_first=False)
    assert outline(capsys.readouterr().out, tmp_path) == [
        "Crash in a, saved as a.txt",
        "   1  joinServer 0",
        "Crash after shrinking, saved as crash.txt",
        *shown,
        "Open this page for an explanation: crash.html",
        "Fix this one first: replay crash.txt",
        "Other failures:",
        "  b.txt: Crash",
        "  crash-2.txt (after shrinking): Crash",
    ]
    assert [*report.summary(0)] == [
        "Found failures in 2 of 4 tests.",
        f"Open this page for an explanation: {tmp_path}/crash.html",
        f"Fix this one first: replay {tmp_path}/crash.txt",
    ]


def test_failures_that_cannot_be_saved(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "file").touch()
    report = SearchReport(tmp_path / "file" / "folder", "replay")
    report.add_failure(finding(), "trivial script")
    report.add_failure(finding(name="b"), "test")
    report.add_shrunk(finding(name="b"), is_first=False)
    listed = ["Other failures:", "  b: Crash", "  b (after shrinking): Crash"]
    assert outline(capsys.readouterr().out, tmp_path) == ["Crash in a", "   1  joinServer 0", *listed]
    assert [*report.summary(0)] == ["Found failures in the trivial script."]
    assert report.save_error == f"{tmp_path}/file/folder: Not a directory"


def test_save_error_names_the_file_at_fault(tmp_path: Path) -> None:
    name = "x" * 248  # The script's name fits, but that of its log doesn't.
    report = SearchReport(tmp_path, "replay")
    report.add_failure(finding(RunResult(b"noise\n", b"", "ended", -9), name=name), "test")
    assert report.save_error == f"{tmp_path}/{name}.stdout.log: File name too long"


def test_replayed_script_is_not_saved(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    SearchReport(tmp_path, "replay").add_failure(finding(), "script")
    assert capsys.readouterr().out.startswith("Crash in a\n") and not any(tmp_path.iterdir())


def test_shrunk_script_has_its_own_page(tmp_path: Path) -> None:
    report = SearchReport(tmp_path, "replay --master 'a<b'")
    report.add_failure(finding(name="original"), "test")
    report.add_shrunk(finding(script="joinServer 1", name="original"), is_first=True)
    assert "<title>Crash in original</title>" in (tmp_path / "original.html").read_text()
    page = (tmp_path / "crash.html").read_text()
    assert "<title>Crash after shrinking</title>" in page and "original" not in page
    assert html.escape(f"replay --master 'a<b' {tmp_path}/crash.txt") in page


def replayed(script: Path, folder: Path) -> str:
    """Report a replay in which the program is killed by signal 11, and return the summary."""
    report = SearchReport(folder, "replay")
    report.add_failure(finding(KILLED._replace(status=-11, stdout=b"x:ERR_KEY\n"), name=str(script)), "script")
    return "\n".join(report.summary(0))


@pytest.mark.parametrize(("is_edited", "output"), [(False, "."), (True, "."), (False, "elsewhere")])
def test_replay_replaces_the_page_and_the_logs(tmp_path: Path, is_edited: bool, output: str) -> None:
    SearchReport(tmp_path, "replay").add_failure(finding(KILLED._replace(stderr=b"old\n")), "test")
    if is_edited:
        (tmp_path / "a.txt").write_text("joinServer 0\n")
    assert f"{tmp_path}/a.html" in replayed(tmp_path / "a.txt", tmp_path / output)
    page = (tmp_path / "a.html").read_text()
    assert "signal 11" in page and "signal 9" not in page
    assert {path.name: path.read_text() for path in tmp_path.glob("*.log")} == {"a.stdout.log": "x:ERR_KEY\n"}


@pytest.mark.parametrize("name", ["a.html", "a.stdout.log"])
def test_replay_keeps_an_edited_file(tmp_path: Path, name: str) -> None:
    SearchReport(tmp_path, "replay").add_failure(finding(), "test")
    (tmp_path / name).write_text("<h1>mine")
    assert ("a.html" in replayed(tmp_path / "a.txt", tmp_path)) == (name != "a.html")
    SearchReport(tmp_path, "replay").add_pass(tmp_path / "a.txt")
    assert (tmp_path / name).read_text() == "<h1>mine"


def test_page_says_whether_the_latest_replay_passed(tmp_path: Path) -> None:
    report = SearchReport(tmp_path, "replay")
    report.add_failure(finding(RunResult(b"x:ERR_DEP\n", b"", "ended")), "test")
    report.add_pass(tmp_path / "a.txt")
    page = (tmp_path / "a.html").read_text()
    assert page.count("Passed in the latest replay") == 2 and "violated" not in page and "x:ERR_DEP" in page
    report.add_pass(tmp_path / "a.txt")
    assert (tmp_path / "a.html").read_text() == page
    replayed(tmp_path / "a.txt", tmp_path)
    assert not {"Passed", "earlier"} & {*re.findall(r"\w+", (tmp_path / "a.html").read_text())}


@pytest.mark.parametrize(
    ("failures", "title"), [([], "The latest search found no failure"), (["b"], "Not from the latest search")]
)
def test_search_marks_the_pages_of_earlier_runs(tmp_path: Path, failures: list[str], title: str) -> None:
    for names in (["a", "b", "edited"], failures):
        report = SearchReport(tmp_path, "replay")
        for name in names:
            report.add_failure(finding(name=name), "test")
        (tmp_path / "edited.html").write_text("<h1>mine</h1>")
        report.finish_search()
    titles = [re.search("<h1>(.*)</h1>", page.read_text())[1] for page in sorted(tmp_path.glob("*.html"))]
    assert titles == [title, "Crash in b" if failures else title, "mine"]


def test_output_is_shown_if_no_answer_is_quoted() -> None:
    found = finding(RunResult(b"x:ERR_DEP\n", b"", "ended"))
    assert "Its output:" not in details(found)
    withdrawn = found.trial._replace(mark=withdraw_if_unconfirmed(found.trial.mark, "b.txt"))
    assert [*details(Finding(Kind.UNCLEAR, withdrawn))][-2:] == ["Its output:", "      x:ERR_DEP"]


def test_summary_without_failures(tmp_path: Path) -> None:
    report = SearchReport(tmp_path, "replay")
    assert [*report.summary(7)] == ["Found no violation."]
    report.runs.update({"test": 2, "random script": 1})
    assert [*report.summary(7)] == ["Found no violation in 2 tests and 1 random script (--seed 7)."]


def test_crash_after_a_wrong_output_is_mentioned() -> None:
    _, _, _, *remarks = describe(finding(KILLED._replace(stdout=b"x:ERR_DEP\n")), "")
    assert remarks == ["Also: Crash: It was killed by signal 9 (killed)."]


@pytest.mark.parametrize(
    ("run", "is_shown"),
    [
        (KILLED._replace(stderr=b"1\n2\n"), True),
        (KILLED._replace(stderr=b"1\n"), False),
        (RunResult(b"x:ERR_DEP\n", b"1\n2\n", "ended"), False),
    ],
)
def test_stderr_is_shown_if_it_may_explain_more(run: RunResult, is_shown: bool) -> None:
    assert ("End of stderr:" in details(finding(run))) == is_shown


@pytest.mark.parametrize(
    ("stdout", "ends"),
    [(b"x:ERR_KEY\ny:ERR_DEP\n", ["x:ERR_KEY", "y:ERR_DEP"]), (b"x:ERR_KEY\ny:ERR_KEY\nbye\n", ["x", "y"])],
)
def test_answers_are_shown_unless_the_format_is_wrong(stdout: bytes, ends: list[str]) -> None:
    lines = details(finding(RunResult(stdout, b"", "ended"), f"{GET}; get 5 y"))
    assert [line.split()[-1] for line in lines if " get 5 " in line] == ends
