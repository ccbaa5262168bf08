"""Scripts as people bring them: copied from a page, or saved by any editor. What a clean one prints is printed."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tools.dev.driver import ROOT, run

CLEAN = """\
# One server, one client
joinServer 0
joinClient 5 0
put 5 colour red
put 5 name Zoë
get 5 colour
get 5 name
printStore 0
"""
PRINTED = "colour:red\nname:Zoë\ncolour:red\nname:Zoë\n"
MARK = "\ufeff"

SAVED = {
    "with a mark": (MARK + CLEAN).encode(),
    "put together": (MARK + CLEAN.replace("put 5 colour", f"{MARK}put 5 colour")).encode(),
    "in UTF-16": CLEAN.encode("utf-16"),
    "in UTF-32": CLEAN.encode("utf-32"),
    "with CRLF": CLEAN.replace("\n", "\r\n").encode(),
    "with CR alone": CLEAN.replace("\n", "\r").encode(),
    "with Ctrl-Z": CLEAN.encode() + b"\x1a",
    "without a last line end": CLEAN.rstrip().encode(),
    "in capitals": CLEAN.replace("join", "JOIN").replace("get", "Get").encode(),
    "with other blanks": CLEAN.replace("Server 0", "Server\u3000 0").replace("get 5 c", "\xa0get\u20025\xa0c").encode(),
    "with page breaks": CLEAN.replace("put 5 name", "\fput 5 name").encode(),
}


@pytest.mark.long
@pytest.mark.parametrize("saved", SAVED.values(), ids=SAVED)
def test_an_ordinary_file_gives_what_a_clean_one_gives(saved: bytes, tmp_path: Path) -> None:
    """From standard input, and from a file; and what it can print is the same."""
    piped = run(saved)
    assert (piped.stdout.decode(), piped.errors, piped.status) == (PRINTED, [], 0)
    (tmp_path / "script.txt").write_bytes(saved)
    named = run("", str(tmp_path / "script.txt"))
    assert (named.stdout, named.errors, named.status) == (piped.stdout, [], 0)
    command = [sys.executable, str(ROOT / "scripts" / "outcomes.py"), "--json", "-"]
    found = [subprocess.run(command, input=data, capture_output=True, check=True) for data in (saved, CLEAN.encode())]
    assert found[0].stdout == found[1].stdout


@pytest.mark.parametrize(
    ("changed", "advice"),
    [
        (CLEAN.replace("\n", "\n> "), "leave out the signs in front of the lines"),
        (f"```\n{CLEAN}```\n", "leave out the marks around code"),
        (CLEAN.replace("joinS", "1. joinS").replace("joinC", "2. joinC"), "leave out the line numbers"),
        (CLEAN.replace("joinServer 0", "joinServer(0)"), "put blanks between the words"),
        (CLEAN.replace("put 5 colour red", "put 5, colour, red"), "put blanks between the words"),
        (CLEAN.replace("Store 0", "Store 0 # all"), "a comment needs a line of its own"),
        (CLEAN.replace("joinServer 0", "joinServer ０"), "write ids in the digits 0 to 9"),
        (CLEAN.replace("joinClient", "join\u200bClient"), "U+200B (zero width space)"),
        (CLEAN.replace("joinServer", "daadkvs> joinServer"), "leave out the prompt"),
        (CLEAN.replace("joinServer 0\n", "joinServer 0; "), "each command needs a line of its own"),
        (CLEAN + "status\nexit\n", "it is a word of the prompt, not of scripts"),
    ],
)
def test_the_first_mistake_of_a_kind_names_its_cause(changed: str, advice: str) -> None:
    done = run(changed)
    assert done.status == 1
    assert len([error for error in done.errors if advice in error]) == 1
    assert all(error.startswith("error: line ") for error in done.errors)


@pytest.mark.parametrize(("begin", "named"), [(b"\x1f\x8b", "gzip"), (b"PK\x03\x04", "zip"), (b"{\\rtf1", "Rich")])
def test_of_what_is_no_text_nothing_is_carried_out(begin: bytes, named: str) -> None:
    done = run(begin + b"\n" + CLEAN.encode())
    assert (done.stdout, done.status, len(done.errors)) == (b"", 1, 1)
    assert named in done.errors[0]


def test_an_unseen_character_belongs_to_its_key_and_is_told_of_once() -> None:
    done = run(CLEAN.replace("get 5 colour", "get 5 colour\xa0\nget 5 colour\xa0"))
    assert done.stdout.decode().startswith("colour\xa0:ERR_KEY\ncolour\xa0:ERR_KEY\nname:Zoë\n")
    assert done.status == 0
    assert done.errors == [
        "warning: line 6: get: the key contains U+00A0 (no-break space), which nobody sees; it belongs to the key"
    ]


def test_values_stay_as_they_are() -> None:
    value = "\u200b a\xa0b \x1b[31m c"
    done = run(f"joinServer 0\njoinClient 5 0\nput 5 k {value}\nget 5 k\n")
    assert (done.stdout.decode(), done.errors) == (f"k:{value}\n", [])


def test_a_folder_below_home_is_meant_by_a_tilde(tmp_path: Path) -> None:
    home = {"HOME": str(tmp_path)}
    assert run("joinServer 0\n", "--data-dir=~/kept", environment=home, cwd=tmp_path).errors == []
    assert (tmp_path / "kept").is_dir()
    assert not (tmp_path / "~").exists()


def test_a_long_dash_is_no_option() -> None:
    done = run("", "–-gossip-interval", "0")
    assert done.status == 2
    assert "long dash" in done.stderr
