"""Browser tests for the lists and values that a report shortens."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.reports import make_report, mark, opened, record

pytestmark = pytest.mark.long

KEYS = 2100

SCRIPT = (
    "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"
    + "".join(f"put 5 key{number:04} value\n" for number in range(KEYS))
    + "get 5 key0000\n" * 14
    + "stabilize\nget 6 key0000\nprintStore 0\n"
)
"""Its printStore has more bytes than the report embeds.

The stabilize makes client 6 read last: in one batch, the gets of two clients could finish in either order.
"""


@pytest.fixture(scope="module")
def long_run(tmp_path_factory: pytest.TempPathFactory, chromium: Any) -> Iterator[Any]:
    folder = tmp_path_factory.mktemp("long")
    (folder / "script").write_text(SCRIPT)
    with opened(chromium, make_report(folder, record(SCRIPT, folder / "trace"), "--script", folder / "script")) as page:
        yield page


def test_readers(long_run: Any) -> None:
    long_run.evaluate("view.select(run.operations[0].event)")
    readers = long_run.inner_text("#details > dl dd").split(", ")
    assert readers == ["client 5", "client 6", *["client 5"] * 10, "and 3 more reads"]


def test_received_writes(long_run: Any) -> None:
    mark(long_run, f"receives {KEYS} writes").click()
    assert long_run.locator("#details > ul li").all_inner_texts()[100:] == ["and 2,000 more"]


def test_printed_store(long_run: Any) -> None:
    long_run.keyboard.press("End")
    assert long_run.locator("#lines .current .answer").all_inner_texts()[6:] == ["key0006:value", "… and 2,093 more"]
    *lines, rest = long_run.inner_text("#details pre").splitlines()
    assert rest == f"… and {KEYS - len(lines)} more lines"


def test_other_outputs(long_run: Any) -> None:
    assert "outputs are not listed: the script has 2,121 commands" in long_run.inner_text("#verdict")


def test_suggested_keys(long_run: Any) -> None:
    assert "2,000 suggestions, and 100 more keys" in long_run.text_content("#menu")


def test_messages_and_lines_of_the_header(tmp_path: Path, chromium: Any) -> None:
    script = "joinServer 0\njoinClient 5 0\nput 5 k v\nbreakConnection 5 0\n"
    script += "".join(f"joinServer {server}\ncreateConnection 5 {server}\n" for server in range(10, 15))
    script += "get 5 k\n"
    with opened(chromium, make_report(tmp_path, record(script, tmp_path / "trace"))) as page:
        assert page.locator("#details .messages li").all_text_contents()[10:] == [
            "and 2 more"
        ]  # of 6 calls and replies
        lines = [{"event": 0, "line": line, "text": ""} for line in range(1, 12)]
        run = {
            "verdict": {"verdict": "invalid", "why": "", "lines": lines},
            "outcomes": {"heading": "", "lines": lines},
        }
        page.evaluate(f"showVerdict({json.dumps(run)}, byId('verdict'))")
        assert page.locator("#verdict li:nth-child(n + 9)").all_text_contents() == ["and 3 more lines"] * 2


def test_second_cut_keeps_no_part_of_a_size(small: Any) -> None:
    text = f"put 5 k {'x' * 60}… (5008 bytes)"
    assert small.evaluate("text => fitLabel(text, 170, PLAIN)", text).endswith("x…")
    assert small.evaluate("text => shorten(text, 74)", text).endswith("x…")


def test_dense_arrows(tmp_path: Path, chromium: Any) -> None:
    """Only a very tall window has room for so many arrows."""
    script = "joinServer 0\njoinClient 5 0\n" + "get 5 k\n" * 260
    path = make_report(tmp_path, record(script, tmp_path / "trace", "--no-pipeline"))
    with opened(chromium, path, "#zoom=0.12", viewport={"width": 1000, "height": 6000}) as page:
        assert page.locator("#canvas .message").count() == 4  # those of the selected get
        assert page.text_content("#canvas text.note").startswith("1,036 arrows and most labels are left out")


def test_without_javascript(lesson: Path, page: Any, chromium: Any) -> None:
    assert "JavaScript" not in page.inner_text("body")
    with chromium.new_context() as context:
        blocked = context.new_page()
        policy = """<meta http-equiv="Content-Security-Policy" content="script-src 'none'">"""
        blocked.set_content(lesson.read_text("utf-8").replace("<head>", f"<head>{policy}", 1))
        assert "This report needs JavaScript." in blocked.inner_text("header")
