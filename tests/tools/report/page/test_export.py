"""Browser tests for printing the report and saving its diagram."""

from __future__ import annotations

import re
import xml.etree.ElementTree as ElementTree
from pathlib import Path
from typing import Any

import pytest
from support.pages import use
from support.reports import (
    boxes,
)

from tools.dev.browser import opened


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


@pytest.mark.long
def test_save_svg(small: Any, tmp_path: Path, chromium: Any) -> None:
    with small.expect_download() as download:
        use(small, "#save")
    download.value.save_as(tmp_path / "diagram.svg")
    svg = ElementTree.parse(tmp_path / "diagram.svg")
    texts = [text.text for text in svg.iter("{http://www.w3.org/2000/svg}text")]
    assert {"server 0", "put 10 password swordfish", "get password → ERR_DEP"} <= {*texts}
    with opened(chromium, tmp_path / "diagram.svg") as shown:
        assert shown.locator(".mark").count() == small.evaluate("layout.marks.length")
        ends = "[...document.querySelectorAll('text')].map((text) => text.getBBox()).map(({x, width}) => x + width)"
        assert max(shown.evaluate(ends)) <= shown.evaluate("document.documentElement.viewBox.baseVal.width")
