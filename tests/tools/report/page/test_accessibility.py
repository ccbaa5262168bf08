"""Browser tests for the report's accessibility."""

from pathlib import Path
from typing import Any

import pytest
from support.pages import axe
from support.reports import current, make_report, opened, size


@pytest.mark.long
@pytest.mark.parametrize("scheme", ["light", pytest.param("dark", marks=pytest.mark.search)])
def test_axe_finds_nothing(scheme: str, lesson: Path, trace: Path, tmp_path: Path, chromium: Any) -> None:
    """test_siblings.py checks a dark page on a phone."""
    pytest.importorskip("axe_playwright_python")
    with opened(chromium, lesson, viewport=size("laptop"), color_scheme=scheme) as page:
        page.click("#details .raw summary")
        page.click("#details .all-clocks summary")
        page.click("#legend summary")
        page.click("#charts-box summary")
        page.click("#menu summary")
        assert axe(page) == []
        page.click("[data-view=bars]")
        page.click("#predict")
        assert axe(page) == []
    with opened(chromium, make_report(tmp_path, trace, trace), viewport=size("laptop"), color_scheme=scheme) as page:
        assert axe(page) == []


@pytest.mark.long
def test_shortcuts_work_with_any_focus(page: Any) -> None:
    text_shown = page.locator("#narration")
    page.keyboard.press("Home")
    assert text_shown.inner_text() == "Line 7 starts server 0."
    for focus in ("#predict", "#lines", "#diagram", "#table", "#slider", "#details"):
        page.focus(focus)
        page.keyboard.press("ArrowDown")
    page.keyboard.press("k")
    sentences = page.evaluate("layout.marks.map((number) => run.events[number].narration)")
    assert text_shown.inner_text() == sentences[5]
    page.keyboard.press("End")
    assert text_shown.inner_text() == sentences[-1]
    page.keyboard.press("/")  # goes to the search
    page.keyboard.type("k")
    assert text_shown.inner_text() == sentences[-1]  # shortcuts are off in a text field


@pytest.mark.long
def test_keyboard_reaches_everything(page: Any) -> None:
    """Tab reaches each part; Enter presses what has the focus."""
    reached = set()
    page.focus("#menu summary")
    page.keyboard.press("Enter")
    for _ in range(90):
        page.keyboard.press("Tab")
        reached.add(page.evaluate("document.activeElement.id || document.activeElement.className"))
    wanted = {"search", "fit", "next-dependency", "predict", "save", "lines", "line", "back", "play", "slider"}
    assert wanted | {"diagram", "table", "cell", "details", "link"} <= reached
    page.locator("#lines .current button").focus()
    for line in ("get 11 password", "get 10 shoesize"):
        page.keyboard.press("n")
        assert current(page) == line
        assert page.evaluate("document.activeElement.closest('li')?.className") == "current"  # the focus follows
    assert page.locator("#details .big").inner_text() == "get shoesize → ERR_KEY"
    page.keyboard.press("p")
    assert current(page) == "get 11 password"


@pytest.mark.long
@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_unselected_labels_stay_readable(scheme: str, lesson: Path, chromium: Any) -> None:
    """axe does not measure the contrast of text in SVG."""
    with opened(chromium, lesson, color_scheme=scheme) as page:
        contrasts = page.evaluate("""() => {
            const linear = (c) => (c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4);
            const luminance = ({r, g, b}) =>
                0.2126 * linear(r / 255) + 0.7152 * linear(g / 255) + 0.0722 * linear(b / 255) + 0.05;
            const paper = d3.rgb(getComputedStyle(document.body).backgroundColor);
            return [...document.querySelectorAll("svg.following .label:not(.on)")].map((label) => {
                const {fill, opacity} = getComputedStyle(label);
                const ratio = luminance(d3.rgb(d3.interpolateRgb(paper, fill)(opacity))) / luminance(paper);
                return Math.max(ratio, 1 / ratio);
            });
        }""")
        assert min(contrasts) >= 4.5  # WCAG AA


@pytest.mark.long
def test_reduced_motion_is_respected(lesson: Path, chromium: Any) -> None:
    for motion, moves in (("no-preference", True), ("reduce", False)):
        with opened(chromium, lesson, reduced_motion=motion) as page:
            ring = "getComputedStyle(document.querySelector('#canvas .ring')).animationName"
            assert (page.evaluate(ring) != "none") == moves


@pytest.mark.long
def test_script_keeps_focus_while_scrolling(large, chromium):
    """Replacing a button would lose its focus and any click in progress."""
    with opened(chromium, large) as page:
        buttons = page.locator("#lines button")
        held = buttons.nth(buttons.count() // 2).element_handle()
        held.focus()
        for pixels in (100, -100):
            before = page.text_content("#lines")
            page.eval_on_selector("#lines", "(lines, pixels) => lines.scrollBy(0, pixels)", pixels)
            page.wait_for_function("before => document.querySelector('#lines').textContent !== before", arg=before)
            assert held.evaluate("button => button === document.activeElement")
            numbers = [int(text) for text in page.locator("#lines .number").all_text_contents()]
            assert numbers == sorted(set(numbers))
