"""A script behaves the same however an editor saved it."""

import io
import sys
from collections.abc import Iterator
from functools import cache
from itertools import product
from pathlib import Path

import pytest
from support import forking, tiers

from base.system import text
from control.language import line_reader
from control.language.script_reader import Script, ScriptStep
from scripts.dev.driver import ROOT, run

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
    "concatenated": (MARK + CLEAN.replace("put 5 colour", f"{MARK}put 5 colour")).encode(),
    "in UTF-16": CLEAN.encode("utf-16"),
    "in UTF-32": CLEAN.encode("utf-32"),
    "with CRLF": CLEAN.replace("\n", "\r\n").encode(),
    "with CR alone": CLEAN.replace("\n", "\r").encode(),
    "with CR alone and a last LF": CLEAN.rstrip().replace("\n", "\r").encode() + b"\n",
    "with a mark and CR alone": (MARK + CLEAN).replace("\n", "\r").encode(),
    "with Ctrl-Z": CLEAN.encode() + b"\x1a",
    "with Ctrl-Z and CRLF": CLEAN.encode() + b"\x1a\r\n",
    "without a last line end": CLEAN.rstrip().encode(),
    "in capitals": CLEAN.replace("join", "JOIN").replace("get", "Get").encode(),
    "with Unicode whitespace": CLEAN.replace("Server 0", "Server\u3000 0")
    .replace("get 5 c", "\xa0get\u20025\xa0c")
    .encode(),
    "with page breaks": CLEAN.replace("put 5 name", "\fput 5 name").encode(),
}


@cache
def outcomes(script: bytes) -> bytes:
    command = [sys.executable, str(ROOT / "scripts" / "outcomes.py"), "--json", "-"]
    return forking.run(command, input=script, capture_output=True, check=True).stdout


@pytest.mark.long
@tiers.parametrize("how", ci=["concatenated", "in capitals", "with Unicode whitespace"], search=SAVED)
def test_saved_script_runs(how: str) -> None:
    """Check standard input and `outcomes`. tests/test_every_reader.py has the other entry points."""
    piped = run(saved := SAVED[how])
    assert (piped.stdout.decode(), piped.errors, piped.status) == (PRINTED, [], 0)
    assert outcomes(saved) == outcomes(CLEAN.encode())


@pytest.mark.parametrize(
    ("begin", "named"),
    [(b"\x1f\x8b", "gzip"), (text.BOM + b"<html>", "HTML"), (b"PK\x03\x04", "zip"), (b"{\\rtf1", "Rich")],
)
def test_non_text_is_not_executed(begin: bytes, named: str) -> None:
    result = run(begin + b"\n" + CLEAN.encode())
    assert (result.stdout, result.status, len(result.errors)) == (b"", 1, 1)
    assert named in result.errors[0]


def test_values_are_unchanged() -> None:
    value = "\u200b a\xa0b \x1b[31m c"
    result = run(f"joinServer 0\njoinClient 5 0\nput 5 k {value}\nget 5 k\n")
    assert (result.stdout.decode(), result.errors) == (f"k:{value}\n", [])


def saved_forms(source: str) -> Iterator[bytes]:
    """Encode a text with every combination of byte-order mark, encoding, line ending and end of file."""
    encodings = ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be")
    endings = ("", "\n", "\x1a", "\n\x1a", "\x1a\n", "\n\x1a\n")
    for mark, encoding, newline, end in product(("", MARK), encodings, ("\n", "\r\n", "\r"), endings):
        if mark or encoding == "utf-8":  # other encodings are recognized only by their mark
            yield (mark + source.rstrip() + end).replace("\n", newline).encode(encoding)


def read_script(data: bytes, path: Path) -> tuple[list[ScriptStep], str]:
    """Return the steps of a script, and the reader's failure."""
    path.write_bytes(data)
    with path.open("rb") as file:
        script = Script(file.fileno(), "line")
        return list(iter(script.next, None)), script.failure


@pytest.mark.long
@pytest.mark.parametrize("read_bytes", [1, 3, 4096])
@pytest.mark.parametrize(
    "source",
    [CLEAN, CLEAN.partition("\n")[2], CLEAN + MARK + CLEAN],
    ids=["comment first", "command first", "concatenated"],
)
def test_all_saved_forms_combine(source: str, read_bytes: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(line_reader, "READ_BYTES", read_bytes)
    clean = source.replace(MARK, "").encode()
    steps, _ = read_script(clean, tmp_path / "script")
    assert steps and all(step.command for step in steps)
    for saved in saved_forms(source):
        assert read_script(saved, tmp_path / "script") == (steps, ""), saved
        assert text.clean(saved).rstrip(b"\n") == clean.rstrip(b"\n")
        assert b"".join(text.lines_of(io.BytesIO(saved))).rstrip(b"\n") == clean.rstrip(b"\n")


@pytest.mark.long
@pytest.mark.parametrize("read_bytes", [1, 3, 4096])
@pytest.mark.parametrize(
    "start", ["<html>", "<!DOCTYPE html>", " \n" * 50 + "<HTML", "{\\rtf1"], ids=["html", "doctype", "padded", "rtf"]
)
def test_markup_is_refused_in_all_forms(
    start: str, read_bytes: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(line_reader, "READ_BYTES", read_bytes)
    for saved in saved_forms(f"{start}\n{CLEAN}"):
        steps, failure = read_script(saved, tmp_path / "script")
        assert steps == [] and "plain text" in failure, saved
