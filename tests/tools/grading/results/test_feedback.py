"""The feedback page explains wrong answers, and is valid whatever a program prints."""

import re
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from support.grades import grade, hand_in

from scripts.dev.browser import opened

pytestmark = pytest.mark.long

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


def page(tests: Path, answers: str | bytes, script: str = SCRIPT) -> Path:
    """Return the page of a program that prints one of these lines per question, and the rest for the last."""
    tests.mkdir(exist_ok=True)
    (tests / "answers.txt").write_text(script)
    total = len(re.findall("(?m)^(get|printStore)", script))
    program = "#!/bin/sh\nn=$(grep -cE '^(get|printStore)')\n"
    program += f"[ $n = {total} ] && exec cat answers\nhead -n $n answers\n"
    ann = hand_in(tests.parent / "ann", {"master": program, "answers": answers})
    done = grade(tests, "--submissions", ann, "--feedback", tests.parent / "pages", "--quiet")
    assert (done.returncode, done.stdout) == (0, "")
    assert re.fullmatch("(note: the runs shared .*\n)?(Needs your attention:\n.* machine was busy.*\n)?", done.stderr)
    (path,) = (tests.parent / "pages").glob("*.html")
    assert path.name == "ann.html"
    return path


def text_of(path: Path) -> str:
    """Return the text of a page, which must be well-formed XML."""
    return "".join(ElementTree.fromstring(path.read_bytes()).itertext())


def test_answers_reasons_and_diagram(tmp_path: Path) -> None:
    hand_in(tmp_path / "tests", {"secret.txt": "#: visibility = 'hidden'\n" + SCRIPT})
    text = text_of(page(tmp_path / "tests", "a:old\na:old\n"))
    assert "ann: 0 of 2 points" in text
    assert "1 hidden test counts as well: 0 of 1 points." in text and "secret" not in text
    assert "Client 5 wrote a = new in line 7, so" in text
    assert "✗ old, not ERR_DEP" in text  # in the diagram
    assert "✗ printStore 0" in text


def test_diagram_shows_only_the_students_answers(tmp_path: Path) -> None:
    script = "#: check = 'guarantees'\njoinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"
    script += "put 5 x mine\nput 6 x theirs\nstabilize\nget 5 x\nget 6 x\nprintStore 0\nget 5 y\n"
    path = page(tmp_path / "tests", "x:mine\nx:mine\nx:mine\ny:ERR_DEP\n", script)
    (svg,) = ElementTree.fromstring(path.read_bytes()).iter("{http://www.w3.org/2000/svg}svg")
    labels = [label.text for label in svg.iter("{http://www.w3.org/2000/svg}text")]
    assert labels.count("get x → mine") == 2 and "printStore 0: x:mine" in labels and "✗ ERR_DEP" in labels
    assert not re.search("(→|:|had) theirs|ERR_KEY", "\n".join(svg.itertext()))
    assert "✗ marks the first wrong one" in text_of(path) and "y:ERR_KEY would have been right" in text_of(path)


def test_pattern_is_suggested_only_to_the_teacher(tmp_path: Path) -> None:
    tests = hand_in(tmp_path / "tests", {"test.txt": SCRIPT})
    ann = hand_in(tmp_path / "ann", {"master": "#!/bin/sh\necho starting up; echo a:ERR_DEP; echo a:new\n"})
    assert "pattern = " in grade(tests, "--submissions", ann, "--feedback", tmp_path / "pages").stdout
    text = text_of(tmp_path / "pages" / "ann.html")
    assert "not an answer: output line 1 ('starting up')" in text and "pattern" not in text


def test_setup_is_discussed_only_with_the_teacher(tmp_path: Path) -> None:
    tests = hand_in(tmp_path / "tests", {"test.txt": SCRIPT})
    ann = hand_in(tmp_path / "ann", {"master.py": "import msgpack\n"})
    done = grade(tests, "--submissions", ann, "--feedback", tmp_path / "pages")
    advice = "autograder --requirements"
    assert advice in done.stdout + done.stderr and advice not in text_of(tmp_path / "pages" / "ann.html")


def test_omitted_keys_are_restored(tmp_path: Path) -> None:
    hand_in(tmp_path / "tests", {"tests.toml": "[submissions.ann]\npattern = '^(?P<value>.*)$'\n"})
    text = text_of(page(tmp_path / "tests", "old\nnew\n"))
    assert "ann: 0.5 of 1 points" in text
    assert "a:old" in text and "✗ old, not ERR_DEP" in text


def test_arbitrary_output_is_escaped(tmp_path: Path) -> None:
    values = b"</code><script>&amp;\x00\x07\x1b[31m\xff\xfe\xef\xbf\xbe \xe2\x80\xa8 ]]> \"'"
    text = text_of(page(tmp_path / "tests", b"a:" + values + b"\na:" + values + b"\n"))
    assert "a:</code><script>&amp;\\x00\\x07\\x1b[31m\\udcff\\udcfe\\ufffe \\u2028 ]]> \"'" in text


def test_fits_a_phone_and_is_accessible(tmp_path: Path, chromium: Any) -> None:
    pytest.importorskip("axe_playwright_python")
    from axe_playwright_python.sync_playwright import Axe

    path = page(tmp_path / "tests", "a:old\na:old\n")
    with opened(chromium, path, viewport={"width": 360, "height": 700}) as shown:
        assert shown.evaluate("document.documentElement.scrollWidth") <= 360
        cross = shown.locator("svg text", has_text="✗ get 5 a").bounding_box()
        assert cross["x"] + cross["width"] <= 360 and shown.get_by_text("Scroll the diagram").is_visible()
        assert [one["id"] for one in Axe().run(shown).response["violations"]] == []


def test_raw_output_is_shown(tmp_path: Path) -> None:
    text = text_of(page(tmp_path / "tests", "hello\na is old\n"))
    assert "Your program's output\nhello\na is old\n" in text
    assert "unmatchedhello" in text and "(nothing)" not in text


def test_long_values(tmp_path: Path) -> None:
    start = "x" * 600
    script = f"joinServer 0\njoinClient 5 0\nput 5 k {start}A\nget 5 k\n"
    text = text_of(page(tmp_path / "tests", f"k:{start}B\n", script))
    assert text.count("x… (603 characters)") == 2
    assert "xB (bytes 583–603 of 603)\ninstead of …" in text
    assert "The diagram shows" in text
    assert f"output\nk:{start}B\n" in text


def test_long_script(tmp_path: Path) -> None:
    text = text_of(page(tmp_path / "tests", "k:v\n" * 59, "joinServer 0\njoinClient 5 0\n" + "get 5 k\n" * 59))
    assert "58 more faults" in text and "… and 38 more wrong or missing answers." in text
    assert "This excerpt has 2 of the script's 61 commands" in text and ">   3  get 5 k  → k:v\n" in text


def test_lists_of_a_wrong_answer_count_their_rest(tmp_path: Path) -> None:
    script = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"
    script += "".join(f"put 5 k v{number}\n" for number in range(4)) + "get 6 k\n"
    script += "".join(f"put 5 key{number} v\n" for number in range(8)) + "printStore 0\n"
    text = text_of(page(tmp_path / "tests", "n" * 600 + "\nnoise" * 6 + "\nk:wrong\nk:v3\n", script))
    assert "n… (600 bytes)" in text
    assert "… and 2 more lines" in text
    assert "2 more correct answers" in text
    assert "… and 2 more sentences" in text


def test_long_build_output(tmp_path: Path) -> None:
    tests = hand_in(
        tmp_path / "tests", {"test.txt": SCRIPT, "tests.toml": "[submissions.ann]\nbuild = 'cat log; false'"}
    )
    handed_in = [
        hand_in(tmp_path / name, {"master": "#!/bin/sh\n", "log": "oops\n" * 10_000}) for name in ("ann", "bob")
    ]
    grade(tests, "--submissions", *handed_in, "--feedback", tmp_path / "pages")
    text = text_of(tmp_path / "pages" / "ann.html")
    assert "… (30,000 earlier characters)\n" in text
    assert text.partition("characters)")[2].count("oops\n") == 4000
