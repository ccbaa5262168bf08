"""The replay of a saved failure judges as the search did."""

import html
import re
import shlex
import sys
from pathlib import Path

import pytest
from support import forking
from support.grades import hand_in

from scripts.dev.driver import LIMIT_SECONDS, ROOT

pytestmark = pytest.mark.long

FORGETFUL = """\
#!/bin/sh
exec awk '
$1 == "put" { if (!($3 in store)) keys[++count] = $3; store[$3] = $4 }
$1 == "killServer" { split("", store); count = 0 }
$1 == "get" { print $3 ":" (($3 in store) ? store[$3] : "ERR_KEY") }
$1 == "printStore" { for (i = 1; i <= count; i++) print keys[i] ":" store[keys[i]] }'
"""
"""Each failure is rerun many times, and awk starts much faster than Python."""
REVIVAL = "joinServer 0\njoinClient 5 0\nput 5 k v\nkillServer 0\njoinServer 0\nprintStore 0\n"
DURABLE, ERRORS, COMMENTS = "#: durable = true\n", "#: errors = true\n", "#: comments = true\n"
OTHERS = '#: timeout = 30.0\n#: pattern = "(?P<key>\\\\w+):(?P<value>.*)"\n#: per_line = 0.001\n'


def failing_run(folder: Path, *options: str | Path, suite: bool = True) -> str:
    argv = [sys.executable, ROOT / "scripts" / "test.py", "--scripts=0", "--shrink-time=0", "--jobs=1", *options]
    argv += ["--tests=suite"] if suite else []
    done = forking.run(argv, cwd=folder, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
    assert (done.returncode, done.stderr) == (1, ""), done.stdout
    return done.stdout


@pytest.mark.parametrize(
    ("start", "settings", "options", "header"),
    [
        pytest.param(DURABLE + ERRORS + "#: points = 2\n", "", ["--shrink-time=600"], DURABLE, id="header"),
        pytest.param("", "[tests.one]\ndurable = true", [], DURABLE, id="table", marks=pytest.mark.search),
        pytest.param(DURABLE, "[tests.durability]\ndurable = false", [], DURABLE, id="table of a namesake"),
        pytest.param(OTHERS + DURABLE, "", [], OTHERS + DURABLE, id="several", marks=pytest.mark.search),
        pytest.param(DURABLE + ERRORS + "nonsense\n", "", [], DURABLE + ERRORS, id="errors"),
        pytest.param(DURABLE + COMMENTS, "", [], DURABLE + COMMENTS, id="comments", marks=pytest.mark.search),
        pytest.param("", "[defaults]\ndurable = true", [], DURABLE, id="default", marks=pytest.mark.search),
        pytest.param("", "", ["--durable"], DURABLE, id="option", marks=pytest.mark.search),
    ],
)
def test_saved_failure_has_its_settings(tmp_path: Path, start: str, settings: str, options: list, header: str) -> None:
    hand_in(
        tmp_path / "suite", {"one.txt": start + REVIVAL, "durability.txt": "joinServer 0\n", "tests.toml": settings}
    )
    hand_in(tmp_path, {"master": FORGETFUL})
    report = failing_run(tmp_path, *options)
    saved = tmp_path / "failures" / "durability.txt"
    lines = saved.read_text().splitlines()
    assert [line for line in lines if line.startswith("#:")] == header.splitlines()
    *_, marked = re.findall(r"^> +(\d+)  printStore 0", report, re.MULTILINE)
    assert lines[int(marked) - 1] == "printStore 0"
    *_, explanation = re.findall(r", saved as .*\n(.*)\n(?:.+\n)*\n +1  ", report)  # of the last script that is shown
    assert explanation.startswith(f"Line {marked} printed") and explanation in saved.with_suffix(".html").read_text()
    assert failing_run(tmp_path, saved, suite=False).splitlines()[1] == explanation
    if settings:  # They must not override the header.
        assert failing_run(tmp_path, saved).splitlines()[1] == explanation


def test_strict_failure_is_replayed_strictly(tmp_path: Path) -> None:
    hand_in(tmp_path / "suite", {"one.txt": "joinServer 0\njoinClient 5 0\nput 5 b v1\nput 5 a v2\nprintStore 0\n"})
    hand_in(tmp_path, {"master": FORGETFUL})
    failing_run(tmp_path, "--strict")
    assert failing_run(tmp_path, "failures/unexpected-output.txt", suite=False).startswith("Unexpected output")


def test_lenient_settings_of_a_replay_do_not_hide_the_failure(tmp_path: Path) -> None:
    hand_in(tmp_path / "suite", {"one.txt": REVIVAL.replace("printStore 0", "createConnection 5 0\nget 5 k")})
    hand_in(tmp_path, {"master": FORGETFUL, "tests.toml": "[defaults]\nallow_err_key = true\n"})
    failing_run(tmp_path)
    failing_run(tmp_path, "failures/err-key-instead-of-err-dep.txt", suite=False)


def test_each_failed_test_is_explained_and_replayed_as_printed(tmp_path: Path) -> None:
    """Two bugs cause the same kind of failure: the program shortens values, and changes their case."""
    start = "# A title\njoinServer 0\njoinClient 5 0\n"
    values = {"long value": "abcdefghijk", "upper.case": "A", "plain": "a"}
    hand_in(tmp_path / "suite", {f"{name}.txt": f"{start}put 5 k {text}\nget 5 k\n" for name, text in values.items()})
    hand_in(tmp_path, {"my store": FORGETFUL.replace("= $4", "= tolower(substr($4, 1, 9))")})
    report = failing_run(tmp_path, "--timeout=30", "--master", shlex.join(["sh", "my store"]))
    listed = re.findall(r" in .*, saved as (.*)\n(.*)", report) + re.findall(r"^  (\S+\.txt): .*?: (.*)", report, re.M)
    assert sorted(path for path, _ in listed) == ["failures/long value.txt", "failures/upper.case.txt"]
    (command,) = {*re.findall("^Fix this one first: (.*) failures/[a-z-]+.txt$", report, re.MULTILINE)}
    together = failing_run(tmp_path, *shlex.split(command)[2:], *(path for path, _ in listed))
    for path, explanation in listed:
        assert explanation in together
        *_, script = argv = shlex.split(f"{command} --shrink-time=0 {shlex.quote(path)}")
        done = forking.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
        assert done.returncode == 1 and explanation in done.stdout.splitlines()[1]
        page = html.unescape((tmp_path / script).with_suffix(".html").read_text("utf-8"))
        assert all(sentence in page for sentence in explanation.split(". "))


def test_long_script_is_shown_in_part(tmp_path: Path) -> None:
    padding = "".join(f"put 5 other {number}\n" for number in range(100))
    script = DURABLE + REVIVAL.replace("put 5 k v\n", "put 5 k v\n" + padding).replace("printStore 0", "get 5 k")
    hand_in(
        tmp_path,
        {"master": FORGETFUL, "long.txt": script.replace("get", "createConnection 5 0\nget")},
    )
    report = failing_run(tmp_path, "long.txt", suite=False)
    assert "   4  put 5 k v\n" in report and "\n>108  get 5 k" in report
    assert "other" not in report and "of the script's 107 lines are shown" in report
