"""Browser tests for the interactive space-time diagram."""

import re
import xml.etree.ElementTree as ElementTree
from itertools import product
from pathlib import Path
from typing import Any

import pytest
from support.browser import BROWSERS
from support.pages import use
from support.reports import (
    assert_no_overlap,
    boxes,
    filter_key,
    make_report,
    mark,
    opened,
    record,
    reported,
    size,
    toggle,
)
from support.scripts import FAULTS, generated


@pytest.mark.long
def test_missing_write_stops_short(page: Any) -> None:
    assert page.locator("#canvas text.why").text_content() == "mellon: partitioned"
    begin, stop, end = page.evaluate(
        """() => { const at = (name) => document.querySelector(`#canvas path.${name}`).getBBox();
            return [at("needed").x, at("stop").x, at("rest").x + at("rest").width]; }"""
    )
    assert [begin, end] == pytest.approx(page.evaluate("run.servers.map((server) => layout.x.get(server))"))
    assert begin < stop < end
    names = page.locator("#canvas text.name").all_text_contents()
    assert names == ["partition: server 0", "partition: server 1"]
    page.keyboard.press("Home")
    assert page.locator("#canvas text.why").count() == 0


@pytest.mark.long
def test_no_line_runs_through_a_label(page: Any) -> None:
    """Each label has an opaque background."""
    covered = page.evaluate(
        """() => { const plates = [...document.querySelectorAll("#canvas .marks .plate")].map((one) => one.getBBox());
            return [...document.querySelectorAll("#canvas .marks .label")].map((one) => one.getBBox()).map((label) =>
                plates.some(({x, width}) => x <= label.x && x + width >= label.x + label.width - 4)); }"""
    )
    assert len(covered) > 5
    assert all(covered)


@pytest.mark.long
def test_time_labels_stay_in_view(lesson: Path, chromium: Any) -> None:
    with opened(chromium, lesson, viewport=size("laptop")) as page:
        page.evaluate("layout.width = 3000; diagram.canvas.style('width', '3000px'); diagram.draw()")
        before = boxes(page, ".clock")
        page.evaluate("diagram.scroller.scrollLeft = 500")
        page.wait_for_function("diagram.scroller.scrollLeft === 500")
        assert [one["left"] for one in boxes(page, ".clock")] == [one["left"] for one in before]


@pytest.mark.long
def test_aggregation_when_zoomed_out(large: Path, chromium: Any) -> None:
    with opened(chromium, large, viewport=size("laptop")) as page:
        assert page.locator("#canvas rect.sum").count() == 0
        use(page, "#fit")
        assert page.locator("#canvas rect.sum").count() > 50
        assert page.locator("#canvas .mark:not(.killed)").count() == 0
        bars = page.locator("#canvas rect.sum.put").first
        bars.hover()
        assert re.search(r"\d+ puts?", page.locator("#tip").inner_text())
        bars.click()
        assert page.locator("#canvas rect.sum").count() == 0
        assert page.locator("#canvas .mark").count() > 0
        use(page, "#fit")
        page.click("#next-dependency")  # selecting an event zooms in on it
        assert page.locator("#canvas .label.dependency.on").count() > 0


@pytest.mark.long
def test_buckets_list_their_lines_in_order(large: Path, chromium: Any) -> None:
    with opened(chromium, large, viewport=size("laptop")) as page:
        use(page, "#fit")
        lines = []
        for bar in page.locator("#canvas rect.sum.command").all():
            bar.hover()
            lines += map(int, re.findall(r"line (\d+)", page.locator("#tip").inner_text()))
        assert len(str(lines[0])) < len(str(lines[-1]))  # so the order of texts would differ
        assert lines == sorted(lines)


@pytest.mark.long
def test_minimap(large: Path, chromium: Any) -> None:
    with opened(chromium, large, viewport=size("laptop")) as page:
        page.evaluate("diagram.scroller.scrollTop = 0")
        page.wait_for_function("document.querySelector('.minimap .window').offsetTop === 0")
        (strip,) = boxes(page, ".minimap")
        middle = (strip["left"] + strip["right"]) / 2
        page.mouse.click(middle, strip["bottom"] - 3)
        page.wait_for_function("diagram.scroller.scrollTop + diagram.scroller.clientHeight > layout.height * 0.97")
        page.wait_for_function(  # the minimap updates in a later frame
            """height => {
                const {offsetTop, offsetHeight} = document.querySelector('.window');
                return Math.abs(offsetTop + offsetHeight - height) <= 8;
            }""",
            arg=strip["bottom"] - strip["top"],
        )
        red = """() => { const map = document.querySelector('.minimap canvas');
            const {data} = map.getContext('2d').getImageData(0, 0, map.width, map.height);
            let many = 0;
            for (let at = 0; at < data.length; at += 4) many += data[at] === 200 && data[at + 1] === 30;
            return many; }"""
        assert page.evaluate(red) > 0  # ERR_DEPs


@pytest.mark.long
def test_lost_messages_end_in_a_cross(tmp_path: Path, chromium: Any) -> None:
    text = "joinServer 0\njoinServer 1\njoinClient 5 0\n" + "put 5 a 1\nstabilize\n" * 4
    trace = record(text, tmp_path / "trace", "--loss", "40%", "--seed", "3")
    with opened(chromium, make_report(tmp_path, trace), viewport=size("monitor")) as page:
        lost = page.evaluate("run.losses.length")
        assert lost > 0
        assert page.evaluate(
            "run.losses.every(({event}) => run.events[event].narration.endsWith(' is lost in transit.'))"
        )
        page.evaluate("diagram.goTo(run.losses[0].event)")
        assert page.locator("#canvas .cross").count() > 0
        drawn = page.evaluate("toSvg(diagram)")
        assert drawn.count('class="cross"') == lost


@pytest.mark.long
def test_operations_as_bars(page: Any) -> None:
    use(page, "[data-view=bars]")
    assert page.locator("#heads text").all_text_contents() == ["master", "client 10", "client 11"]
    page.evaluate("diagram.scroller.scrollTop = 0; diagram.draw()")
    page.locator("#lines button", has_text="put 10 password mellon").click()
    bar = page.locator(f'#canvas rect.bar[data-event="{page.evaluate("diagram.selected")}"]')
    box = bar.bounding_box()
    begin, end = page.evaluate("(({command, event}) => [layout.y[command], layout.y[event]])(run.operations[1])")
    assert box["height"] == pytest.approx(end - begin, abs=3)
    page.mouse.move(box["x"] + 9, box["y"] + 9)
    assert page.locator("#tip").inner_text().startswith("put password mellon\nclient 10")
    every = page.evaluate("run.operations.length")
    use(page, "#fit")
    assert page.locator("#canvas rect.bar").count() == every
    assert_no_overlap(boxes(page, "#canvas rect.bar"))


MAX_ELEMENTS = 6_000
"""More than this at once makes a browser slow."""


def visible_lanes(page: Any) -> list[str]:
    """Return the processes whose lanes are visible."""
    shown: list[str] = page.evaluate(
        "[...layout.x].filter(([, x]) => x - diagram.scroller.scrollLeft > 0"
        " && x - diagram.scroller.scrollLeft < diagram.scroller.clientWidth).map(([lane]) => run.processes[lane])"
    )
    return shown


def overlapping(page: Any) -> list[list[str]]:
    """Return the pairs of labels that overlap."""
    pairs: list[list[str]] = page.evaluate(
        """() => {
            const labels = [...document.querySelectorAll("#canvas .label")];
            const boxes = labels.map((label) => [label.textContent, label.getBBox()]);
            const meet = (one, other) => one.x < other.x + other.width && other.x < one.x + one.width
                && one.y + 3 < other.y + other.height && other.y + 3 < one.y + one.height;
            return boxes.flatMap(([text, box], index) => boxes.slice(index + 1)
                .filter(([, other]) => meet(box, other)).map(([other]) => [text, other]));
        }"""
    )
    return pairs


def test_partitions_are_shaded(small: Any) -> None:
    mark(small, "get password → ERR_DEP")
    assert small.locator("#canvas rect.partition").count() == 2
    colours = {shade.get_attribute("fill") for shade in small.locator("#canvas rect.partition").all()}
    assert len(colours) == 2
    assert small.locator("#canvas rect.edge").count() == 2
    assert small.evaluate("layout.y[run.partitions[2][0]]") > 0


@pytest.mark.long
def test_columns_adapt_to_width(busy: Any) -> None:
    everything = "layout.width === diagram.scroller.clientWidth && diagram.scroller.scrollLeft === 0"
    assert len(visible_lanes(busy)) == 12
    assert busy.evaluate(everything)
    gap = busy.evaluate("layout.gap")
    assert busy.locator("#heads text").all_text_contents()[-1] == "server 4"
    busy.click("#menu summary")
    for name in ("client 1000", "client 1001", "server 0"):
        busy.uncheck(f'[data-process="{name}"]')
    assert len(visible_lanes(busy)) == 9
    assert busy.evaluate("layout.gap") > gap * 1.2
    busy.click("#processes button >> text=all")
    busy.set_viewport_size({"width": 1000, "height": 1000})
    busy.wait_for_function(f"{everything} && layout.gap < {gap / 2}")
    assert len(visible_lanes(busy)) == 12
    heads = busy.locator("#heads text").all_text_contents()
    assert heads[:3] == ["master", "clients", "1000"]  # ids replace names that do not fit
    assert heads[-6:] == ["servers", "0", "1", "2", "3", "4"]


@pytest.mark.long
def test_err_dep_scrolls_servers_into_view(busy: Any) -> None:
    for _ in range(3):
        busy.click("#next-dependency")
        client, *servers = busy.evaluate(
            "(() => { const {client, asked} = run.operations[run.events[diagram.selected].operation];"
            " return [client, ...asked.map(({server}) => server)].map((process) => run.processes[process]); })()"
        )
        assert {client, *servers} <= {*visible_lanes(busy)}


@pytest.mark.long
def test_label_shortening(small: Any) -> None:
    """A monospace font makes the widths the same on every machine."""
    for text, width, label in [
        ("get key6 → ERR_DEP", 200, "get key6 → ERR_DEP"),
        ("get a-key-that-is-long → ERR_DEP", 140, "get a-ke…long → ERR_DEP"),
        ("get a-key-that-is-long → ERR_KEY", 60, "ERR_KEY"),
        ("a-key-that-is-long: ERR_DEP", 100, "a-k…ong: ERR_DEP"),
        ("get key6 → ERR_KEY", 20, ""),
        ("receives colour = red", 90, "colour = red"),
        ("put 1000 key1 17hhhhhhhhhhhhhh", 130, "put 1000 key1 17h…hhh"),
        ("link to 3", 200, "link to 3"),
        ("a-key-that-is-long: old → rejected", 100, "old → rejected"),
    ]:
        assert small.evaluate("([text, width]) => fitLabel(text, width, '10px monospace')", [text, width]) == label


@pytest.mark.long
def test_outcomes_are_never_cut(busy: Any) -> None:
    cut = re.compile(r"(→|:) (?!ERR_DEP\b|ERR_KEY\b)E")
    busy.click("#next-dependency")
    labels = busy.locator("#canvas .label.dependency, #canvas .label.missing").all_text_contents()
    assert labels
    assert all(re.search(r"(ERR_DEP|ERR_KEY|rejected)(, now \[[\d, ]+\])?$", label) for label in labels)
    svg = ElementTree.fromstring(busy.evaluate("toSvg(diagram)"))
    texts = [text.text or "" for text in svg.iter("{http://www.w3.org/2000/svg}text")]
    assert any("→ ERR_DEP" in text for text in texts)
    assert not [text for text in texts if cut.search(text)]


@pytest.mark.long
def test_labels_never_overlap(busy: Any) -> None:
    for control in ("[data-axis=order]", "#fit", "[data-axis=time]", "#in"):
        use(busy, control)
        assert busy.locator(".label").count() > 5
        assert overlapping(busy) == []
    busy.click("#next-dependency")
    assert busy.locator(".label.dependency.on").count() > 0
    assert overlapping(busy) == []


@pytest.mark.long
def test_labels_are_interactive(small: Any) -> None:
    mark(small, "put password mellon")
    label = small.locator(".label", has_text="put password mellon")
    label.hover()
    assert small.locator("#tip").inner_text().startswith("put password mellon")
    label.click()
    assert small.locator("#details .big").inner_text() == "put password mellon"
    assert small.locator("#canvas .ring").count() == 1


@pytest.mark.long
def test_real_time_and_zoom(small: Any) -> None:
    use(small, "[data-axis=time]")
    height = "layout.height"
    first = small.evaluate(height)
    gaps = small.evaluate(
        "[1, 2, 3].map((n) => (layout.y[n] - layout.y[n - 1]) / (run.events[n].time - run.events[n - 1].time))"
    )
    assert max(gaps) == pytest.approx(min(gaps))
    use(small, "#in")
    assert small.evaluate(height) > first * 1.4
    use(small, "#out")
    assert small.evaluate(height) == pytest.approx(first)
    use(small, "#in")
    use(small, "#in")
    use(small, "#fit")
    assert small.evaluate(height) == pytest.approx(first)
    use(small, "[data-axis=order]")
    use(small, "#fit")
    assert small.evaluate("layout.height <= diagram.scroller.clientHeight")


@pytest.mark.long
@pytest.mark.parametrize("axis", ["order", "time"])
@pytest.mark.parametrize("fixture", ["small", pytest.param("busy", marks=pytest.mark.search)])
def test_zoom_has_limits(axis: str, fixture: str, request: pytest.FixtureRequest) -> None:
    page = request.getfixturevalue(fixture)
    shown = "layout.marks.filter((n) => layout.y[n] >= diagram.scroller.scrollTop"
    shown += " && layout.y[n] <= diagram.scroller.scrollTop + diagram.scroller.clientHeight - 46).length"
    use(page, f"[data-axis={axis}]")
    use(page, "#fit")
    height, total = page.evaluate("[layout.height, layout.marks.length]")

    def zoom_to_limit(button: str) -> list[int]:
        """Click until the height stays the same, and return the number of visible marks after each click."""
        click = f"document.getElementById('{button}').click(), [layout.height, {shown}]"
        before, visible = page.evaluate("layout.height"), []
        for _ in range(30):
            after, marks = page.evaluate(click)
            visible.append(marks)
            if after == pytest.approx(before):
                return visible
            before = after
        pytest.fail(f"zooming {button} has no limit")

    assert zoom_to_limit("out") == [total]
    assert min(zoom_to_limit("in")) > 0
    assert height < page.evaluate("layout.height") < 8e6 * 1.01
    assert page.locator(".mark").count() > 0
    zoom_to_limit("out")
    assert page.evaluate("layout.height") == pytest.approx(height)


@pytest.mark.long
def test_zoom_anchor(busy: Any) -> None:
    offset = "layout.y[diagram.selected] - diagram.scroller.scrollTop"
    for axis in ("order", "time"):
        use(busy, f"[data-axis={axis}]")
        busy.click("#next-dependency")
        before = busy.evaluate(offset)
        use(busy, "#in")
        assert busy.evaluate(offset) == pytest.approx(before, abs=2), axis

    # The scale of the time axis depends on the diagram's height, which even a longer narration changes.
    height = busy.evaluate("layout.height")
    busy.set_viewport_size({"width": 2000, "height": 1200})
    busy.wait_for_function("height => layout.height > 1.1 * height", arg=height)
    assert busy.evaluate(offset) == pytest.approx(before, abs=2), "a resize keeps the selection in place"

    # with the selection scrolled away, the anchor is the middle of the viewport
    busy.evaluate("diagram.scroller.scrollTop = 0")
    middle = busy.evaluate("diagram.middle()")
    number = busy.evaluate("layout.marks.find((n) => Math.abs(layout.y[n] - diagram.middle()) < 1e-6)")
    use(busy, "#in")
    assert busy.evaluate("n => layout.y[n] - diagram.scroller.scrollTop", number) == pytest.approx(middle, abs=2)


@pytest.mark.long
def test_ten_thousand_events_stay_usable(chromium: Any, tmp_path: Path) -> None:
    script = generated("--operations", "1200", "--servers", "6", "--clients", "8", *FAULTS)
    with opened(chromium, reported(script, tmp_path)) as page:
        assert page.evaluate("run.events.length") > 10_000
        elements = "document.querySelectorAll('#diagram *').length"
        assert page.evaluate(elements) < MAX_ELEMENTS
        for control in ("#fit", "calls", "empty", "[data-axis=time]", "#in"):
            if control.isalpha():
                toggle(page, control)
            else:
                use(page, control)
            assert 20 < page.evaluate(elements) < MAX_ELEMENTS
        missed = page.evaluate("run.operations.filter(({outcome}) => outcome === 'ERR_DEP').length")
        assert missed > 0
        page.click("#next-dependency")
        assert page.locator("#details .why.dependency").count() == 1
        filter_key(page, "key7")
        assert page.locator("#table tbody tr").count() == 1


@pytest.mark.long
def test_names_of_partitions_never_overlap(large: Path, chromium: Any) -> None:
    with opened(chromium, large, viewport=size("laptop")) as page:
        for control in ("#fit", "#in"):
            use(page, control)
            names = boxes(page, "#canvas text.name")
            assert_no_overlap(names)
        assert names


@pytest.mark.long
@pytest.mark.parametrize("page", BROWSERS, indirect=True)
def test_labels_keep_clear_of_names_and_causes(page: Any) -> None:
    def letters(selector: str) -> list[dict[str, Any]]:
        """Return the boxes of texts without their outlines, which Firefox counts."""
        found = boxes(page, f"#canvas :is({selector})")
        middles = [(box["top"] + box["bottom"]) / 2 for box in found]
        return [{**box, "top": y - 6, "bottom": y + 6} for box, y in zip(found, middles, strict=True)]

    page.click("#next-dependency")
    for control in ("#fit", "[data-axis=time]", "#in", "#in"):
        use(page, control)
        page.evaluate("diagram.scroller.scrollTop = 0; diagram.draw()")  # so that no name is pinned over the rest
        for text, label in product(letters("text.name, text.why"), letters("text.label")):
            assert_no_overlap([text, label])
