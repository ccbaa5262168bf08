"""The page does what was typed, pasted or chosen."""

from typing import Any

import pytest
from support.browser import BROWSERS
from support.play_page import centre, drag, enter, expect, paste, press, shown, starting_with, texts
from support.playing import INITIAL_LINES, PlayProcess


def check_pasted_commands(page: Any, play: PlayProcess) -> None:
    paste(page, "#command", "put 10 tea black\nputt 10 tea\n")
    expect(page, "#refusal", "line 2 of 2 (putt 10 tea)")
    page.keyboard.type("put 10 ")
    paste(page, "#command", "tea green\r\n# copy it\r\nstabilize\r\n")
    paste(page, "#command", "get 11 te\n")
    page.keyboard.type("a\n")
    expect(page, "#lines .answer", "tea:green")
    assert play.lines()[INITIAL_LINES:] == ["put 10 tea green", "# copy it", "stabilize", "get 11 tea"]


def check_key_and_value_are_one_line(page: Any, play: PlayProcess) -> None:
    count = len(play.until_done())
    page.mouse.click(*centre(page, 10))
    for name in ("key", "value"):
        page.locator(f"[name={name}]").select_text()
        paste(page, f"[name={name}]", "milk\neggs")
        expect(page, "#refusal", f"a {name} must be one line")
        page.keyboard.press("Enter")
        paste(page, f"[name={name}]", f"{name}\n")
        page.keyboard.press("Enter")
    shown(page, count + 2)
    assert play.lines()[count:] == ["get 10 key", "put 10 key value"]


@pytest.mark.parametrize("page", BROWSERS, indirect=True)
def test_pasting(page: Any, play: PlayProcess) -> None:
    check_pasted_commands(page, play)
    check_key_and_value_are_one_line(page, play)


def test_typed_text_stays_until_it_is_used(page: Any, play: PlayProcess) -> None:
    def select(node: int) -> list[str]:
        page.mouse.click(*centre(page, node))
        expect(page, "#inspector h2", f" {node}")
        return [page.input_value(f"[name={name}]") for name in ("key", "value")]

    shown(page, len(play.do("breakConnection 10 0")))
    select(10)
    page.fill("[name=key]", "word")
    page.fill("[name=value]", "hel")
    assert select(10) == select(1) == select(11) == select(10) == ["word", "hel"]
    page.keyboard.type("lo\n")
    expect(page, "#lines li:has(.error)", "put 10 word hello")
    shown(page, INITIAL_LINES + 2)
    assert select(11) == ["word", "hello"]
    page.keyboard.type("\nagain\n")
    shown(page, INITIAL_LINES + 4)
    assert play.lines()[-2:] == ["put 11 word hello", "put 11 word again"]
    shown(page, len(play.do("put 11 other x")))
    assert select(10) == ["other", "gold"]


def test_why_is_answered_outside_the_script(page: Any, play: PlayProcess) -> None:
    enter(page, "why")
    expect(page, "#query", "There is no get to explain yet.")
    play.do("put 10 k a", "get 11 k", "joinClient 11 0", "breakConnection 11 3", "get 11 k", "joinClient 11 3")
    entries = play.do("breakConnection 11 0", "get 11 k", "joinClient 11 0", "get 11 k", "get 99 k")
    shown(page, len(entries))
    for typed, answer in (
        ("why 10", "returned ERR_KEY." + "".join(entries[9]["changes"][0]["why"])),
        ("WHY 13", "returned a." + "".join(entries[12]["changes"][0]["why"])),
        ("why 16", "".join(entries[15]["why"])),
        ("why 9", "There is no get to explain in line 9."),
        ("why", f"Line 19: get 99 k failed.The error was: {entries[-1]['error']}."),
    ):
        enter(page, typed)
        expect(page, "#query", answer)
    enter(page, "why not")
    expect(page, "#refusal", "usage: why [line]")
    enter(page, "help why")
    assert texts(page, "dialog dt") == ["why [line]"]
    assert play.until_done() == entries
    page.keyboard.press("Escape")

    # A pasted `why` waits for the get before it, and follows Undo.
    shown(page, len(play.do("shapeConnection 10 0 60s")))
    paste(page, "#command", "get 10 j\r\n WHY\r\n")
    expect(page, "#query", "Line 21: get 10 j has not finished.")
    assert play.lines()[-1] == "get 10 j"
    page.click("#undo")
    expect(page, "#query", "Line 19: get 99 k failed.")


def check_clicks_leave_the_keys_to_the_lesson(page: Any, play: PlayProcess) -> None:
    lines = play.lines()
    for clicked in (
        '[data-id="1"]',
        "#inspector [aria-label=Close]",
        '[data-id="10"]',
        "#lines [aria-current]",
        "#edit",
    ):
        page.click(clicked)
        if page.is_visible("dialog"):
            page.keyboard.press("Escape")
        for key, label in (("Space", "Run"), ("ArrowLeft", "Next")):
            press(page, key, label)
    assert play.lines() == lines


def check_diagram_takes_the_keys_from_a_field(page: Any) -> None:
    page.mouse.click(*centre(page, 10))
    stage = page.locator("#stage").bounding_box()
    corner = stage["x"] + 5, stage["y"] + 5
    for field, end, key, label in (
        ("[name=key]", (corner[0] + 20, corner[1]), "PageDown", "Run"),
        ("#command", corner, "PageUp", "Next"),
    ):
        page.click(field)
        drag(page, corner, end)
        press(page, key, label)


def check_keys_after_a_click_on_a_client_in_a_lesson(page: Any) -> None:
    page.mouse.click(*centre(page, 10))
    for shortcut, key, label in (("Control+0", "PageDown", "Run"), ("Alt+9", "PageUp", "Next")):
        page.keyboard.press(shortcut)
        press(page, key, label)
    page.keyboard.press("Enter")
    expect(page, "#lines", " gold")
    paste(page, "#inspector", "iced tea")
    page.keyboard.press("Enter")
    expect(page, "#lines", " iced tea")
    page.mouse.click(*centre(page, 10))
    page.keyboard.type("hot milk\n")
    expect(page, "#lines", " hot milk")


def check_pasted_comment_leaves_the_question_with_its_commands(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.until_done()))
    page.click("#sentence")
    press(page, "PageDown", "Run")
    topic, question = texts(page, "#topic, #sentence")
    paste(page, "#command", "put 10 tea green\n# copy it\nstabilize\n")
    expect(page, "#lines", "put 10 tea green")
    shown(page, len(play.until_done()))
    assert page.inner_text("#topic").startswith(topic)
    assert texts(page, "#sentence, #go-on") == [question, "Run"]


@starting_with("1-partition")
@pytest.mark.parametrize("page", BROWSERS, indirect=True)
def test_input_in_a_lesson(page: Any, play: PlayProcess) -> None:
    check_clicks_leave_the_keys_to_the_lesson(page, play)
    check_diagram_takes_the_keys_from_a_field(page)
    check_keys_after_a_click_on_a_client_in_a_lesson(page)
    check_pasted_comment_leaves_the_question_with_its_commands(page, play)


@starting_with("1-partition")
@pytest.mark.parametrize("page", ["firefox"], indirect=True)
def test_returning_from_another_tab_chooses_no_control(page: Any) -> None:
    """The browser focuses the control again. In Chromium, Playwright never lets a tab lose the focus."""
    page.click("#clocks")
    page.click(".picture", position={"x": 5, "y": 5})  # this leaves the focus on the switch
    page.context.new_page().bring_to_front()
    page.wait_for_function("!document.hasFocus()", polling=20)
    page.bring_to_front()
    page.wait_for_function("document.hasFocus()")
    page.keyboard.press("Space")
    shown(page)
    assert (page.inner_text("#go-on"), page.is_checked("#clocks")) == ("Run", True)
