"""Browser tests for the report's layout, checked by geometry: nothing may overlap or be cut off."""

from pathlib import Path
from typing import Any

import pytest
from support.pages import resize
from support.reports import SIZES, assert_no_overlap, boxes, make_report, opened, record, size

PANELS = "header, nav, #script, .player, .viewport, .stores, aside, footer"


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "scheme"),
    [("laptop", "light"), pytest.param("monitor", "dark", marks=pytest.mark.search), ("phone", "dark")],
)
def test_panels_fit_without_overlap(name: str, scheme: str, lesson: Path, large: Path, chromium: Any) -> None:
    for path in (lesson, large):
        with opened(chromium, path, viewport=size(name), color_scheme=scheme) as page:
            parts = boxes(page, PANELS)
            assert len(parts) == 8
            assert_no_overlap(parts)
            controls = boxes(page, "nav button, nav input, nav summary, .controls > *")
            assert_no_overlap(controls)
            width, height = SIZES[name]
            assert all(one["left"] >= 0 and one["right"] <= width for one in parts + controls)
            assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
            if name != "phone":
                assert all(one["top"] >= 0 and one["bottom"] <= height for one in parts)
                assert page.evaluate("document.documentElement.scrollHeight <= innerHeight")
                # The explanation has the whole height of its side; the diagram has most of the middle.
                assert page.evaluate("details.parentElement.clientHeight / main.clientHeight > 0.98")
                assert page.evaluate("diagram.scroller.clientHeight / main.clientHeight > 0.35")
            if path == lesson:
                assert page.evaluate("table.scrollWidth <= table.clientWidth")
                assert page.evaluate(
                    "[...table.querySelectorAll('td, th')].every((c) => c.scrollWidth <= c.clientWidth)"
                )
                assert page.evaluate("table.scrollHeight <= table.clientHeight")
            paper = page.evaluate("getComputedStyle(document.body).backgroundColor")
            assert paper == ("rgb(255, 255, 255)" if scheme == "light" else "rgb(20, 24, 31)")


@pytest.mark.long
def test_panel_order_on_a_phone(lesson: Path, chromium: Any) -> None:
    with opened(chromium, lesson, viewport=size("phone")) as page:
        text_shown, why, viewport, script = (
            boxes(page, "#narration") + boxes(page, "#details .why") + boxes(page, ".viewport") + boxes(page, "#script")
        )
        assert text_shown["top"] < 200
        assert text_shown["bottom"] < why["top"] < why["bottom"] < 700
        assert why["bottom"] < viewport["top"] < script["top"]
        assert page.evaluate("[scrollX, scrollY, diagram.scroller.scrollLeft]") == [0, 0, 0]
        lanes = page.evaluate("[...layout.x.values()].every((x) => x < diagram.scroller.clientWidth)")
        assert lanes, "the servers' lanes are visible too"


@pytest.mark.long
def test_selection_visible_with_many_keys(tmp_path: Path, chromium: Any) -> None:
    keys = "".join(f"put 5 key{number} v\n" for number in range(6))
    script = f"joinServer 0\njoinServer 1\njoinClient 5 0\n{keys}joinClient 5 1\nbreakConnection 5 0\nget 5 key3\n"
    with opened(chromium, make_report(tmp_path, record(script, tmp_path / "trace")), viewport=size("laptop")) as page:
        assert page.locator("#table tbody th").all_inner_texts() == ["key3"]
        (viewport,) = boxes(page, "#diagram")
        (ring,) = boxes(page, "#canvas .ring")
        assert viewport["top"] + 46 < ring["top"] < ring["bottom"] < viewport["bottom"]
        command = page.evaluate("layout.y[run.operations.at(-1).command] - diagram.scroller.scrollTop")
        assert command > 0, "the start of the operation is visible"
        assert page.locator("#canvas text.why").text_content() == "v: not sent yet"
        page.click("#table .fold")
        assert page.locator("#table tbody th").all_inner_texts() == ["key3", "key0", "key1", "key2", "key4", "key5"]
        page.keyboard.press("Enter")  # the button has kept the focus
        assert page.locator("#table tbody th").count() == 1


@pytest.mark.long
def test_expanded_sections_fit(page: Any) -> None:
    assert not page.locator("#charts svg").count()
    page.click("#charts-box summary")
    page.wait_for_selector("#staleness svg")
    assert_no_overlap(boxes(page, PANELS))
    page.click("#charts-box summary")
    page.click("#legend summary")
    assert_no_overlap(boxes(page, PANELS))
    legend = page.locator("#legend").inner_text()
    assert {"ERR_KEY: no value", "a server is dead", "the selected event"} <= {*legend.splitlines()}
    page.click("#menu summary")
    (menu,) = boxes(page, "#menu > div")
    assert menu["left"] >= 0 and menu["right"] <= 1280


@pytest.mark.long
def test_wide_table_scrolls(busy: Any) -> None:
    width = "[table.scrollWidth, table.clientWidth]"
    busy.click("#next-dependency")
    resize(busy, {"width": 1000, "height": 1000})
    wide, seen = busy.evaluate(width)
    assert wide > seen
    resize(busy, {"width": 2000, "height": 1000})
    wide, seen = busy.evaluate(width)
    assert wide == seen


@pytest.mark.long
def test_narrow_window(busy: Any) -> None:
    resize(busy, {"width": 600, "height": 900})
    height, seen = busy.evaluate(
        "['scrollHeight', 'clientHeight'].map((size) => document.getElementById('details')[size])"
    )
    assert height == seen  # the panel does not scroll
    busy.click("#next-dependency")
    busy.evaluate("document.getElementById('details').scrollTop = 1e6")
    busy.click("#details .raw summary")
    clock = busy.locator("#details .tracing")
    entries = clock.inner_text().split(", ")
    assert len(entries) > 5
    lines = busy.evaluate(
        """(clock) => {
            const [text, range] = [clock.firstChild, document.createRange()];
            let at = 0;
            return text.data.split(", ").map((entry) => {
                range.setStart(text, at);
                range.setEnd(text, at + entry.length);
                at += entry.length + 2;
                return range.getClientRects().length;
            });
        }""",
        clock.element_handle(),
    )
    assert lines == [1] * len(entries)  # each in one line
    assert busy.evaluate("document.documentElement.scrollWidth <= innerWidth")


@pytest.mark.long
@pytest.mark.parametrize("runs", [1, 2])
def test_legend_takes_nothing_from_the_diagram(runs: int, trace: Path, tmp_path: Path, chromium: Any) -> None:
    with opened(chromium, make_report(tmp_path, *[trace] * runs), viewport={"width": 1366, "height": 650}) as page:
        before = boxes(page, ".scroller")
        page.click("#legend summary")
        assert boxes(page, ".scroller") == before
        assert_no_overlap(boxes(page, ".scroller, #legend, #details, #lines"))


@pytest.mark.long
def test_heading_of_a_dead_server_is_whole(tmp_path: Path, chromium: Any) -> None:
    joins = "".join(f"joinServer {server}\n" for server in (0, 1, 2, 3, 4, 5, 10**17))
    script = f"{joins}joinClient 9 0\nput 9 k v\nkillServer 2\n"
    with opened(chromium, make_report(tmp_path, record(script, tmp_path / "trace")), viewport=size("laptop")) as page:
        page.evaluate("view.select(layout.marks.at(-1))")
        assert "server 2 (down)" in page.locator("#table th").all_inner_texts()
        assert page.evaluate("[...table.querySelectorAll('th')].every((c) => c.scrollWidth <= c.clientWidth)")
