"""The settings in a script's header are applied, or else the test is an error."""

import pytest
from support.grades import SCRIPT, grade, hand_in

from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import SuiteError, read_suite

POINTS, HIDDEN = "#: points = 5\n", '#: visibility = "hidden"\n'
APPLIED = CaseSettings(points=5, visibility="hidden")


@pytest.mark.parametrize(
    "header",
    [
        POINTS + HIDDEN,
        f" {POINTS}\t{HIDDEN}",
        f"  # a note\n\n{POINTS}\xa0{HIDDEN}",
        f"{POINTS}#: tags = [\n  #: ]\n#:\n{HIDDEN}",
    ],
)
def test_valid_settings_are_applied(header, tmp_path):
    suite = read_suite(hand_in(tmp_path, {"one.txt": header + SCRIPT}))
    assert (suite.cases[0].settings, suite.problems, suite.warnings) == (APPLIED, (), ())


@pytest.mark.parametrize(
    ("script", "cause"),
    [
        (f"  # a note\n#: why this test exists\n{SCRIPT}", "its header is not TOML: .* line 2"),
        (f"  # a note\n#: visibilty = 'hidden'\n{SCRIPT}", "there is no setting 'visibilty'"),
        (f"  #: visibility = 'hiden'\n{SCRIPT}", "visibility must be one of"),
        (f"{POINTS}  {POINTS}{SCRIPT}", "its header is not TOML"),
        (f"{SCRIPT}  {HIDDEN}", "line 5 .* belongs above the first command"),
        (f"{SCRIPT}#: hidden\n", "line 5 .* belongs above the first command"),
    ],
)
def test_unusable_line_is_an_error(script, cause, tmp_path):
    with pytest.raises(SuiteError, match=cause):
        read_suite(hand_in(tmp_path, {"one.txt": script}))


def test_settings_for_a_misspelt_test_stop_the_suite(tmp_path):
    hand_in(tmp_path, {"secret.txt": SCRIPT, "tests.toml": "[tests.secert]\nvisibility = 'hidden'\n"})
    with pytest.raises(SuiteError, match="there is no test 'secert'"):
        read_suite(tmp_path)


@pytest.mark.long
def test_replay_refuses_too(tmp_path):
    script = hand_in(tmp_path, {"one.txt": SCRIPT + POINTS}) / "one.txt"
    done = grade(script, "--master", "echo a:b", script="test.py")
    assert (done.returncode, done.stderr.startswith(f"error: {script}: line 5 ")) == (2, True), done
