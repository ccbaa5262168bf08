"""Lessons that a teacher writes, and what the page says about errors and solutions."""

from pathlib import Path
from typing import Any

import pytest
from support.pages import resize
from support.play_page import IS_IN_VIEW, PHONE, edit, enter, expect, open_path, run_step, shown, texts
from support.playing import PlayProcess

FIRST = """\
# My lesson
# An introduction.
#
# What does `put` print?
joinServer 0
joinClient 5 0
put 5 k v
# Answer: nothing.
"""
SECOND = """
# And get?
get 5 k

printStore 0
#answer: v.

# Summary: that is all.
"""


def open_file(page: Any, play: PlayProcess, path: Path, data: bytes) -> None:
    path.write_bytes(data)
    open_path(page, path)
    shown(page, len(play.until_done()))


def move(page: Any, play: PlayProcess, control: str) -> list[str]:
    """Press Back or the main button, and return the page that follows."""
    before = texts(page, "#narration, #go-on")
    page.click(control)
    page.wait_for_function(
        "([text, label]) => narration.textContent !== text || document.getElementById('go-on').textContent !== label",
        arg=before,
    )
    shown(page, len(play.until_done()))
    return texts(page, "#topic, #sentence, #go-on")


def test_lesson_grows_in_the_editor(page: Any, play: PlayProcess) -> None:
    edit(page, "\n".join(play.lines()), FIRST.rstrip())
    shown(page, 6)
    assert texts(page, "#topic, #sentence") == ["My lesson · step 1 of 1", "An introduction."]
    run_step(page)
    assert texts(page, "#context code") == ["put"]
    edit(page, FIRST, f"{FIRST}stabilize\n{SECOND}")
    expect(page, "#topic", "step 1 of 2")
    assert move(page, play, "#go-on") == ["My lesson · step 2 of 2", "And get?", "Run"]
    assert texts(page, "#facts code") == ["stabilize", "get 5 k", "printStore 0"]
    assert move(page, play, "#go-on")[1:] == ["answer: v.", "Next"]
    assert page.is_hidden("#deviation") and page.is_hidden("#result")
    last = move(page, play, "#go-on")
    assert last[1:] == ["Summary: that is all.", "More"]
    play.do("put 5 k mine")
    shown(page, len(play.lines()))
    assert texts(page, "#topic, #sentence, #go-on") == last
    earlier = [move(page, play, "#go-back")[1] for _ in range(5)]
    assert earlier == ["answer: v.", "And get?", "Answer: nothing.", "What does put print?", "An introduction."]
    assert page.is_disabled("#go-back")


def test_slip_and_typo_stay_in_view_but_an_error_stays_with_its_step(page: Any, play: PlayProcess) -> None:
    text = FIRST.replace("put 5 k v", "stabilise\nkillServer 7") + "# Play: show clock\n" + SECOND
    play.post("write", text=text, place=0)
    resize(page, PHONE)
    expect(page, "#result", "Line 10: # Play: show clock → unknown direction")
    assert page.locator("#result .error").evaluate(IS_IN_VIEW)
    run_step(page)
    expect(page, "#result", "not running")
    move(page, play, "#go-on")
    assert [text.partition(" →")[0] for text in texts(page, "#result p")] == [
        "Line 7: stabilise",
        "Line 10: # Play: show clock",
    ]


def test_sample_solution_is_never_called_unsolved_nor_the_users_own(page: Any, play: PlayProcess) -> None:
    resize(page, PHONE)
    play.post("exercise", name="4-revival", number=0)
    expect(page, "#verdict", "Not solved yet")
    page.evaluate("""new MutationObserver(() => {
        const isShown = document.getElementById("go-on").textContent === "More";
        window.wasUnsolved ||= isShown && document.body.textContent.includes("Not solved");
    }).observe(document.body, {childList: true, subtree: true})""")
    page.click("#go-on:text('Solution')")
    expect(page, "#verdict", "Solved by the sample solution")
    assert not page.evaluate("wasUnsolved")
    page.click("#lines button:has-text('joinClient')")
    assert page.locator("#stage").bounding_box()["y"] > -1, "the tap must bring the diagram into view"
    enter(page, "put 10 pet cat")
    expect(page, "#go-on", "Solution")
    enter(page, "killServer 0", "joinServer 0", "get 10 pet")
    expect(page, "#verdict", "✓ Solved")
    assert page.inner_text("#verdict") == "✓ Solved"
    page.click("#save")
    expect(page, "#notice", "Saved")
    assert texts(page, "#result .solved") == ["✓ Solved"]
    controls = page.locator(":is(header, #moves, #playback, #changes) :is(button, a, select):visible")
    assert min(control.bounding_box()["height"] for control in controls.all()) >= 44


def test_page_can_be_drawn_before_it_has_a_script(page: Any) -> None:
    page.add_init_script("window.fetch = () => new Promise(() => {})")
    page.reload()
    resize(page, PHONE)
    page.locator("html[data-shown]").wait_for(state="attached")


@pytest.mark.parametrize("page", [pytest.param("chromium", marks=pytest.mark.search), "firefox"], indirect=True)
def test_long_texts_are_not_covered(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    words = "many words " * 73
    text = FIRST.replace("What does", words).replace("nothing", words)
    open_file(page, play, tmp_path / "mine.txt", text.encode())
    run_step(page)
    for size in ({"width": 1024, "height": 768}, {"width": 1024, "height": 620}, PHONE):
        resize(page, size)
        narration, diagram = (page.locator(part).bounding_box() for part in ("#narration", "main"))
        assert narration["y"] + narration["height"] <= diagram["y"]
        page.locator("#command").scroll_into_view_if_needed()
        assert page.locator("#command").evaluate(IS_IN_VIEW)


def test_why_in_the_middle_of_a_get(page: Any, tmp_path: Path) -> None:
    page.evaluate("""new MutationObserver((_, observer) => {
        if (!playing.textContent.includes("get 5 j") || !stage.querySelector(".message")) return;
        observer.disconnect();
        command.value = "why";
        command.oninput();
    }).observe(document.body, {childList: true, subtree: true})""")
    (tmp_path / "gets.txt").write_text("joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\nget 5 j\nstabilize")
    open_path(page, tmp_path / "gets.txt")
    expect(page, "#notice", "Paused at line 5")
    page.press("#command", "Enter")
    expect(page, "#query", "Line 4: get 5 k returned v.")
    enter(page, "why 5")
    expect(page, "#query", "Line 5: get 5 j has not finished.")
    enter(page, "why")
    page.click("#pause:text('Play')")
    expect(page, "#query", "Line 5: get 5 j returned ERR_KEY.")
