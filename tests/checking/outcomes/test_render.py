"""Tests for the text, JSON, HTML and errors of `daadkvs outcomes`."""

import gzip
import json
import os
import re
import select
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from support import forking
from support.browser import BROWSERS

from checking.outcomes.analysis import outcomes
from checking.outcomes.render import page, text
from scripts.dev.browser import opened
from scripts.dev.driver import LIMIT_SECONDS, ROOT

PAIR = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"


def call(*args: str, script: str | bytes = "") -> subprocess.CompletedProcess[bytes]:
    data = script.encode() if isinstance(script, str) else script
    command = [sys.executable, str(ROOT / "scripts" / "outcomes.py"), *args]
    return forking.run(command, input=data, capture_output=True, check=False)


@pytest.mark.long
def test_text() -> None:
    done = call("-", script=f"{PAIR}jump\nput 5 colour red\nget 6 colour\n")
    assert done.returncode == 1
    assert done.stdout.decode() == (
        "It can print 2 different outputs, depending on how gossip runs.\n\n"
        "What depends on timing:\n  line 7: get 6 colour: red | ERR_KEY\n\n"
        "Lines that fail:\n  line 5: unknown command: jump\n\n"
        "Output 1: no gossip\n    colour:ERR_KEY\n\n"
        "Output 2: gossip 0→1 between line 6 and line 7\n    colour:red\n"
    )


def test_deterministic_script(tmp_path: Path) -> None:
    path = tmp_path / "script"
    path.write_text(f"{PAIR}put 5 k v\nstabilize\nget 6 k\n")
    done = call(str(path))
    assert (done.returncode, done.stdout) == (0, b"It prints the same, however gossip runs.\n")
    with_death = call("--deaths", "1", str(path))
    assert with_death.returncode == 1
    assert b"server 0 dies just before line 3" in with_death.stdout


def test_analysis_without_gossip_says_so() -> None:
    (summary,) = text(outcomes(f"{PAIR}put 5 k v\nget 6 k\n".encode(), gossip=False), 0)
    assert summary.startswith("Gossip was off") and "daadkvs outcomes" in summary


@pytest.mark.long
def test_slow_search_says_that_it_is_working(tmp_path: Path) -> None:
    """With a crash to try before each of 10,000 puts, the search would take hours."""
    (path := tmp_path / "script").write_text(PAIR + "put 5 k v\n" * 10_000)
    screen, terminal = os.openpty()
    command = [sys.executable, str(ROOT / "scripts" / "outcomes.py"), "--deaths=1", str(path)]
    with open(screen, "rb", buffering=0) as shown, open(terminal), subprocess.Popen(command, stderr=terminal) as search:
        try:
            assert select.select([shown], [], [], LIMIT_SECONDS)[0]
            assert b"searching" in shown.read(1000)
        finally:
            search.kill()


def test_json_with_invalid_utf8() -> None:
    done = call("--json", "--schedules", "1", "-", script=PAIR.encode() + b"put 5 \xff <b>\nget 6 \xff\nprintStore 1\n")
    result = json.loads(done.stdout)
    assert (done.returncode, result["same"], result["complete"], result["at_least"]) == (1, False, True, 3)
    assert {output["stdout"] for output in result["outputs"]} == {
        "\udcff:ERR_KEY\n",
        "\udcff:ERR_KEY\n\udcff:<b>\n",
        "\udcff:<b>\n\udcff:<b>\n",
    }
    assert [output["schedule"] is None for output in result["outputs"]] == [False, True, True]
    assert result["lines"][1]["answers"] == [{"key": "\udcff", "values": ["<b>", None]}]


@pytest.mark.parametrize("script", ["", "# nothing\n", "\0\xff\n", "get 1 k"])
def test_script_without_output(script: str) -> None:
    done = call("-", script=script)
    assert (done.returncode, done.stderr) == (0, b"")


def test_file_errors(tmp_path: Path) -> None:
    archive = tmp_path / "archive.txt"
    archive.write_bytes(gzip.compress(b"joinServer 0\n"))
    for args in ((str(tmp_path / "missing"),), (str(tmp_path),), (str(archive),), ("--report", "no/page", "-")):
        done = call(*args)
        assert (done.returncode, done.stdout) == (2, b"")
        assert re.fullmatch(rb"error: .*\n", done.stderr)


@pytest.mark.long
def test_html_page(chromium: Any, tmp_path: Path) -> None:
    script = f"# <a> lesson\n{PAIR}put 5 colour <red>\nget 6 colour\njump\n"
    path = tmp_path / "page.html"
    path.write_text(page(outcomes(script.encode()), 20, "a <title>"), "utf-8")
    with opened(chromium, path) as shown:
        assert shown.title() == "a <title>"
        rows = "#script tr"
        assert "<red> | ERR_KEY" in shown.inner_text("#script")
        assert shown.locator(rows).count() == 8
        shown.click("button:has-text('output 2')")
        assert shown.locator(rows).count() == 9
        assert shown.inner_text("tr.gossip").strip() == "gossip 0→1 between line 6 and line 7"
        assert shown.inner_text(".printed") == "colour:<red>"
        assert "unknown command: jump" in shown.inner_text("tr.error")


@pytest.mark.long
@pytest.mark.parametrize("browser", BROWSERS)
def test_page_offers_the_script_of_each_output(browser: str, request: Any, tmp_path: Path) -> None:
    script = PAIR.encode() + b"put 5 k \xff\nget 5 k\nput 5 k blue\nget 6 k\nget 6 k\n"
    found = outcomes(script)
    numbers = {outcome.stdout: number for number, outcome in enumerate(found.outcomes, 1)}
    early, delayed = numbers[b"k:\xff\nk:\xff\nk:blue\n"], numbers[b"k:\xff\nk:ERR_KEY\nk:\xff\n"]
    (path := tmp_path / "page.html").write_text(page(found, 20, "title"), "utf-8")
    with opened(request.getfixturevalue(browser), path) as shown:
        assert shown.locator("tr:has-text('get 5 k') .answers").count() == 1, "a line with one answer shows it"
        shown.click(f"button:has-text('output {early}')")
        fetch = "async link => [...new Uint8Array(await (await fetch(link.href)).arrayBuffer())]"
        offered = bytes(shown.locator(f"a[download='output-{early}.txt']").evaluate(fetch))
        assert offered == call("--script", str(early), "-", script=script).stdout != script
        shown.click(f"button:has-text('output {delayed}')")
        assert shown.inner_text("#forcing").startswith(f"No script for output {delayed}: it needs an exchange")


MANY = PAIR + "".join(f"put 5 k{number} v\nget 6 k{number}\n" for number in range(4))
"""It has 16 outputs."""


@pytest.mark.parametrize(("limit", "rest"), [(16, "… and 14 more"), (3, "… and at least {} more")])
def test_other_outputs_are_counted(limit: int, rest: str) -> None:
    found = outcomes(MANY.encode(), limit=limit)
    *_, last = text(found, 2)
    assert last.startswith(rest.format(found.at_least - 2))
    assert f"--schedules {len(found.outcomes)};" in last and ("--limit" in last) == (not found.is_complete)


@pytest.mark.long
def test_page_says_what_it_leaves_out(chromium: Any, tmp_path: Path) -> None:
    found = outcomes(MANY.encode(), limit=3)._replace(is_exact=False)
    path = tmp_path / "page.html"
    path.write_text(page(found, 20, "title"), "utf-8")
    with opened(chromium, path) as shown:
        rest = found.at_least - len(found.outcomes)
        assert shown.inner_text("#outputs p") == f"… and at least {rest} more. A higher --limit may list more."
        assert "may be impossible" in shown.inner_text("#summary")
        assert "JavaScript" not in shown.inner_text("body")
    with chromium.new_context(java_script_enabled=False) as context:
        (blocked := context.new_page()).goto(path.as_uri())
        assert "needs JavaScript" in blocked.inner_text("body")


@pytest.mark.long
def test_page_of_undecided_lines_and_chunked_exchanges(chromium: Any, tmp_path: Path) -> None:
    found = outcomes(f"{PAIR}put 5 k v\nget 6 k\nget 5 k\n".encode())
    late = next(outcome for outcome in found.outcomes if outcome.exchanges)
    chunked = late._replace(exchanges=tuple(exchange._replace(only_put=1) for exchange in late.exchanges))
    found = found._replace(outcomes=[chunked], lines=[line._replace(is_complete=False) for line in found.lines])
    (path := tmp_path / "page.html").write_text(page(found, 20, "title"), "utf-8")
    with opened(chromium, path) as shown:
        assert shown.locator(".answers").last.inner_text() == "k: v | maybe others"
        shown.click("button:has-text('output 1')")
        assert shown.locator(".printed").all_inner_texts() == ["k:v", "k:v"]


@pytest.mark.long
def test_page_shows_only_the_selected_output(chromium: Any, tmp_path: Path) -> None:
    """If server 1 crashes, the get fails and the last join doesn't."""
    found = outcomes(f"{PAIR}put 5 k red\nget 6 k\njoinServer 1\n".encode(), deaths=1)
    crashed = next(outcome for outcome in found.outcomes if not outcome.stdout and 7 not in outcome.plan.errors)
    (path := tmp_path / "page.html").write_text(page(found, 20, "title"), "utf-8")
    with opened(chromium, path) as shown:
        assert "already running" in shown.inner_text("tr:has-text('joinServer 1') >> nth=-1")
        shown.click(f"button:has-text('output {found.outcomes.index(crashed) + 1}')")
        assert crashed.plan.errors[6] in shown.inner_text("tr:has-text('get 6 k')")
        assert not re.search("ERR_KEY|already running", shown.inner_text("#script"))


@pytest.mark.long
def test_gossip_of_a_server_is_shown_before_its_crash(chromium: Any, tmp_path: Path) -> None:
    found = outcomes(f"{PAIR}put 5 j blue\nput 5 k red\nprintStore 0\nget 6 k\n".encode(), deaths=1)
    saved = next(outcome for outcome in found.outcomes if outcome.deaths and outcome.exchanges)
    (path := tmp_path / "page.html").write_text(page(found._replace(outcomes=[saved]), 20, "title"), "utf-8")
    with opened(chromium, path) as shown:
        shown.click("button:has-text('output 1')")
        assert shown.inner_text("tr.gossip + tr.death").strip() == "server 0 dies just before line 7"


@pytest.mark.long
@pytest.mark.parametrize("browser", BROWSERS)
def test_selection_survives_a_reload(browser: str, request: Any, tmp_path: Path) -> None:
    (path := tmp_path / "page.html").write_text(page(outcomes(MANY.encode()), 20, "title"), "utf-8")
    with opened(request.getfixturevalue(browser), path) as shown:
        shown.dblclick("button:has-text('output 16')")
        before = shown.inner_text("#script")
        shown.reload()
        assert shown.inner_text("[aria-pressed=true]").startswith("output 16")
        assert shown.inner_text("#script") == before


BROKEN_WORDS = """() => [...document.querySelectorAll("td *, td")].flatMap(cell => [...cell.childNodes]).flatMap(node =>
  [...(node.data ?? "").matchAll(/\\w+/g)].filter(word => {
    const range = new Range();
    range.setStart(node, word.index);
    range.setEnd(node, word.index + word[0].length);
    return range.getClientRects().length > 1;
  }).map(word => word[0]))"""


@pytest.mark.long
@pytest.mark.parametrize("width", [pytest.param(1366, marks=pytest.mark.search), 360])
def test_page_has_whole_words_and_no_path(width: int, chromium: Any, tmp_path: Path) -> None:
    path = tmp_path / "page.html"
    call("--report", str(path), str(ROOT / "examples" / "2-sessions.txt"))
    assert str(ROOT) not in path.read_text() and str(tmp_path) not in path.read_text()
    with opened(chromium, path) as shown:
        shown.set_viewport_size({"width": width, "height": 650})
        shown.click("button:has-text('output 1')")
        assert shown.evaluate(BROKEN_WORDS) == []
        assert shown.evaluate("document.documentElement.scrollWidth") <= width
