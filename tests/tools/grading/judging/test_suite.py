"""Reading a folder of tests."""

import json
import os
import re
from pathlib import Path

import pytest
from support.cases import case

from scripts.dev.driver import ROOT
from tools.grading.judging.allowed import Allowed
from tools.grading.judging.case import Case
from tools.grading.judging.suite import MAX_LINES, SuiteError, read_suite, write_template
from tools.grading.record.typed_json import from_json, to_json

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 k first\nput 5 k last\nget 5 k\n"


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    folder = tmp_path / "tests"
    folder.mkdir()
    for name in ("one.txt", "two.txt"):
        (folder / name).write_text(SCRIPT)
    return folder


def contents(folder: Path) -> tuple[list[str], list[str]]:
    """Return the names of a folder's tests, and its problems."""
    suite = read_suite(folder)
    return [test.name for test in suite.cases], [problem.replace(f"{folder}/", "") for problem in suite.problems]


@pytest.mark.parametrize("name", ["one.ans", "one.expected", "one.txt.out", "one.OUT", "one_expected.txt"])
def test_names_of_expected_outputs(tests: Path, name: str) -> None:
    (tests / name).write_text("k:first\n")
    assert contents(tests) == (["one", "two"], [])
    assert read_suite(tests).cases[0].allowed == Allowed.only([{b"k": b"k:first"}])


def test_template_overrides_no_points(tests: Path) -> None:
    (tests / "two.txt").write_text(f"#: points = 5\n{SCRIPT}")
    before = [test.settings for test in read_suite(tests).cases]
    path = write_template(tests)
    assert [test.settings for test in read_suite(tests).cases] == before
    path.write_text(path.read_text().replace("\n[defaults]\n", "\n[defaults]\npoints = 3\n"))
    assert [test.settings.points for test in read_suite(tests).cases] == [3, 5]


def test_template_lists_every_setting(tests: Path) -> None:
    """An installation has no manual. Each line is valid without its #."""
    path = write_template(tests)
    text = re.sub(r"(?m)^# (?=\w+ = )", "", path.read_text())
    documented = re.findall(r"(?m)^\| `(\w+)`", (ROOT / "docs" / "writing-tests.md").read_text("utf-8"))
    assert len(documented) > 10 and set(documented) <= set(re.findall(r"(?m)^(\w+) = ", text))
    path.write_text(text.replace('check = "outputs"', 'check = "guarantees"'))
    assert read_suite(tests).cases[0].settings.durable


@pytest.mark.parametrize("name", ["one.in", "Icon\r", 'a "b" \\ é.txt'])
def test_template_keeps_the_suite_readable(tests: Path, name: str) -> None:
    (tests / name).write_text(SCRIPT)
    before = contents(tests)
    write_template(tests)
    assert contents(tests) == before


@pytest.mark.parametrize("name", ["tests.toml", "Tests.toml"])
def test_template_keeps_existing_settings(tests: Path, name: str) -> None:
    (tests / name).write_text("[defaults]\npoints = 3\n")
    with pytest.raises(SuiteError, match="File exists"):
        write_template(tests)
    assert read_suite(tests).cases[0].settings.points == 3


def test_script_named_like_an_output(tests: Path) -> None:
    (tests / "one_out.txt").write_text(SCRIPT)
    (tests / "time-out.txt").write_text(SCRIPT)
    assert contents(tests) == (["one", "one_out", "time-out", "two"], [])


def test_unusable_outputs_are_reported(tests: Path) -> None:
    for name in ("one.out", "one.ans", "three.out"):
        (tests / name).write_text("k:last\n")
    (tests / "output").mkdir()
    assert contents(tests) == (
        ["two"],
        [
            "three.out: there is no script for this expected output",
            "output: not used; put each expected output next to its script, as NAME.out",
            "one.txt: it has several expected outputs: one.ans, one.out",
        ],
    )


def test_input_and_output_folders(tests: Path) -> None:
    (tests.parent / "output").mkdir()
    scripts = tests.rename(tests.parent / "input")
    assert read_suite(scripts).problems[0].startswith(f"{tests.parent}/output: not used")
    with pytest.raises(SuiteError, match=f"did you mean {scripts}"):
        read_suite(tests.parent)


def test_settings_file_name_ignores_case(tests: Path) -> None:
    (tests / "Tests.toml").write_text("[defaults]\npoints = 3\n")
    assert [test.settings.points for test in read_suite(tests).cases] == [3, 3]
    if not (tests / "tests.toml").exists():  # the file system is case-sensitive
        (tests / "tests.toml").touch()
        with pytest.raises(SuiteError, match="keep only one"):
            read_suite(tests)


def test_oversized_settings(tests: Path) -> None:
    (tests / "tests.toml").touch()
    os.truncate(tests / "tests.toml", 2 << 30)
    with pytest.raises(SuiteError, match="larger than the limit of 1 MiB"):
        read_suite(tests)


@pytest.mark.parametrize("name", ["one.txt", "one.out"])
def test_oversized_test_is_skipped(tests: Path, name: str) -> None:
    (tests / name).write_text("\n" * (MAX_LINES + 1))
    assert contents(tests) == (["two"], [f"{name}: the file is longer than the limit of 250,000 lines"])
    os.truncate(tests / name, 2 << 30)
    assert contents(tests) == (["two"], [f"{name}: the file is larger than the limit of 128 MiB"])


def test_deeply_nested_header(tests: Path) -> None:
    (tests / "one.txt").write_text("#: tags = " + "[" * 5000)
    assert contents(tests) == (["two"], ["one.txt: its header is not TOML: nested more than 100 levels deep"])


def test_case_survives_json() -> None:
    script = b"joinServer 0\njoinClient 5 0\nput 5 \xff\xfe caf\xe9\nget 5 \xff\xfe\nprintStore 0"
    test = case(script, tags=["a", "b"], points=2)
    assert from_json(Case, json.loads(json.dumps(to_json(test, Path()))), Path()) == test


def test_hint_for_assignment_folder(tmp_path: Path) -> None:
    (tmp_path / "tests").mkdir()
    with pytest.raises(SuiteError, match=r"did you mean .*/tests\?"):
        read_suite(tmp_path)


def test_scripts_with_one_name(tests: Path) -> None:
    for name in ("caf\u00e9.txt", "cafe\u0301.txt"):
        (tests / name).write_text(SCRIPT)
    if len([*tests.iterdir()]) < 4:
        pytest.skip("not applicable: this file system normalizes names")
    assert contents(tests) == (["caf\u00e9", "one", "two"], ["caf\u00e9.txt: another script has the same name"])
