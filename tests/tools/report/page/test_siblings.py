"""Browser tests for siblings in the report."""

from pathlib import Path
from typing import Any

import pytest
from support.pages import axe
from support.reports import boxes, mark, opened, reported, size
from support.timelines import CARTS


@pytest.fixture(scope="module")
def carts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return reported(CARTS, tmp_path_factory.mktemp("carts"), "--gossip-interval", "0")


def texts(page: Any, selector: str) -> list[str]:
    return [" ".join(text.split()) for text in page.locator(selector).all_inner_texts()]


def test_siblings_from_conflict_to_resolution(carts: Path, chromium: Any) -> None:
    siblings = ["egg, by client 11 in line 10 wins", "jam, by client 10 in line 9 loses"]
    with opened(chromium, carts) as page:
        overwrite = mark(page, "receives cart = milk")
        overwrite.click()
        shape = overwrite.get_attribute("d")
        assert texts(page, ".siblings, .sibling") == []

        conflict = mark(page, "receives cart = jam")
        conflict.click()
        assert conflict.get_attribute("d") != shape
        assert texts(page, ".siblings li") == siblings
        assert "server 1, from server 0 (loses a conflict, kept as a sibling)" in texts(page, ".route li")

        page.locator("#lines button", has_text="get 10 cart").click()
        assert texts(page, ".siblings li") == siblings
        assert texts(page, "#table td") == ["egg jam (sibling)", "egg jam (sibling)", "—"]

        page.locator("#lines button", has_text="jam+egg").click()
        assert texts(page, ".siblings .dropped button") == ["egg", "jam"]
        assert "resolves the conflict" in page.inner_text(".siblings p")
        assert texts(page, "#table td") == ["jam+egg", "egg (older) jam (sibling)", "egg (older) jam (sibling)"]


@pytest.mark.long
def test_selection_stays_in_view_when_siblings_enlarge_the_stores(tmp_path: Path, chromium: Any) -> None:
    script = "".join(f"joinServer {n}\njoinClient 1{n} {n}\nput 1{n} colour shade{n}\n" for n in range(6))
    script += "stabilize\nput 10 colour gold\ncreateConnection 10 1\nbreakConnection 10 0\nget 10 colour\n"
    with opened(chromium, reported(script, tmp_path, "--gossip-interval", "0"), viewport=size("laptop")) as page:
        assert "ERR_DEP" in page.inner_text("#narration")
        (frame,), (ring,) = boxes(page, "#diagram"), boxes(page, "#diagram .ring")
        assert frame["top"] < ring["top"] < ring["bottom"] < frame["bottom"]


@pytest.mark.long
def test_axe_finds_nothing(carts: Path, chromium: Any) -> None:
    pytest.importorskip("axe_playwright_python")
    with opened(chromium, carts, viewport=size("phone"), color_scheme="dark") as page:
        assert page.locator("#table .sibling").count()
        assert axe(page) == []


@pytest.mark.long
def test_print_and_legend(carts: Path, chromium: Any) -> None:
    with opened(chromium, carts, viewport=size("laptop")) as page:
        page.emulate_media(media="print")
        page.wait_for_selector("#paper .mark.resolved")
        for selector in (".siblings", "#table .sibling", "#paper .mark.conflict", "#legend .mark.conflict"):
            assert page.locator(selector).first.is_visible(), selector
