"""Browser tests for selecting events and stepping through a run."""

import re
from pathlib import Path
from typing import Any

import pytest
from support.browser import BROWSERS
from support.pages import resize, wait_for_frame
from support.reports import current, filter_key, mark, opened, reported, table


def test_opens_on_first_err_dep(page: Any) -> None:
    assert page.locator("#details .big").inner_text() == "get password → ERR_DEP"
    assert "Client 10 wrote password = mellon in line 16" in page.locator("#details .why").inner_text()
    assert current(page) == "get 10 password"
    assert "gets ERR_DEP: it wrote password = mellon in line 16" in page.locator("#narration").inner_text()
    assert page.locator("#canvas .ring").count() == 1
    assert page.locator("#table td.about").all_inner_texts() == ["mellon"]
    comments = page.locator("#lines .comment").all_inner_texts()
    assert any("Bob, client 11, has not seen" in comment.replace("\n", " ") for comment in comments)


@pytest.mark.long
def test_panels_share_the_selection(page: Any) -> None:
    page.locator("#lines button", has_text="put 10 password swordfish").click()
    assert page.locator("#details .big").inner_text() == "put password swordfish"
    assert page.locator("#canvas .followed").count() == 1
    assert page.locator("#table td.about").all_inner_texts() == ["swordfish"]
    page.locator("#canvas .mark.learnt").first.click()
    assert current(page) == "stabilize"
    assert page.locator("#narration").inner_text() == "Server 1 receives password = swordfish from server 0."
    cells = page.locator("#table td button")
    assert cells.all_inner_texts() == ["swordfish", "swordfish"]
    cells.first.click()
    assert page.locator("#narration").inner_text() == "Server 0 stores password = swordfish."
    assert current(page) == "put 10 password swordfish"


@pytest.mark.long
def test_playback(page: Any) -> None:
    page.keyboard.press("Home")
    page.evaluate("document.activeElement.blur()")
    page.keyboard.press("Space")
    assert page.locator("#play").get_attribute("aria-label") == "pause (space)"
    page.wait_for_function("view.moment === layout.marks[2]")  # playback advances
    page.keyboard.press("Space")
    assert page.locator("#play").get_attribute("aria-label") == "play (space)"
    page.keyboard.press("Space")
    page.keyboard.press("ArrowUp")  # stepping pauses playback
    assert page.evaluate("view.timer") is None


@pytest.mark.long
def test_slider_updates_stores(small: Any) -> None:
    slide = """number => {
        slider.value = layout.marks.indexOf(number);
        slider.dispatchEvent(new Event('input'));
    }"""
    small.evaluate(slide, small.evaluate("layout.marks.at(-1)"))
    assert table(small) == [["key", "server 0", "server 1"], ["password", "mellon", "mellon"]]
    put = small.evaluate("run.events.findIndex(({kind, text}) => kind === 'executed' && text === 'password = mellon')")
    small.evaluate(slide, put)
    assert table(small)[1] == ["password", "mellon", "swordfish (older)"]
    assert small.locator("#table td.behind").all_text_contents() == ["swordfish (older)"]
    small.evaluate(slide, small.evaluate("put => layout.marks[layout.marks.indexOf(put) - 1]", put))
    assert table(small)[1] == ["password", "swordfish", "swordfish"]
    small.evaluate(slide, 0)
    assert small.locator("#table").inner_text() == "The stores are empty."


@pytest.mark.long
def test_arrow_keys(small: Any) -> None:
    mark(small, "put 10 password swordfish").click()
    seen = []
    for _ in range(4):
        small.keyboard.press("ArrowDown")
        seen.append(small.locator("#details .big").inner_text())
    assert seen == ["password = swordfish", "put password swordfish", "stabilize", "receives password = swordfish"]
    small.keyboard.press("ArrowUp")
    assert small.locator("#details .big").inner_text() == "stabilize"


@pytest.mark.long
def test_stepping_skips_hidden_events(small: Any) -> None:
    slider = small.locator("#slider")
    for keys in ([], ["shoesize"]):
        for key in keys:
            filter_key(small, key)
        slider.focus()
        small.keyboard.press("Home")
        stops = []
        for _ in range(small.evaluate("layout.marks.length") - 1):
            small.keyboard.press("ArrowRight")
            stops.append(small.evaluate("diagram.selected"))
        assert stops == small.evaluate("layout.marks.slice(1)")
        assert small.evaluate("slider.value === slider.max")
    small.click("#charts-box summary")
    small.wait_for_selector("#staleness svg")
    box = small.locator("#staleness svg").bounding_box()
    for part in range(2, 9):
        small.mouse.click(box["x"] + box["width"] * part / 10, box["y"] + box["height"] / 2)
        assert small.evaluate("layout.marks.includes(diagram.selected)")


@pytest.mark.long
def test_stores_follow_current_event(small: Any) -> None:
    """The current event is the selected one, or else the last visible one."""
    resize(small, {"width": 1400, "height": 480})
    small.keyboard.press("Escape")
    small.evaluate("diagram.scroller.scrollTop = 0")
    small.wait_for_function("view.moment === diagram.lastVisible()")
    assert small.locator("#table").inner_text() == "The stores are empty."
    assert "as of the last visible event" in small.locator("#narration").inner_text()
    small.evaluate("diagram.scroller.scrollTop = 1e6")
    small.wait_for_function("view.moment === layout.marks.at(-1)")
    assert table(small)[1] == ["password", "mellon", "mellon"]
    mark(small, "password = swordfish", "put").click()
    assert table(small)[1] == ["password", "swordfish", "—"]
    assert re.fullmatch(r"[\d.]+ m?s", small.locator("#moment").inner_text())
    small.evaluate("diagram.scroller.scrollTop = 1e6")
    wait_for_frame(small)
    assert table(small)[1] == ["password", "swordfish", "—"]
    small.keyboard.press("Escape")
    assert table(small)[1] == ["password", "mellon", "mellon"]


@pytest.mark.long
def test_empty_run(chromium: Any, tmp_path: Path) -> None:
    with opened(chromium, reported("", tmp_path)) as page:
        assert "What this shows" in page.locator("#details").inner_text()
        assert page.locator("#next-dependency").is_disabled()


@pytest.mark.long
@pytest.mark.parametrize("page", BROWSERS, indirect=True)
def test_space_plays_after_a_click(page: Any) -> None:
    for clicked in (
        "#lines :text('mellon')",
        "#slider",
        "#back",
        "#menu summary",
        "#processes label",
        "#processes input",
    ):
        page.locator(clicked).first.click()
        checked = page.locator("#menu[open] :checked").count()
        page.keyboard.press("Home")
        for label in ("❚❚", "▶"):
            page.keyboard.press("Space")
            assert page.inner_text("#play") == label, clicked
            assert page.locator("#menu[open] :checked").count() == checked
    page.focus("#menu summary")
    page.keyboard.press("Space")
    assert (page.inner_text("#play"), page.is_visible("#search")) == ("▶", False)
