"""Browser tests for printing the report and saving its diagram."""

import re
import xml.etree.ElementTree as ElementTree
from pathlib import Path
from typing import Any

import pytest
from support.pages import use
from support.reports import boxes, filter_key, make_report, opened, record, toggle

SVG = "{http://www.w3.org/2000/svg}"

PRINT = "dispatchEvent(new Event('beforeprint'))"


@pytest.mark.long
def test_printing(lesson: Path, chromium: Any) -> None:
    with opened(chromium, lesson, viewport={"width": 702, "height": 1030}) as page:
        printed = page.pdf(prefer_css_page_size=True)
        assert 2 <= len(re.findall(rb"/Type\s*/Page\b", printed)) <= 4
        page.emulate_media(media="print")
        page.wait_for_selector(".sheet")
        for gone in ("nav", ".controls", ".viewport", "#charts-box", "#tip"):
            assert not page.locator(gone).is_visible()
        for there in ("h1", "#verdict", "#lines", "#table", "#details .why", "#legend ul", ".sheet"):
            assert page.locator(there).is_visible()
        assert page.locator("#lines li").count() == page.evaluate("run.lines.length")  # all of them
        labels = boxes(page, ".sheet text")
        assert len(labels) > 60
        assert all(one["left"] >= 0 and one["right"] <= 702 for one in labels)
        whole = page.evaluate(
            """[...document.querySelectorAll('.sheet svg')].flatMap((svg) => {
                const own = svg.getBoundingClientRect();
                const texts = [...svg.querySelectorAll('text')].map((text) => text.getBoundingClientRect());
                return texts.filter(({bottom}) => bottom > own.top)
                    .map(({top, bottom}) => top >= own.top - 4 && bottom <= own.bottom + 4);
            })"""
        )
        assert all(whole)  # pages break between labels
        heads = page.locator(".sheet thead").evaluate("(head) => getComputedStyle(head).display")
        assert heads == "table-header-group"  # repeated on each page
        page.emulate_media(media="print", color_scheme="dark")  # printing ignores dark mode
        assert page.evaluate("getComputedStyle(document.body).backgroundColor") == "rgb(255, 255, 255)"
        page.emulate_media(media="screen")
        page.wait_for_selector(".sheet", state="detached")
        assert page.is_hidden("#legend ul")


@pytest.mark.long
def test_comments_are_wrapped_for_the_paper(lesson: Path, chromium: Any) -> None:
    """A browser lays out the paper without running the page's resize handlers, so this test measures a copy."""
    with opened(chromium, lesson, viewport={"width": 2560, "height": 1000}) as page:
        page.evaluate(PRINT)
        page.locator("#lines ol").evaluate("(list) => list.replaceWith(list.cloneNode(true))")
        page.set_viewport_size({"width": 702, "height": 1030})
        page.emulate_media(media="print")
        fits = "(all) => all.map((one) => one.scrollWidth <= one.clientWidth && one.scrollHeight <= one.clientHeight)"
        assert set(page.locator("#lines .comment").evaluate_all(fits)) == {True}


@pytest.mark.long
def test_printed_diagrams_name_their_runs(trace: Path, tmp_path: Path, chromium: Any) -> None:
    with opened(chromium, make_report(tmp_path, trace, trace)) as page:
        page.evaluate(PRINT)
        names = page.locator(".sheet thead h2").all_text_contents()
        assert names == [f"{side}: {page.evaluate('runs[0].name')}" for side in "AB"]


@pytest.mark.long
def test_saved_bars_are_whole(small: Any) -> None:
    use(small, "[data-view=bars]")
    svg = ElementTree.fromstring(small.evaluate("toSvg(diagram)"))
    bars = [one.attrib for one in svg.iter(f"{SVG}rect") if one.get("class", "").startswith("bar ")]
    assert max(float(bar["x"]) + float(bar["width"]) for bar in bars) <= float(svg.attrib["width"])
    assert "put password swordfish" in saved(small, "label")


@pytest.mark.long
def test_save_svg(small: Any, tmp_path: Path, chromium: Any) -> None:
    with small.expect_download() as download:
        use(small, "#save")
    download.value.save_as(tmp_path / "diagram.svg")
    svg = ElementTree.parse(tmp_path / "diagram.svg")
    texts = [text.text for text in svg.iter(f"{SVG}text")]
    assert {"server 0", "put 10 password swordfish", "get password → ERR_DEP"} <= {*texts}
    with opened(chromium, tmp_path / "diagram.svg") as shown:
        assert shown.locator(".mark").count() == small.evaluate("layout.marks.length")
        ends = "[...document.querySelectorAll('text')].map((text) => text.getBBox()).map(({x, width}) => x + width)"
        assert max(shown.evaluate(ends)) <= shown.evaluate("document.documentElement.viewBox.baseVal.width")


def saved(page: Any, style: str) -> list[str]:
    """Return the text of each element of the saved diagram whose class starts with *style*."""
    elements = ElementTree.fromstring(page.evaluate("toSvg(diagram)")).iter()
    return [one.text or "" for one in elements if one.get("class", "").split()[:1] == [style]]


def puts(count: int, folder: Path, *options: str) -> Path:
    script = "joinServer 0\njoinClient 5 0\n" + "".join(f"put 5 k{number} v\n" for number in range(count))
    return make_report(folder, record(script, folder / "trace", *options))


@pytest.mark.long
def test_whole_run_is_exported(tmp_path: Path, chromium: Any) -> None:
    """The run has more lines and pixels than the part that is exported of a longer one, and dense arrows."""
    with opened(chromium, puts(500, tmp_path, "--no-pipeline")) as page:
        use(page, "#fit")
        assert len(saved(page, "label")) == page.evaluate("layout.marks.length") > 1500
        assert len(saved(page, "tip")) == 2000
        page.evaluate(PRINT)
        assert page.locator("#lines li").count() == 502
        drawn = "selector => new Set(d3.selectAll(`.sheet ${selector}`).data().map(({number}) => number)).size"
        assert page.evaluate(drawn, ".label") == page.evaluate("layout.marks.length")
        assert page.evaluate(drawn, ".tip") == 2000
        assert page.locator(".sheet p, #lines p").count() == 0


@pytest.mark.long
def test_part_of_a_longer_run_says_so(tmp_path: Path, chromium: Any) -> None:
    with opened(chromium, puts(14_000, tmp_path)) as page:
        page.keyboard.press("End")
        marks = page.evaluate("layout.marks.length")
        (note,) = saved(page, "note")
        assert f"has {len(saved(page, 'label'))} of its {marks:,} marks, from line " in note
        assert note.endswith(" to line 14002.")
        page.evaluate(PRINT)
        assert page.text_content(".sheet thead p") == note
        assert page.locator("#lines li").count() == 400
        assert "13,602 lines before this part and 0 after it are left out" in page.inner_text("#lines p")
        page.evaluate("dispatchEvent(new Event('afterprint'))")
        assert page.locator("#lines p").count() == 0


@pytest.mark.long
def test_filters_and_missing_labels_are_noted(small: Any) -> None:
    assert saved(small, "note") == []
    filter_key(small, "password")
    toggle(small, "links")
    small.uncheck("[data-process='client 11']")
    assert saved(small, "note") == ["Filtered: only the key password; without 1 of 5 processes; without links."]
    use(small, "[data-axis=time]")
    use(small, "#fit")
    missing = small.evaluate("layout.marks.length") - len(saved(small, "label"))
    assert saved(small, "note")[1:] == [f"{missing} labels are left out for lack of space."]


@pytest.mark.long
def test_partition_is_named_once_on_paper(page: Any) -> None:
    """A name at the top of every strip would cover marks and arrows."""
    page.evaluate(PRINT)
    assert page.locator(".sheet .name").count() > 0
    assert page.locator(".sheet .shelf").count() == 0


@pytest.mark.long
@pytest.mark.parametrize("view", ["diagram", "bars"])
def test_saved_diagram_has_plain_colours(view: str, small: Any, chromium: Any, tmp_path: Path) -> None:
    """Programs other than browsers, such as librsvg, know neither variables nor color-mix."""
    use(small, f"[data-view={view}]")
    (tmp_path / "diagram.svg").write_text(text := small.evaluate("toSvg(diagram)"), "utf-8")
    assert not re.search(r"var\(|color-mix|undefined", text)
    colours = """selector => [...document.querySelectorAll(selector)].map((one) => {
        const context = new OffscreenCanvas(1, 1).getContext("2d");
        context.fillStyle = getComputedStyle(one).fill;
        context.fillRect(0, 0, 1, 1);
        return [one.getAttribute("class").replace(" on", ""), [...context.getImageData(0, 0, 1, 1).data]];
    })"""
    with opened(chromium, tmp_path / "diagram.svg") as shown:
        in_file = dict(shown.evaluate(colours, ".mark, rect.bar"))
    on_screen = dict(small.evaluate(colours, "#canvas :is(.mark, rect.bar)"))
    assert on_screen
    for style, colour in on_screen.items():
        assert in_file[style] == pytest.approx(colour, abs=1), style
