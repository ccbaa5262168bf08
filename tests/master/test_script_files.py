"""Scripts that are given as file arguments."""

import os
import subprocess
from pathlib import Path

import pytest
from support.background import running

from scripts.dev.driver import LIMIT_SECONDS, Result, command, run

PAIR = "joinServer 0\njoinClient 5 0\n"


def test_files_and_stdin(tmp_path: Path) -> None:
    first, second = tmp_path / "first", tmp_path / "second script"
    first.write_text(f"{PAIR}nonsense\nput 5 k v")  # the unterminated last line must not join the next file
    second.write_text("get 5 k\n\nnonsense\n")
    result = run("get 5 k\nnonsense\nput 5 l w\n", str(first), "-", str(second), str(second))
    assert result.stdout == b"k:v\n" * 3
    assert [error.partition(" unknown")[0] for error in result.errors] == [
        f"error: {first}: line 3:",
        "error: line 2:",
        f"error: {second}: line 3:",
        f"error: {second}: line 3:",
    ]
    assert result.status == 1


def test_stdin_is_not_read(tmp_path: Path) -> None:
    script = tmp_path / "script"
    script.write_text(f"{PAIR}put 5 k v\nget 5 k\n")
    assert run("get 5 k\nget 5 k\n", str(script)) == Result(b"k:v\n", "", 0)


@pytest.mark.parametrize("missing", ["no such file", "."])
def test_unreadable_file(tmp_path: Path, missing: str) -> None:
    script = tmp_path / "script"
    script.write_text(f"{PAIR}get 5 k\n")
    result = run("", str(script), missing, cwd=tmp_path)
    assert (result.stdout, result.status) == (b"", 2)
    assert len(result.errors) == 1
    assert result.stderr.startswith(f"error: {missing}: ")


@pytest.mark.parametrize("missing", [True, False])
def test_control_characters_in_name(tmp_path: Path, missing: bool) -> None:
    script = tmp_path / "one\ntwo\x1b[2J"
    if not missing:
        script.write_text("nonsense\n")
    result = run("", str(script))
    assert (result.stdout, result.status) == (b"", 2 if missing else 1)
    (error,) = result.errors
    assert error.startswith(f"error: {tmp_path}/one\\ntwo\\x1b[2J: ")


@pytest.mark.long
def test_more_files_than_descriptors(tmp_path: Path) -> None:
    """The count also exceeds the descriptor limit of select()."""
    names = []
    for number in range(1100):
        names.append(str(tmp_path / f"{number}.txt"))
        Path(names[-1]).write_text("# nothing\n")
    (tmp_path / "last.txt").write_text(f"{PAIR}put 5 k v\nget 5 k\n")
    for limit in (64, 4000):
        limited = ("sh", "-c", f'ulimit -n {limit} && exec "$@"', "sh")
        assert run("", *names, str(tmp_path / "last.txt"), prefix=limited) == Result(b"k:v\n", "", 0)


def test_file_removed_after_start(tmp_path: Path) -> None:
    first, second, third = tmp_path / "first", tmp_path / "second", tmp_path / "third"
    os.mkfifo(first)
    second.write_text("nonsense\n")
    third.write_text("get 5 k\n")
    argv = command(str(first), str(second), str(third))
    with running(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as master:
        with first.open("w") as writer:  # from here on the first is being read
            second.unlink()
            writer.write(f"{PAIR}put 5 k v\n")
        stdout, stderr = master.communicate(timeout=LIMIT_SECONDS)
    assert (stdout, master.returncode) == (b"k:v\n", 1)
    assert stderr.decode() == f"error: {second}: No such file or directory\n"
