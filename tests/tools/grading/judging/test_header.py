"""The settings in a script's header are applied, or else get a warning."""

from __future__ import annotations

import re

import pytest
from support.grades import SCRIPT, grade, hand_in

from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import SuiteError, read_suite

POINTS, HIDDEN = "#: points = 5\n", '#: visibility = "hidden"\n'
APPLIED = CaseSettings(points=5, visibility="hidden")


def read(folder, script):
    """Return the settings of a test, and the lines that its warnings name."""
    suite = read_suite(hand_in(folder, {"one.txt": script}))
    assert not suite.problems
    return suite.cases[0].settings, [int(re.search(r"one\.txt: line (\d+)", text)[1]) for text in suite.warnings]


@pytest.mark.parametrize(
    ("header", "warned"),
    [
        (POINTS + HIDDEN, []),
        (f" {POINTS}\t{HIDDEN}", []),
        (f"  # a note\n\n{POINTS}\xa0{HIDDEN}", []),
        (f"{POINTS}  #: why this test exists\n{HIDDEN}", [2]),
        (f"{POINTS}  #: points = 7\n  #: pionts = 3\n  #: runs = 0\n  #:\n{HIDDEN}", [2, 3, 4]),
        (f"  #: a note\n#: tags = [\n#: ]\n{POINTS}#: order = [\n{HIDDEN}", [1, 5]),
        (f"{POINTS}#: tags = [\n  #: ]\n{HIDDEN}", []),
    ],
)
def test_valid_settings_are_applied(header, warned, tmp_path):
    assert read(tmp_path, header + SCRIPT) == (APPLIED, warned)


def test_unindented_mistake_is_an_error(tmp_path):
    with pytest.raises(SuiteError, match="its header is not TOML"):
        read(tmp_path, f"#: why this test exists\n  {POINTS}{SCRIPT}")


def test_indented_note_does_not_hide_a_mistake(tmp_path):
    with pytest.raises(SuiteError, match="there is no setting 'pionts'"):
        read(tmp_path, f"#: pionts = 5\n  #: why this test exists\n{SCRIPT}")


def test_indented_setting_never_makes_a_test_unusable(tmp_path):
    hand_in(tmp_path, {"tests.toml": "[defaults]\nerrors = true\n"})
    header = f" {POINTS}#: errors = false\n{HIDDEN}"
    assert read(tmp_path, f"{header}{SCRIPT}nonsense\n") == (APPLIED.changed({"errors": True}), [2])


def test_indented_setting_makes_a_test_usable(tmp_path):
    assert read(tmp_path, f" #: a note\n #: errors = true\n{SCRIPT}nonsense\n") == (CaseSettings(errors=True), [1])


def test_setting_below_a_command(tmp_path):
    assert read(tmp_path, f"{SCRIPT}{POINTS}#: a note\n  {HIDDEN}") == (CaseSettings(), [5, 7])


@pytest.mark.long
def test_replay_warns_too(tmp_path):
    script = hand_in(tmp_path, {"one.txt": SCRIPT + POINTS}) / "one.txt"
    done = grade(script, "--master", "echo a:b", script="test.py")
    assert (done.returncode, done.stderr.startswith(f"warning: {script}: line 5 ")) == (0, True), done
