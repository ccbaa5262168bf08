"""The rule that keeps outputs from destroying inputs and scripts."""

import os
from pathlib import Path

import pytest

from control.output_paths import OutputError, check_outputs, holds_script

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 k v\n"


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def test_inputs_are_compared_by_identity() -> None:
    Path("class.csv").write_text("name\n")
    os.link("class.csv", "hard")
    os.symlink("class.csv", "soft")
    with open("class.csv") as file:
        for output, source in (("hard", "class.csv"), ("soft", "hard"), ("class.csv", file.fileno())):
            with pytest.raises(OutputError, match=f"^{output}: the output would overwrite an input of this run$"):
                check_outputs([None, output], inputs=[None, "missing", source])
    with pytest.raises(OutputError, match="an input"):
        check_outputs(scripts=["soft"], inputs=["class.csv"])


def test_earlier_outputs_and_devices_may_be_replaced() -> None:
    Path("marks.csv").write_text("name\n")
    Path("class.csv").write_text("name\n")
    os.mkfifo("pipe")
    check_outputs(["marks.csv", "new", *[os.devnull, "pipe"] * 2], inputs=["class.csv", os.devnull, "pipe"])
    assert sorted(os.listdir()) == ["class.csv", "marks.csv", "pipe"]


@pytest.mark.parametrize(("first", "second"), [("new", "./new"), ("new", "dangling"), ("old", "hard")])
def test_two_outputs_need_two_files(first: str, second: str) -> None:
    Path("old").touch()
    os.link("old", "hard")
    os.symlink("new", "dangling")
    with pytest.raises(OutputError, match=f"^{second}: two outputs would be written to this file$"):
        check_outputs([first], scripts=[second])


def test_only_a_script_replaces_a_script() -> None:
    Path("mine").write_text(SCRIPT)
    check_outputs(scripts=["mine"])
    with pytest.raises(OutputError, match=r"^mine: the output would overwrite this script$"):
        check_outputs(["mine"])


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (SCRIPT.encode("utf-16"), True),
        (SCRIPT.replace("\n", "\r").upper().encode("utf-8-sig"), True),
        (b"# comment\n\n" * 50 + b"\tjoinServer\xc2\xa00", True),
        (b"jionServer 1\n" + SCRIPT.encode(), True),
        (b"stabilize\nnonsense\nnonsense\n", True),
        (b"versions 0\nversions 5 k\n", True),
        (b'{"ids": [0], "f": "joinServer"}\n', True),
        (b"", False),
        (b"put:5\nget:ERR_KEY\n", False),
        (b"<!doctype html>\n" + SCRIPT.encode(), False),
        (b'{"history": 1}\n' + 5 * b'{"index": 0, "type": "invoke", "f": "put"}\n', False),
    ],
)
def test_scripts_are_recognized(content: bytes, expected: bool) -> None:
    Path("file").write_bytes(content)
    assert holds_script("file") == expected


@pytest.mark.parametrize(
    ("files", "folders", "message"),
    [
        (["missing/x"], [], "missing/x: No such file or directory"),
        (["dangling"], [], "dangling: No such file or directory"),
        (["new/deeper/x"], ["new"], "new/deeper/x: No such file or directory"),
        (["file/x"], [], "file/x: Not a directory"),
        (["."], [], ".: Is a directory"),
        (["new"], ["new"], "new: Is a directory"),
        ([], ["file"], "file: Not a directory"),
        pytest.param([], ["x" * 300], f"{'x' * 300}: File name too long", id="long name"),
        ([], ["file/x"], "file/x: Not a directory"),
    ],
)
def test_unwritable_paths(files: list[str], folders: list[str], message: str) -> None:
    Path("file").touch()
    os.symlink("missing/x", "dangling")
    with pytest.raises(OutputError) as raised:
        check_outputs(files, folders=folders)
    assert str(raised.value) == message


def test_files_may_lie_in_folders_that_the_run_creates() -> None:
    check_outputs(["new/x", "new/deeper/x"], folders=["new/deeper", None])
    assert os.listdir() == []
