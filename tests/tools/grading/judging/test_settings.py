"""Validation of grading settings."""

import pytest

from tools.grading.judging.settings import CaseSettings, SettingError, parse_settings


@pytest.mark.parametrize(
    ("given_settings", "why"),
    [
        ({"pionts": 1}, "there is no setting 'pionts'; there are allow_err_key, check, "),
        ({"points": "two"}, "points must be a number, not 'two'"),
        ({"points": -1}, "points must be at least 0, not -1.0"),
        ({"points": True}, "points must be a number, not True"),
        ({"runs": 1_000_000}, "runs must be less than a million, not 1000000"),
        ({"runs": 0}, "runs must be at least 1, not 0"),
        ({"runs": 1.5}, "runs must be a whole number, not 1.5"),
        ({"timeout": 0}, "timeout must be at least 0.001, not 0.0"),
        (
            {"visibility": "secret"},
            "visibility must be one of 'visible', 'hidden', 'after_due_date', 'after_published', not",
        ),
        ({"tags": "one"}, "tags must be a list of strings, not 'one'"),
        ({"conflicts": "first"}, "conflicts must be one of 'last put', 'any, but everywhere the same', not 'first'"),
        ({"pattern": "("}, "the pattern '(' is not a regular expression: "),
        ({"pattern": "(?P<key>.)"}, "the pattern '(?P<key>.)' is missing the group (?P<value>…)"),
    ],
)
def test_invalid_setting(given_settings: dict[str, object], why: str) -> None:
    with pytest.raises(SettingError) as refused:
        CaseSettings().changed(given_settings)
    assert str(refused.value).startswith(why)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("[defaults]\nfiles = 'a'\n", "files must be a list of strings, not 'a'"),
        ("[submissions.ann]\npoints = 3\n", "submission 'ann': there is no setting 'points'; there are build, "),
        ("[tests.one]\nbuild = 'make'\n", "test 'one': there is no setting 'build'; there are "),
        ("[default]\npoints = 3\n", "unknown table 'default'; the tables are [defaults], "),
        ("submissions = 3\n", "settings belong in tables [submissions.NAME]"),
        ("tests = 3\n", "settings belong in tables [tests.NAME]"),
        ("defaults = 3\n", "[defaults] must be a table"),
        ("a = " + "[" * 101, "nested more than 100 levels deep"),
        ("a = " + "{a = " * 5000, "nested more than 100 levels deep"),
        ("a." * 100_000 + "a = 1", "nested too deeply"),
        ("[defaults]\npoints = " + "9" * 400, "less than a million"),
        ("[defaults]\npoints = " + "9" * 5000, "digits"),
        ("[defaults]\npattern = '" + "(" * 5000 + "'", "not a regular expression"),
    ],
    ids=lambda text: text[:25],
)
def test_invalid_file(text: str, why: str) -> None:
    with pytest.raises(SettingError) as refused:
        parse_settings(text)
    assert why in str(refused.value)
