"""Browser tests for the report's header."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
from support.reports import current, make_report, opened

from scripts.dev.driver import run


@pytest.mark.long
def test_valid_verdict(page: Any) -> None:
    text_shown = page.locator("#verdict").inner_text()
    assert text_shown.split("\n\n") == [
        "✓ valid 24 commands checked",
        "Gossip was off. For its effect, try daadkvs outcomes.",
    ]


@pytest.mark.long
def test_invalid_verdict_links_to_lines(trace: Path, tmp_path: Path, chromium: Any) -> None:
    lines = (trace / "history").read_text().splitlines()
    number, entry = next((n, json.loads(one)) for n, one in enumerate(lines) if '"ERR_DEP"' in one)
    entry["answer"] = "ERR_KEY"
    entry["server"] = 1
    lines[number] = json.dumps(entry)
    history = tmp_path / "history"
    history.write_text("\n".join(lines) + "\n")
    with opened(chromium, make_report(tmp_path, trace, "--history", history)) as page:
        assert page.locator("#verdict strong").inner_text() == "✗ invalid"
        page.keyboard.press("Home")
        page.locator("#verdict button", has_text="line 21").click()
        assert current(page) == "get 10 password"


@pytest.mark.long
def test_possible_outputs(tmp_path: Path, chromium: Any) -> None:
    script = tmp_path / "script"
    script.write_text("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k v\nget 6 k\n")
    result = run(script.read_text(), "--trace", str(tmp_path / "trace"))
    assert result.status == 0
    with opened(chromium, make_report(tmp_path, tmp_path / "trace", "--script", script)) as page:
        assert page.locator("#verdict p").inner_text() == "not checked"
        text_shown = page.locator("#verdict summary")
        assert text_shown.inner_text() == "The script can print 2 different outputs, depending on how gossip runs."
        text_shown.click()
        assert re.fullmatch(r"line 6: (v \| ERR_KEY|ERR_KEY \| v)", page.locator("#verdict li").inner_text())
        assert page.locator("#lines .other").inner_text().startswith("can print: ")


def test_title_and_summary(small: Any) -> None:
    assert small.title() == small.locator("h1").inner_text() == "standard input"
    assert small.locator("h1").get_attribute("title").startswith("./master.py --trace")
    assert small.locator("#summary").inner_text().startswith("2 servers · 2 clients · 6 puts and gets · 1 × ERR_DEP")
    assert small.locator("#heads text").all_text_contents() == [
        "master",
        "client 10",
        "client 11",
        "server 0",
        "server 1",
    ]
