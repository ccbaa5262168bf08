"""Browser tests for the report's charts."""

import re
from typing import Any

import pytest


@pytest.mark.long
def test_series_have_distinct_colours(page: Any) -> None:
    page.click("#charts-box summary")
    page.wait_for_selector("#latency svg")
    keys = "[...document.querySelectorAll('#charts h2 i')].map((i) => getComputedStyle(i).backgroundColor)"
    assert len({*page.evaluate(keys)}) == 5
    areas = "[...document.querySelectorAll('#staleness .area')].map((area) => area.getBBox().height)"
    assert (
        page.evaluate(areas) == [pytest.approx(92, abs=1)] * 2
    )  # each of the stacked areas fills the chart at some point


@pytest.mark.long
def test_tooltips_and_clicks(small: Any) -> None:
    assert not small.locator("#staleness").count()  # collapsed by default
    small.click("#charts-box summary")
    message = {}
    for name in ("staleness", "latency", "throughput"):
        box = small.locator(f"#{name} svg").bounding_box()
        small.mouse.move(box["x"] + box["width"] * 0.7, box["y"] + box["height"] / 2)
        message[name] = small.locator("#tip").inner_text()
    assert re.search(r"\d+ keys? differing between running servers", message["staleness"])
    assert re.search(r"^(put|get) (password|shoesize): [\d.]+ (ms|µs)\nclient 1[01], at", message["latency"])
    assert re.fullmatch(r"[\d.]+ (µs|m?s) to [\d.]+ (µs|m?s)\n(1 put or get|\d+ puts and gets)", message["throughput"])
    assert re.fullmatch(r"Puts and gets per [125]0* (µs|ms|second)", small.locator("#throughput h2").inner_text())
    ticks = small.locator("#throughput .tick").all_text_contents()
    counts = [int(tick) for tick in ticks if " " not in tick]  # how high they go depends on the speed of the run
    assert counts == list(range(0, counts[-1] + 1, counts[1]))
    assert not [tick for tick in ticks if re.fullmatch(r"[\d,]{2,}", tick)]  # counts, not rates
    widths = small.evaluate("[0.3, 1, 1.1, 3, 99, 100, 16667, 2e6].map(roundWidth)")
    assert widths == [1, 1, 2, 5, 100, 100, 20_000, 2_000_000]
    box = small.locator("#staleness svg").bounding_box()
    small.mouse.click(box["x"] + box["width"] * 0.5, box["y"] + box["height"] / 2)
    assert small.locator("#details .big").count() == 1
    far = "(number) => Math.abs(run.events[number].time / run.length - 0.5)"
    selected, *others = small.evaluate(f"[diagram.selected, ...layout.marks].map({far})")
    assert selected == pytest.approx(min(others), abs=0.08)  # the plots have margins
