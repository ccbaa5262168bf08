"""The master never reads its own output as a script."""

import json
import shlex
import subprocess

import pytest

from scripts.dev.driver import LIMIT_SECONDS, command

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 a 1\nget 5 a\n"


@pytest.fixture
def shell(tmp_path):
    """Run the master with these arguments and redirections, beside a.txt and out.txt. Return all that it wrote."""

    def run(arguments, old_output="nonsense\n"):
        (tmp_path / "a.txt").write_text(SCRIPT)
        (tmp_path / "out.txt").write_text(old_output)
        line = f"ulimit -f 200; exec {shlex.join(command())} {arguments}"  # a loop can't fill the disk
        done = subprocess.run(
            ["sh", "-c", line], input="", capture_output=True, text=True, cwd=tmp_path, timeout=LIMIT_SECONDS
        )
        return done.returncode, ((tmp_path / "out.txt").read_text() + done.stdout + done.stderr).splitlines()

    return run


def kinds(lines):
    return [line.partition(": skipped")[0] for line in lines]


def test_emptied_script_is_skipped_with_a_warning(shell):
    _, lines = shell("--json *.txt > out.txt")  # its header is printed before any script is opened
    (warning,) = [reply for reply in map(json.loads, lines) if reply["type"] == "warning"]
    assert warning["error"].startswith("out.txt: ")
    assert warning["file"] == "out.txt"
    status, lines = shell("*.txt > out.txt 2>&1")
    assert (status, kinds(lines)) == (0, ["a:1", "warning: out.txt"])


def test_skipped_standard_input_has_no_file(shell):
    _, lines = shell("--json a.txt - < out.txt >> out.txt", old_output="{}\n")
    skipped = json.loads(lines[-1])
    assert skipped["error"].startswith("standard input: skipped")
    assert "file" not in skipped


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "name"),
    [
        ("out.txt a.txt >> out.txt", "out.txt"),
        ("./out.txt a.txt 2>> out.txt", "./out.txt"),
        ("- a.txt < out.txt >> out.txt 2>&1", "standard input"),
    ],
)
def test_appended_script_is_skipped_with_an_error(arguments, name, shell):
    status, lines = shell(arguments)
    assert (status, sorted(kinds(lines))) == (1, ["a:1", f"error: {name}", "nonsense"])


@pytest.mark.long
@pytest.mark.parametrize("arguments", ["a.txt < out.txt >> out.txt", "/dev/null a.txt - < /dev/null 2> /dev/null"])
def test_unread_input_and_devices_may_be_outputs(arguments, shell):
    assert shell(arguments, old_output="") == (0, ["a:1"])


@pytest.mark.long
def test_history_may_go_to_redirected_stderr(shell):
    status, (*history, printed) = shell("a.txt --history /dev/stderr 2> out.txt")
    assert (status, json.loads(history[-1])["f"], printed) == (0, "get", "a:1")


@pytest.mark.long
def test_prompt_does_not_run_its_output(tmp_path):
    from support.terminal import Terminal

    with Terminal(tmp_path, stdout=tmp_path / "out.txt") as terminal:
        error, *_ = terminal.do("run ~/out.txt")
    assert error.startswith("error: run: ~/out.txt: ")
