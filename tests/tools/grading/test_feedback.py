"""The page that a student gets back says what was wrong and why, and is valid whatever the answers contain."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from support.grades import grade, hand_in

from tools.dev.browser import opened

SCRIPT = """\
joinServer 0
joinServer 1
joinClient 5 0
put 5 a old
stabilize
breakConnection 0 1
put 5 a new
createConnection 5 1
breakConnection 5 0
get 5 a
printStore 0
"""


def page(tests: Path, answers: str | bytes) -> Path:
    """The page of a program that prints this, whatever the script."""
    tests.mkdir(exist_ok=True)
    (tests / "answers.txt").write_text(SCRIPT)
    ann = hand_in(tests.parent / "ann", {"master": "#!/bin/sh\ncat answers\n", "answers": answers})
    done = grade(tests, "--submissions", ann, "--feedback", tests.parent / "pages", "--quiet")
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    (found,) = (tests.parent / "pages").iterdir()
    assert found.name == "ann.html"
    return found


def text_of(found: Path) -> str:
    """All text of a page, which is well-formed."""
    return "".join(ElementTree.fromstring(found.read_bytes()).itertext())


def test_it_shows_the_answers_the_reasons_and_the_run(tmp_path: Path) -> None:
    hand_in(tmp_path / "tests", {"secret.txt": "#: visibility = 'hidden'\n" + SCRIPT})
    said = text_of(page(tmp_path / "tests", "a:old\na:old\n"))
    assert "ann: 0 of 2 points" in said
    assert "1 hidden test counts as well." in said and "secret" not in said
    assert "Client 5 had itself put a = new in line 7." in said
    assert "✗ old, not ERR_DEP" in said  # in the picture
    assert "✗ printStore 0" in said


def test_answers_without_keys_are_shown_with_them(tmp_path: Path) -> None:
    hand_in(tmp_path / "tests", {"tests.toml": "[submissions.ann]\npattern = '^(?P<value>.*)$'\n"})
    said = text_of(page(tmp_path / "tests", "old\nnew\n"))
    assert "ann: 0.5 of 1 points" in said
    assert "a:old" in said and "✗ old, not ERR_DEP" in said


def test_there_is_no_picture_of_a_run_that_would_be_wrong_here(tmp_path: Path) -> None:
    hand_in(tmp_path / "tests", {"answers.out": "a:new\na:new\n"})
    found = page(tmp_path / "tests", "a:old\na:new\n")
    assert "a:old" in text_of(found)
    assert b"<svg" not in found.read_bytes()


def test_it_is_valid_whatever_a_program_prints(tmp_path: Path) -> None:
    values = b"</code><script>&amp;\x00\x07\x1b[31m\xff\xfe\xef\xbf\xbe \xe2\x80\xa8 ]]> \"'"
    said = text_of(page(tmp_path / "tests", b"a:" + values + b"\na:" + values + b"\n"))
    assert "a:</code><script>&amp;\\x00\\x07\\x1b[31m\\udcff\\udcfe\\ufffe \\u2028 ]]> \"'" in said


@pytest.mark.long
def test_it_fits_a_phone_and_has_no_faults_that_axe_finds(tmp_path: Path, chromium: Any) -> None:
    pytest.importorskip("axe_playwright_python")
    from axe_playwright_python.sync_playwright import Axe

    found = page(tmp_path / "tests", "a:old\na:old\n")
    with opened(chromium, found, viewport={"width": 360, "height": 700}) as shown:
        assert shown.evaluate("document.documentElement.scrollWidth") <= 360
        assert [one["id"] for one in Axe().run(shown).response["violations"]] == []
