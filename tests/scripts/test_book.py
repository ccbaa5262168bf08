"""The documentation site, opened offline from the file system in a real browser."""

import re
import subprocess
import sys
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import pytest

from scripts import book
from scripts.dev.driver import ROOT

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(
        find_spec("mkdocs") is None, reason="needs MkDocs: pip install -r scripts/requirements-book.txt"
    ),
]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("book")
    command = [sys.executable, str(ROOT / "scripts" / "book.py"), "-o", str(folder)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return folder


@pytest.fixture
def page(chromium: Any, site: Path) -> Iterator[Any]:
    """Open the front page offline. Any external request or script error fails the test."""
    context = chromium.new_context(offline=True)
    opened = context.new_page()
    opened.set_default_timeout(20_000)
    errors: list[str] = []
    opened.on("pageerror", lambda error: errors.append(str(error)))
    opened.on(
        "request",
        lambda request: None if request.url.startswith(("blob:", site.as_uri())) else errors.append(request.url),
    )
    opened.goto((site / "index.html").as_uri())
    yield opened
    assert errors == []
    context.close()


def test_has_all_pages(site: Path) -> None:
    pages = [*ROOT.glob("docs/**/*.md"), ROOT / "CONTRIBUTING.md", ROOT / "CHANGELOG.md"]
    for source in pages:
        assert (site / source.relative_to(ROOT)).with_suffix(".html").exists(), source


def test_loads_no_external_resources(site: Path) -> None:
    for path in site.glob("**/*.html"):
        fetched = re.findall(
            r"<(?:script|img|link|iframe)\b[^>]*?\b(?:src|href)=[\"']?(https?:[^\"' >]+)", path.read_text()
        )
        assert fetched == [], path


def test_offline_search_finds_words_and_options(page: Any) -> None:
    field = page.locator("[data-md-component=search-query]")
    for query, found in (
        ("hybrid logical clock", "[href*='protocol.html']"),
        ("--fsync", "[href*='reference.html'] mark:text-is('fsync')"),
    ):
        field.fill(query[:-1])  # each key would start a search
        field.press(query[-1])
        page.wait_for_selector(f".md-search-result__item a{found}", state="attached")


def test_pipes_in_tables(site: Path) -> None:
    assert "<td><code>--fsync always|interval|never</code></td>" in (site / "docs/reference.html").read_text("utf-8")


def test_lists_keep_their_numbers_and_nesting(site: Path) -> None:
    assert '<ol start="2">' in (site / "docs/lessons/1-partition.html").read_text("utf-8")
    assert "Write a failing test:<ul>" in (site / "CONTRIBUTING.html").read_text("utf-8")


def test_navigation_and_folded_answers(page: Any) -> None:
    page.click("nav >> text=Session guarantees")
    page.wait_for_selector("h1:has-text('Session guarantees')")
    answer = page.locator("details:has-text('password:ERR_DEP')").first
    assert not answer.locator("pre").first.is_visible()
    answer.locator("summary").click()
    assert answer.locator("pre").first.is_visible()
    assert page.locator("img").first.evaluate("image => image.naturalWidth") > 0


def test_broken_links_fail_the_build(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    gather = book.gather
    links = ("nowhere.md", "README.md#nowhere", "/absolute.md", "#gone")

    def gather_and_spoil(pages: Path) -> None:
        gather(pages)
        with (pages / "CHANGELOG.md").open("a") as file:
            file.write("".join(f"\n[a link]({link})\n" for link in links))

    monkeypatch.setattr(book, "gather", gather_and_spoil)
    monkeypatch.setattr(sys, "argv", ["book.py", "-o", str(tmp_path / "site")])
    assert book.main() == 1
    stderr = capsys.readouterr().err
    assert [link for link in links if f"'{link}'" not in stderr] == []
