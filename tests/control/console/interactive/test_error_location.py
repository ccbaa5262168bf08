"""An error in a typed line names no line of a script."""

from pathlib import Path

import pytest
from support.terminal import Terminal

pytestmark = pytest.mark.long


def test_typo_is_not_blamed_on_a_paused_script(tmp_path: Path) -> None:
    (tmp_path / "script").write_text("stabilize\nprintStore 0\n")
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type("step ~/script\r")
        terminal.until_shown("Esc pauses")
        terminal.type("\r")
        terminal.until(lambda: "  2 > printStore 0" in terminal.lines and "Esc pauses" in terminal.line, "line 2")
        terminal.type("\x1b")
        assert terminal.do("statsu")[0].startswith("error: unknown command: statsu")
