"""Browser tests for the report's URL fragment."""

from pathlib import Path
from typing import Any

import pytest
from support.browser import BROWSERS
from support.pages import use, wait_for_frame
from support.reports import make_report, opened


@pytest.mark.long
def test_url_restores_the_view(lesson: Path, chromium: Any) -> None:
    with opened(chromium, lesson) as page:
        page.locator("#lines button", has_text="get 10 shoesize").click()
        use(page, "[data-view=bars]")
        use(page, "[data-axis=time]")
        use(page, "#in")
        page.wait_for_function("location.hash.includes('zoom')")
        link = page.evaluate("location.hash.slice(1)")
        zoom = page.evaluate("layout.zoom")
    with opened(chromium, lesson, f"#{link}") as page:
        assert page.locator("#details .big").inner_text() == "get shoesize → ERR_KEY"
        assert page.evaluate("[layout.view, layout.axis]") == ["bars", "time"]
        assert page.evaluate("layout.zoom") == pytest.approx(zoom, rel=1e-3)
        assert page.locator("[data-view=bars]").get_attribute("aria-pressed") == "true"
    for invalid in ("#at=99999", "#at=x&view=y&zoom=-1", "#%"):
        with opened(chromium, lesson, invalid) as page:
            assert page.locator("#lines li").count() > 0


@pytest.mark.long
def test_rejected_url_update(page: Any) -> None:
    """Safari and Firefox reject frequent URL changes."""
    refuse = "() => { globalThis.refused = true; throw new DOMException('too often'); }"
    page.evaluate(f"() => {{ history.replaceState = {refuse}; }}")
    page.keyboard.press("Home")
    page.wait_for_function("globalThis.refused")
    assert page.locator("#narration").inner_text() == "Line 7 starts server 0."


@pytest.mark.long
def test_link_in_an_open_report(page: Any) -> None:
    opening = page.inner_text("#details .big")
    event = page.evaluate("run.operations.find(({key}) => key === 'shoesize').event")
    page.evaluate(f"location.hash = 'at={event}&view=bars&key=shoesize'")
    page.locator("#details .big", has_text="get shoesize → ERR_KEY").wait_for()
    assert page.evaluate("[layout.view, layout.key]") == ["bars", "shoesize"]
    page.evaluate("location.hash = ''")
    page.locator("#details .big", has_text=opening).wait_for()
    assert page.evaluate("[layout.view, layout.key]") == ["diagram", ""]
    assert page.locator("[data-view=diagram]").get_attribute("aria-pressed") == "true"


@pytest.mark.long
def test_link_does_not_skip_ahead_in_the_quiz(page: Any) -> None:
    page.click("#predict")
    question, last = page.evaluate("[diagram.selected, run.operations.at(-1).event]")
    page.evaluate(f"new Promise((done) => {{ addEventListener('hashchange', done); location.hash = 'at={last}'; }})")
    assert page.evaluate("diagram.selected") == question


VISIBLE_STATE = """() => [
    document.body.innerText,
    [...document.querySelectorAll("nav input")].map(({value, checked}) => [value, checked]),
    [...document.querySelectorAll("[aria-pressed]")].map((button) => button.ariaPressed),
    [...document.querySelectorAll("details")].map(({open}) => open),
    [...document.querySelectorAll("output, #lines .current")].map(({textContent}) => textContent),
    [...document.querySelectorAll(".canvas")].map(({style}) => style.height),
]"""


def assert_reload_restores(page: Any) -> None:
    """Check that a reload changes nothing, apart from scrolling and from the menu, which it closes."""

    def state() -> Any:
        page.evaluate("document.getElementById('menu').open = false")
        wait_for_frame(page)
        page.evaluate("for (const panel of document.querySelectorAll('#lines, .scroller')) panel.scrollTop = 0")
        wait_for_frame(page)
        return page.evaluate(VISIBLE_STATE)

    page.set_viewport_size({"width": 1280, "height": 1600})  # the whole script
    before = state()
    page.reload()
    page.wait_for_function("'ready' in document.documentElement.dataset")
    assert state() == before


@pytest.mark.long
@pytest.mark.parametrize("page", BROWSERS, indirect=True)
def test_reload_restores_the_view(page: Any) -> None:
    page.locator("#lines button", has_text="put 10 password mellon").click()
    for section in ("#details .raw", "#details .all-clocks", "#charts-box", "#legend", "#menu"):
        page.press(f"{section} > summary", "Enter")
    page.fill("#search", "a&b=#ü mellon")
    page.fill("#key", "pass")
    for control in ("[data-kind=links]", "[data-kind=calls]", "[data-process='client 11']", "#fit"):
        page.click(control)
    assert_reload_restores(page)
    page.keyboard.press("Escape")
    page.reload()
    page.locator("#narration", has_text="Nothing is selected").wait_for()


@pytest.mark.long
def test_reload_restores_the_quiz(page: Any) -> None:
    page.click("#predict")
    page.press(".choices :text('ERR_DEP')", "Enter")
    assert_reload_restores(page)
    page.press("text=next question", "Enter")
    assert "Question 2 of 7 · 1 correct" in page.inner_text("#details")
    assert_reload_restores(page)
    while page.is_visible(".choices"):
        page.press(".choices :text('ERR_KEY')", "Enter")
        page.keyboard.press("Enter")
    assert "You got 2 of 7 correct." in page.inner_text("#details")
    assert_reload_restores(page)


@pytest.mark.long
def test_reload_restores_two_runs(trace: Path, tmp_path: Path, chromium: Any) -> None:
    with opened(chromium, make_report(tmp_path, trace, trace)) as page:
        page.locator("#lines button", has_text="get 10 shoesize").click()
        page.click("#back-b")
        for control in ("[data-view=bars]", "[data-axis=time]", "#in"):
            use(page, control)
        assert_reload_restores(page)


@pytest.mark.long
def test_url_follows_at_once(page: Any) -> None:
    assert "quiz=1" in page.evaluate(
        "async () => { await document.getElementById('predict').click(); return location.hash }"
    )


@pytest.mark.long
@pytest.mark.parametrize("link", ["quiz=99", "quiz=1-99", "quiz=3-0", "quiz=x&show=x&hide=x&stores=x&zoom=Infinity"])
def test_impossible_quiz_starts_afresh(link: str, lesson: Path, chromium: Any) -> None:
    with opened(chromium, lesson, f"#{link}") as page:
        assert "Question 1 of 7 · 0 correct" in page.inner_text("#details")


@pytest.mark.long
def test_typed_text_is_kept(page: Any) -> None:
    page.keyboard.press("/")
    page.fill("#key", "pass")
    page.fill("#search", "mel")
    page.keyboard.press("Escape")
    page.evaluate("new Promise((done) => { addEventListener('hashchange', done); location.hash = 'at=5'; })")
    assert page.evaluate("diagram.selected") == 5
    assert [page.input_value("#search"), page.input_value("#key")] == ["mel", "pass"]
