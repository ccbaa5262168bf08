"""A wait for the screen judges only finished redraws."""

import sys

from support.terminal import PROMPT, Terminal

REDRAWS_IN_TWO_WRITES = rf"""
import os, tty
tty.setcbreak(0)
os.write(1, b"\x1b[?25l{PROMPT}")
os.read(0, 1)
os.write(1, b"\n{PROMPT}\x1b[?25h")
"""


def test_dropped_line_is_not_taken_for_the_next_prompt(tmp_path):
    with Terminal(tmp_path, program=[sys.executable, "-c", REDRAWS_IN_TWO_WRITES]) as terminal:
        while terminal.line != PROMPT.rstrip():
            assert terminal.read(60)
        terminal.type("x")
        terminal.until_prompt()
        assert terminal.screen.cursor.y == 1
        assert terminal.end() == 0


def test_last_screen_is_judged_although_its_redraw_is_unfinished(tmp_path):
    with Terminal(tmp_path, program=[sys.executable, "-c", r"print('\x1b[?25lbye')"]) as terminal:
        terminal.until_shown("bye")
        assert terminal.screen.cursor.hidden and terminal.end() == 0
