"""Browser tests for the "predict first" quiz."""

import os
import re
import signal
from pathlib import Path
from typing import Any

import pytest
from support.batches import PADDING
from support.reports import make_report, opened, record, size, table

from scripts.dev.driver import ROOT, MasterProcess


@pytest.mark.long
def test_full_quiz(lesson: Path, chromium: Any) -> None:
    with opened(chromium, lesson, "?quiz", viewport=size("laptop")) as page:
        seen = page.locator("#lines .answer").all_inner_texts()
        assert seen
        assert {*seen} == {"?"}
        comments = " ".join(page.locator("#lines .comment").all_inner_texts())
        assert "Answer: …" in comments
        assert "must not return" not in comments + page.locator("#lines").inner_html()
        assert "ERR_DEP" not in " ".join(page.locator("#canvas text").all_text_contents())
        page.keyboard.press("End")
        assert page.evaluate("view.moment === run.operations[run.events[view.moment].operation].command")
        correct = 0
        questions = page.evaluate("questionsOf(run).map((number) => answerOf(run.operations[number]))")
        assert questions[:3] == ["ERR_DEP", "swordfish", "ERR_KEY"]
        for number, answer in enumerate(questions):
            assert page.locator("#details .big").inner_text().startswith("What will get ")
            wrong = number == 1
            text_shown = "ERR_KEY" if wrong else answer
            page.locator("#details .choices button", has_text=re.compile(f"^{text_shown}$")).click()
            correct += not wrong
            assert page.locator("#details .big").inner_text() == (
                f"No: it printed {answer}" if wrong else f"Correct: {answer}"
            )
            assert page.locator("#details .why p").count() >= 1
            page.keyboard.press("Enter")  # the next question, or the score
        assert page.locator("#details .big").inner_text() == f"You got {correct} of {len(questions)} correct."
        page.keyboard.press("Enter")
        assert "?" not in page.locator("#lines .answer").all_inner_texts()
        assert "Answer: …" not in page.locator("#lines .comment").all_inner_texts()
        assert page.locator("#verdict").is_visible()
        assert "?quiz" not in page.evaluate("location.href")


@pytest.mark.long
def test_failed_gets_are_skipped(tmp_path: Path, chromium: Any) -> None:
    with MasterProcess("--gossip-interval", "0", "--trace", str(tmp_path / "trace")) as master:
        master.do("joinServer 0\njoinClient 5 0\nput 5 k v")
        os.kill(master.pids()["server 0"], signal.SIGKILL)
        master.do("get 5 k")
    with opened(chromium, make_report(tmp_path, tmp_path / "trace"), "?quiz") as page:
        assert page.evaluate("run.operations.map(({name, outcome}) => [name, outcome])") == [
            ["put", "stored"],
            ["get", "unusable"],
        ]
        assert page.locator("#predict").is_disabled()
        assert page.locator("#details .big").inner_text() == "put k v"


@pytest.mark.long
def test_export_hides_answers(tmp_path: Path, chromium: Any) -> None:
    trace = record(PADDING + "joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 a\nget 5 b\n", tmp_path / "trace")
    with opened(chromium, make_report(tmp_path, trace), "?quiz") as page:
        page.locator("#details .choices button", has_text="ERR_KEY").click()
        # The server answered both gets in one batch, but the quiz has revealed only the first.
        assert page.evaluate("run.operations[2].asked[0].event < run.limit")
        drawn = page.evaluate("toSvg(diagram)")
        assert "a: ERR_KEY" in drawn and "b: ERR_KEY" not in drawn


@pytest.mark.long
def test_values_that_look_alike(tmp_path: Path, chromium: Any) -> None:
    values = ["oldest", "a b", "a   b", f"{'x' * 100}C", f"{'x' * 200}B", f"{'x' * 200}A"]
    script = "joinServer 0\njoinClient 5 0\n" + "".join(f"put 5 k {value}\n" for value in values) + "get 5 k\n" * 12
    with opened(chromium, make_report(tmp_path, record(script, tmp_path / "trace")), "?quiz") as page:
        labels = page.locator(".choices button").all_inner_texts()
        assert labels[:2] == ["a   b (line 5)", "a b (line 4)"]
        assert len({*labels}) == len(labels) == 7
        assert "1 other value is not offered." in page.inner_text("#details")
        for line in (7, *[8] * 9):
            page.click(f".choices button:has-text('(line {line})')")
            page.keyboard.press("Enter")
        assert page.inner_text("#details .big") == "You got 9 of 10 correct."
        assert "The quiz leaves out 2 other gets." in page.inner_text("#details")


@pytest.mark.long
def test_each_kind_of_answer_is_asked(tmp_path: Path, chromium: Any) -> None:
    script = "joinServer 0\njoinServer 1\njoinClient 5 0\n" + "get 5 k\n" * 12
    script += "put 5 k old\nput 5 k new\n" + "get 5 k\n" * 12
    script += "createConnection 5 1\nbreakConnection 5 0\n" + "get 5 k\n" * 2
    with opened(chromium, make_report(tmp_path, record(script, tmp_path / "trace")), "?quiz") as page:
        answers = page.evaluate("questionsOf(run).map((number) => answerOf(run.operations[number]))")
        assert answers == [*["ERR_KEY"] * 4, *["new"] * 4, *["ERR_DEP"] * 2]


@pytest.mark.long
def test_conclusion_is_hidden_until_the_last_answer(tmp_path: Path, chromium: Any) -> None:
    script = "joinServer 0\njoinClient 5 0\n# Which?\nget 5 k\n#answer: none.\n#\n# Nobody wrote.\n"
    (tmp_path / "script").write_text(script)
    report = make_report(tmp_path, record(script, tmp_path / "trace"), "--script", tmp_path / "script")
    with opened(chromium, report, "?quiz") as page:
        assert page.locator("#lines .comment").all_inner_texts() == ["Which?", "Answer: …", "…"]
        page.click("#details .choices button")
        assert page.locator("#lines .comment").all_inner_texts() == ["Which?", "answer: none.", "Nobody wrote."]


@pytest.mark.long
def test_open_question_is_not_given_away(page: Any) -> None:
    page.click("#predict")
    assert page.locator("#table .about, #canvas .followed").count() == 0
    for line in page.locator("#lines button", has_text="password").all()[:4]:
        line.click()
        page.keyboard.press("ArrowDown")
        assert page.inner_text("body").count("ERR_DEP") == 1  # the choice
    page.locator("#canvas .mark").last.hover()
    assert "get 10 password" in page.inner_text("#tip")
    assert "ERR_DEP" not in page.inner_text("#tip")
    assert "Bob" not in page.inner_text("#lines")


@pytest.mark.long
@pytest.mark.parametrize(
    "padding", [pytest.param("", id="one by one", marks=pytest.mark.search), pytest.param(PADDING, id="batch")]
)
def test_choices_do_not_depend_on_the_answer(padding: str, tmp_path: Path, chromium: Any) -> None:
    script = padding + "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 6 k old\n"
    script += "".join(f"put 5 k {number}\n" for number in range(6)) + "get 5 k\nget 6 k\n"
    with opened(chromium, make_report(tmp_path, record(script, tmp_path / "trace")), "?quiz") as page:
        for _ in range(2):
            assert page.locator(".choices button").all_inner_texts() == [*"12345", "old", "ERR_KEY", "ERR_DEP"]
            page.click(".choices button")
            page.keyboard.press("Enter")


@pytest.mark.long
def test_missed_line_is_explained_below_the_score(page: Any) -> None:
    page.click("#predict")
    while page.is_visible(".choices"):
        page.click(".choices :text('ERR_KEY')")
        reason = page.inner_text("#details .why")
        page.keyboard.press("Enter")
    score = page.inner_text("#details .big")
    page.click("#lines [aria-current]")
    assert page.locator("#details .why").all_inner_texts() == [reason]
    page.click("#score :text('line 21')")
    assert "ERR_DEP" in page.inner_text("#details .big")
    assert page.inner_text("#details").startswith(score)


@pytest.mark.long
def test_stores_in_a_batch(tmp_path: Path, chromium: Any) -> None:
    script = PADDING + "joinServer 0\njoinClient 5 0\nput 5 k red\nput 5 k green\nget 5 k\nput 5 k blue\nput 5 z 1\n"
    with opened(chromium, make_report(tmp_path, record(script, tmp_path / "trace")), "?quiz") as page:
        assert table(page)[1:] == [["k", "green"]]
        page.click(".choices button")
        assert table(page)[1:] == [["k", "green"]]
        page.locator("#lines button").last.click()
        assert table(page)[1:] == [["k", "green"]]
        assert "blue" not in page.evaluate("toSvg(diagram)")


def comments(page: Any) -> str:
    """Return the comments in the script panel, tooltips included."""
    texts = "lines => lines.flatMap(({innerText, title}) => [innerText, title])"
    return " ".join(" ".join(page.locator("#lines .line:has(.comment)").evaluate_all(texts)).split())


@pytest.mark.search
def test_comments_of_the_tour(tmp_path: Path, chromium: Any) -> None:
    tour = ROOT / "examples" / "tour.txt"
    report = make_report(tmp_path, record(tour.read_text(), tmp_path / "trace"), "--script", tour)
    with opened(chromium, report, "?quiz") as page:
        outputs = ["colour:ERR_DEP", "shape:ERR_KEY", "colour:blue"]
        for answered, _ in enumerate(outputs):
            assert [output for output in outputs if output in comments(page)] == outputs[:answered]
            assert "Client 5 moves to the other side." in comments(page)
            page.click(".choices button")
            assert [output for output in outputs if output in comments(page)] == outputs[: answered + 1]
            page.keyboard.press("Enter")


COMMENTED = """\
# HIDDEN: the last line is k:red.

# SHOWN: the introduction.
joinServer 0
joinClient 5 0
# SHOWN: this value is tired.
put 5 k (a-z\\[
put 5 k tired
# HIDDEN: we will read RED.
put 5 k red
# SHOWN: the client wrote red last. What does it read?

# SHOWN: is it red or tired?

# HIDDEN: why is it red?

# HIDDEN: the later write wins.
get 5 k
"""


@pytest.mark.long
def test_only_comments_that_tell_are_hidden(tmp_path: Path, chromium: Any) -> None:
    (tmp_path / "script").write_text(COMMENTED)
    report = make_report(tmp_path, record(COMMENTED, tmp_path / "trace"), "--script", tmp_path / "script")
    with opened(chromium, report, "?quiz") as page:
        assert "HIDDEN" not in comments(page)
        assert page.inner_text("#lines").count("SHOWN") == COMMENTED.count("SHOWN")
        page.click(".choices button")
        assert page.inner_text("#lines").count("HIDDEN") == COMMENTED.count("HIDDEN")


@pytest.mark.long
def test_leaving(page: Any) -> None:
    page.click("#predict")
    page.click(".choices :text('ERR_DEP')")
    page.click("#leave-quiz")
    assert page.inner_text("#score") == "You got 1 of 1 correct before you left the quiz."
    assert "?" not in page.locator("#lines .answer").all_inner_texts()
    assert not page.is_visible("#leave-quiz")
    page.press("#predict", "Enter")
    assert "Question 1 of" in page.inner_text("#details")
    page.keyboard.press("Escape")
    assert page.is_visible("#verdict")
    assert page.locator(".choices, #score").count() == 0
