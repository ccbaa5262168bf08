"""Browser tests for unusual keys and values in the report."""

import html
import xml.etree.ElementTree as ElementTree
from pathlib import Path
from typing import Any

import pytest
from support.pages import report
from support.reports import make_report, mark, opened, reported, table

from daadkvs import Run
from scripts.dev.driver import run


@pytest.mark.long
def test_markup_is_escaped(chromium: Any, tmp_path: Path) -> None:
    markup = "</script><script>console.log('caught')</script><img src=x onerror=alert(1)>"
    script = b"joinServer 0\njoinClient 5 0\n" + b"put 5 " + markup.replace(" ", "_").encode() + b" {{data}} "
    script += markup.encode() + b"\nput 5 bytes \xff\xfe\nput 5 \xe2\x82\xac " + "€".encode() * 300 + b"\n"
    path = tmp_path / "report.html"
    run(script, "--trace", str(tmp_path / "trace"))
    assert report(tmp_path / "trace", "-o", path, "--title", "<b>{{scripts}}</b>").returncode == 0
    assert html.escape("<b>{{scripts}}</b>") in path.read_text("utf-8")
    with opened(chromium, path) as page:
        assert page.title() == "<b>{{scripts}}</b>"
        mark(page, "bytes = \\xff\\xfe").click()
        assert markup in "".join(
            page.locator("#table td button").evaluate_all("cells => cells.map((cell) => cell.title)")
        )
        assert page.locator("img").count() == 0


@pytest.mark.long
def test_value_resembling_err_dep(chromium: Any, tmp_path: Path) -> None:
    path = tmp_path / "report.html"
    run("joinServer 0\njoinClient 5 0\nput 5 k x: ERR_DEP\nget 5 k\nget 5 none\n", "--trace", str(tmp_path / "trace"))
    assert report(tmp_path / "trace", "-o", path).returncode == 0
    with opened(chromium, path) as page:
        styles = "run.events.filter(({kind}) => kind === 'executed').map((event) => run.styleOf(event))"
        assert page.evaluate(styles) == ["put", "get", "missing"]


@pytest.mark.long
@pytest.mark.parametrize("width", [1280, pytest.param(390, marks=pytest.mark.search)])
def test_awkward_keys_keep_the_layout(width: int, chromium: Any, tmp_path: Path) -> None:
    data = {"constructor": "white", "__proto__": "transparent", "k" * 120: "v" * 300, "separator": "a\u2028b " * 30}
    script = "joinServer 0\njoinServer 1\njoinClient 5 0\n" + "".join(f"put 5 {k} {v}\n" for k, v in data.items())
    path = reported(script, tmp_path, "--gossip-interval", "0")
    with opened(chromium, path, viewport={"width": width, "height": 800}) as page:
        for key, value in data.items():
            page.locator("#lines button", has_text=key).click()
            shown_key, first, second = table(page)[1]
            assert (shown_key, first[:20], second) == (key, value[:20], "—")
            assert page.evaluate("getComputedStyle(table.querySelector('.value')).color") == "rgb(29, 36, 48)"
            for panel in ("html", "#details", "#table"):
                assert page.locator(panel).evaluate("node => node.scrollWidth <= node.clientWidth"), panel


@pytest.mark.long
def test_arbitrary_bytes(chromium: Any, tmp_path: Path) -> None:
    data = {b"": b"", b"two words": b" padded ", b"a\nb": b"x\ny", b"all": bytes(range(256))}
    trace, history = tmp_path / "trace", tmp_path / "history"
    with Run(f"--trace={trace}", f"--history={history}", trace=False) as cluster:
        cluster.join_server(0)
        cluster.join_client(5, 0)
        for key, value in data.items():
            cluster.put(5, key, value)
            cluster.get(5, key)
    path = make_report(tmp_path, trace, "--history", history, "--svg", tmp_path / "svg", "--shiviz", tmp_path / "log")
    ElementTree.parse(tmp_path / "svg")
    assert all(line.endswith("}") for line in (tmp_path / "log").read_text("utf-8").splitlines()[2::2])
    with opened(chromium, path) as page:
        assert page.locator("#verdict strong").inner_text() == "✓ valid"
        assert page.locator("#lines .answer").all_inner_texts()[:3] == [
            '"":""',
            '"two words":" padded "',
            r'"a\nb":"x\ny"',
        ]
        page.locator("#lines button", has_text='put 5 "two words" " padded "').click()
        page.click("text=the command")
        assert page.inner_text("#narration").endswith('tells client 5 to put "two words" = " padded ".')
        assert table(page)[1] == ['""', '""']
