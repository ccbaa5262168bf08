"""The prompt's history file, as other editors save it or a full disk leaves it."""

from pathlib import Path

import pytest
from support.terminal import Terminal

pytestmark = pytest.mark.long


def test_history_file_with_bom_and_crlf(tmp_path: Path) -> None:
    (tmp_path / "daadkvs").mkdir()
    (tmp_path / "daadkvs" / "history").write_bytes(b"\xef\xbb\xbfnonsense 1\r\njoinServer 0\r\nnonsense 2\r\n")
    up = "\x1b[A"
    with Terminal(tmp_path, environment={"XDG_STATE_HOME": str(tmp_path)}) as terminal:
        terminal.until_prompt()
        terminal.type(f"{up}\r")
        terminal.until_shown("error: unknown command: nonsense")
        terminal.until_prompt(2)
        terminal.type(f"{up}{up}{up}\r")
        terminal.until_prompt(3)
        assert [line for line in terminal.lines if "error" in line] == ["error: unknown command: nonsense"] * 2
        assert terminal.process.poll() is None
        assert terminal.end("exit\r") == 1


def test_history_file_without_last_newline(tmp_path: Path) -> None:
    history = tmp_path / "daadkvs" / "history"
    history.parent.mkdir()
    history.write_text("status\nput 5 colour re")
    with Terminal(tmp_path, environment={"XDG_STATE_HOME": str(tmp_path)}) as terminal:
        terminal.do("stabilize")
    assert history.read_text() == "status\nput 5 colour re\nstabilize\nexit\n"
