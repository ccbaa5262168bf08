"""The line editor: key bindings, completion, hints, history and pasting."""

import os
import re
import signal
import stat
from pathlib import Path

import pytest
from prompt_toolkit.input.ansi_escape_sequences import REVERSE_ANSI_SEQUENCES
from prompt_toolkit.key_binding.defaults import load_key_bindings
from prompt_toolkit.keys import Keys
from support import tiers
from support.terminal import (
    CTRL_A,
    CTRL_B,
    CTRL_C,
    CTRL_D,
    CTRL_E,
    CTRL_F,
    CTRL_P,
    CTRL_R,
    CTRL_Z,
    PROMPT,
    Terminal,
    both_terminals,
    freeze,
    paste,
    start_cluster,
    status_rows,
)

from scripts.dev.driver import state, wait_until

UP, DOWN, RIGHT, LEFT, HOME, END = (f"\x1b[{letter}" for letter in "ABCDHF")
CTRL_G, CTRL_L, CTRL_S = "\x07\x0c\x13"

AFTER = "z"  # typed after a prefix key

EDITING_KEYS = {
    *("c-h", "c-d", "delete"),  # deletes a letter
    *("c-w", "c-u", "c-k", "escape c-h", "escape d", "c-delete"),  # cuts, and Ctrl-Y brings it back
    *("c-_", "c-x c-u"),  # undoes the last change
    *("c-t", "escape c", "escape l", "escape u"),  # transposes letters or changes their case
    *("c-r", "c-s"),  # starts a history search
    *("up", "c-p", "c-up", "s-up", "pageup", "escape <"),  # moves back in the history
    *("c-c", "c-c <", "c-c >"),  # drops the line
    "c-z",  # stops the master
    "c-x r k",  # is unbound without a selection
}
"""Keys that are meant to change the line."""


def sequences() -> list[tuple[str, ...]]:
    """List prompt_toolkit's bindings, except those for vi mode and the mouse."""
    found = {
        tuple(key.value if isinstance(key, Keys) else key for key in binding.keys)
        for binding in load_key_bindings().bindings
    }
    keyboard = {keys for keys in found if (len(keys[0]) > 1 and not keys[0].startswith("<")) or keys == ("<any>",)}
    return sorted(keys for keys in keyboard if " ".join(keys) not in EDITING_KEYS)


def encode_keys(keys: tuple[str, ...]) -> str | None:
    """Return the bytes that a terminal sends for these keys, or None if it can't send them."""
    parts = []
    for key in keys:
        if key == "<any>":
            parts.append(AFTER)
        elif len(key) == 1:
            parts.append(key)
        elif Keys(key) in REVERSE_ANSI_SEQUENCES:
            parts.append(REVERSE_ANSI_SEQUENCES[Keys(key)])
        else:
            return None
    return "".join(parts)


@pytest.mark.long
@tiers.parametrize("place", ci=["in the middle"], search=["at the end", "at the beginning"])
def test_no_key_loses_input(tmp_path: Path, place: str) -> None:
    """Type `hello`, a key and `WORLD`. The letters of each word must be entered, in order."""
    move = {"at the end": "", "in the middle": CTRL_B * 3, "at the beginning": CTRL_A}[place]
    cases = {keys: text for keys in sequences() if (text := encode_keys(keys)) is not None}
    assert len(cases) > 100
    history = tmp_path / ".local/state/daadkvs/history"
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        wrong, before = [], 0
        for number, (keys, text) in enumerate(cases.items()):
            terminal.type(f"hello{move}{text}WORLD\r")
            terminal.type(f"mark-{number}\r")
            # The screen may still show an earlier empty prompt. Between two prompts, Ctrl-\ would send SIGQUIT.
            end = [f"error: unknown command: mark-{number}", PROMPT.rstrip()]
            terminal.until(lambda end=end: terminal.lines[-2:] == end, f"the end of {keys}")
            entered = history.read_text("utf-8", "surrogateescape")
            lines = "".join(entered[before:].splitlines()[:-1])
            before = len(entered)
            if not (_is_subsequence("hello", lines) and _is_subsequence("WORLD", lines)):
                wrong.append((keys, lines))
        assert not wrong, "\n".join(map(repr, wrong))


@pytest.mark.long
def test_history_keeps_current_line(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.do("nonsense")
        terminal.type("hello")
        for up, down in (("\x1b[A", "\x1b[B"), ("\x10", "\x0e"), ("\x1b[1;2A", "\x1b[1;2B"), ("\x1b<", "\x1b>")):
            terminal.type(up)
            terminal.until(lambda: terminal.line == "daadkvs> nonsense", "the line of the history")
            terminal.type(down)
            terminal.until(lambda: terminal.line == "daadkvs> hello", "what was typed")
        terminal.type("\x03")
        terminal.until_prompt()


@pytest.mark.long
def test_emacs_prefixes_are_disabled(tmp_path: Path) -> None:
    """In Emacs mode these keys would silently consume the next letter."""
    with Terminal(tmp_path) as terminal:
        for keys in (
            "\x00",
            "\x1b5",
            "\x1b-",
            "\x1be",
            "\x18(",
            "\x18e",
            "\x1dz",
            "\x1b\x1dz",
            "\x1b[1;2D",
            "\x1b[1;2C",
        ):
            letter = keys[-1] if keys[-1] not in "\x00DC" else ""
            line = f"hello{keys} world"
            terminal.until_prompt()
            count = terminal.prompts()
            terminal.type(line + "\r")
            terminal.until_prompt(count + 1)
            shown = terminal.lines[-3].removeprefix("daadkvs> ")
            assert shown == (f"hello{letter} world" if keys != "\x1b[1;2D" else "hell worldo"), keys


def _is_subsequence(word: str, text: str) -> bool:
    """Check whether *word* is a subsequence of *text*."""
    rest = iter(text)
    return all(letter in rest for letter in word)


@pytest.mark.long
def test_tab_completion(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        # Each line is typed at once, so a completion must finish before the next key is handled.
        for count, line in enumerate(("joinS\t12\r", "JOINC\t345 1\t\r", "pu\t3\tlong-key some value\r"), 2):
            terminal.type(line)
            terminal.until_prompt(count)
        assert terminal.do("get 345 long-key") == ["long-key:some value"]
        terminal.type("ge\t\tlo\t\r")
        terminal.until_prompt(6)
        assert terminal.lines[-3:-1] == [PROMPT + "get 345 long-key", "long-key:some value"]
        (tmp_path / "script").write_text("put 345 marmalade bitter\n")
        terminal.do("run ~/script")
        terminal.type("get 345 marm\t\r")
        terminal.until_prompt(8)
        assert terminal.lines[-2] == "marmalade:bitter"


@pytest.mark.long
def test_completion_menu(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        start_cluster(terminal)
        terminal.do("killServer 1")
        terminal.type("jo\t")
        terminal.until_shown("start or restart server ID")
        assert any("joinClient" in line and "start client" in line for line in terminal.lines)
        terminal.type("S\t")
        terminal.until(lambda: "start or restart server ID" not in "\n".join(terminal.lines), "the menu to go")
        terminal.type("\t\r")  # only server 1 can be joined again
        terminal.until_prompt()
        assert status_rows(terminal.do("status"))["1"].startswith("up")


@pytest.mark.long
def test_enter_accepts_completion(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type("join\t")
        terminal.until_shown("start or restart server ID")
        terminal.type("\t")
        terminal.until(lambda: terminal.line.startswith(PROMPT + "joinServer"), "the first word of the menu")
        terminal.type("\r")
        terminal.until(lambda: "start or restart server ID" not in "\n".join(terminal.lines), "the menu to go")
        assert terminal.line == PROMPT + "joinServer id", "the line has not been entered"
        terminal.type("3\r")
        terminal.until_prompt(2)
        assert terminal.lines == [*terminal.lines[:1], PROMPT + "joinServer 3", PROMPT.rstrip()]
        assert status_rows(terminal.do("status"))["3"].startswith("up")


@pytest.mark.long
def test_hints(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        for typed, line in (
            ("pu", "pu"),
            ("t", "put clientId key value"),
            (" ", "put clientId key value"),
            ("5", "put 5 key value"),
            (" k", "put 5 k value"),
            (" v", "put 5 k v"),
            (CTRL_A + "#", "#put 5 k v"),
        ):
            terminal.type(typed)
            terminal.until(lambda line=line: terminal.line == PROMPT + line, line)  # type: ignore[misc]
        terminal.type(CTRL_C)
        terminal.until_prompt()
        terminal.type("put ")
        terminal.until(lambda: "value" in terminal.line, "the hint")
        cells = terminal.screen.buffer[terminal.screen.cursor.y]
        at = len(PROMPT)
        assert cells[at].fg == "default"
        assert {cells[column].fg for column in range(at + 4, at + 20)} == {"brightblack"}
        assert [cells[column].underscore for column in (at + 4, at + 11, at + 13)] == [True, True, False], (
            "the next word"
        )
        terminal.type(CTRL_C + "stablize ")
        terminal.until_shown("did you mean stabilize?")
        terminal.type(CTRL_C + "get 5 a b")
        terminal.until_shown("usage: get clientId key")
        terminal.type("\r")
        terminal.until_prompt()
        assert terminal.lines[-3] == PROMPT + "get 5 a b", "no hint is left"
        assert "usage" in terminal.lines[-2]


@pytest.mark.long
@both_terminals
@tiers.parametrize(
    "line", ci=[b"put 5 \xff\xfe\xc3 v\xe9"], search=["put 5 ключ 値".encode(), b"put 5 a\xc2\xa0b \xe2\x80\xa8 c"]
)
def test_type_any_bytes(tmp_path: Path, line: bytes, term: str) -> None:
    out = tmp_path / "out"
    with Terminal(tmp_path, term=term, stdout=out) as terminal:
        start_cluster(terminal)
        terminal.type(line + b"\r")
        terminal.until_prompt(6)
        assert terminal.do("breakConnection 0 1") == []
        assert terminal.do("printStore 0") == []
    _, _, key, value = re.split(rb"[ ]+", line, maxsplit=3)
    assert key + b":" + value + b"\n" in out.read_bytes()
    with Terminal(tmp_path, term=term) as terminal:  # the history holds such bytes as well
        terminal.until_prompt()


@pytest.mark.long
def test_paste_control_characters(tmp_path: Path) -> None:
    out = tmp_path / "out"
    with Terminal(tmp_path, stdout=out) as terminal:
        start_cluster(terminal)
        terminal.type(paste("put 5 \x01\x02 \x07bell\x00\x1b[31m\nget 5 \x01\x02\n"))
        terminal.until_prompt(7)
    assert out.read_bytes() == b"\x01\x02:\x07bell\x00\x1b[31m\n"


@pytest.mark.long
def test_paste_long_line(tmp_path: Path) -> None:
    out = tmp_path / "out"
    value = "v" * 6_000
    with Terminal(tmp_path, stdout=out) as terminal:
        start_cluster(terminal)
        terminal.type("put 5 long ")
        for start in range(0, len(value), 1000):
            terminal.type(value[start : start + 1000])
            terminal.read(0.01)
        terminal.type("\rget 5 long\r")
        wait_until(lambda: terminal.read(0.01) or out.stat().st_size > len(value), "the answer")
    assert out.read_text() == f"long:{value}\n"


@pytest.mark.long
def test_resize(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        start_cluster(terminal)
        terminal.type("get 5")
        terminal.until(lambda: terminal.line == PROMPT + "get 5 key", "the hint")
        terminal.resize(200, 60)
        terminal.send_signal(signal.SIGWINCH)
        terminal.type(" k")
        terminal.until(lambda: terminal.line == PROMPT + "get 5 k", "what was typed")
        terminal.type("\r")
        terminal.until_shown("k:some value")
        terminal.until_prompt()


@pytest.mark.long
def test_suspend_and_resume(tmp_path: Path) -> None:
    """The test acts as the shell."""
    with Terminal(tmp_path) as terminal:
        start_cluster(terminal)
        terminal.type("get 5 " + CTRL_Z)
        wait_until(lambda: terminal.read(0.01) or state(terminal.process.pid) == "T", "it to stop")
        terminal.send_signal(signal.SIGCONT)
        terminal.type("k\r")
        terminal.until_shown("k:some value")
        terminal.until_prompt()


@pytest.mark.long
def test_history_persists(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.do("joinServer 70")
        terminal.do("nonsense")
    path = tmp_path / ".local/state/daadkvs/history"
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert path.read_text() == "joinServer 70\nnonsense\nexit\n"
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type(CTRL_P * 3)
        terminal.until(lambda: terminal.line == PROMPT + "joinServer 70", "the line of the earlier run")
        terminal.type("1\r")
        terminal.until_prompt(2)
        terminal.type(CTRL_R + "joinserver 70")
        terminal.until_shown("joinServer 701")
        assert not any("no line" in line for line in terminal.lines)
        terminal.type("x")
        terminal.until_shown("no match in history")
        terminal.type("\x7f")
        terminal.until_shown("joinServer 701")
        terminal.type(CTRL_C)
        terminal.until_prompt()
        assert status_rows(terminal.do("status")).keys() == {"701"}


@pytest.mark.long
def test_history_follows_xdg(tmp_path: Path) -> None:
    folder = tmp_path / "state"
    with Terminal(tmp_path, environment={"XDG_STATE_HOME": str(folder)}) as terminal:
        terminal.do("nonsense")
    assert (folder / "daadkvs/history").read_text() == "nonsense\nexit\n"
    assert not (tmp_path / ".local").exists()


@pytest.mark.long
@tiers.parametrize("obstacle", ci=["no folder", "a pipe"], search=["a folder"])
def test_unwritable_history(tmp_path: Path, obstacle: str) -> None:
    folder = tmp_path / "state"
    if obstacle == "no folder":
        folder.write_text("a file")
    else:
        (folder / "daadkvs").mkdir(parents=True)
        path = folder / "daadkvs" / "history"
        path.mkdir() if obstacle == "a folder" else os.mkfifo(path)
    with Terminal(tmp_path, environment={"XDG_STATE_HOME": str(folder)}) as terminal:
        assert terminal.do("joinServer 0") == []
        assert terminal.do("joinClient 5 0") == []
        terminal.type(CTRL_P)
        terminal.until(lambda: terminal.line == PROMPT + "joinClient 5 0", "the history of this run")
        terminal.type(CTRL_C)
        terminal.until_prompt()
        assert terminal.end("exit\r") == 0


@pytest.mark.long
def test_paste_several_lines(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type(
            paste("joinServer 0\r\njoinServer 1\n# a comment\n\njoinClient 5 0\nput 5 k v\nnonsense\nget 5 k\nget 5 ")
        )
        terminal.until(lambda: terminal.line == PROMPT + "get 5 key", "the last line, to be edited")
        shown = [line for line in terminal.lines if line]
        at = shown.index(PROMPT + "put 5 k v")
        assert shown[at + 1 : at + 5] == [
            PROMPT + "nonsense",
            "error: unknown command: nonsense",
            PROMPT + "get 5 k",
            "k:v",
        ]
        terminal.type("l\r")
        terminal.until_shown("l:ERR_KEY")
        terminal.until_prompt()
        terminal.type(CTRL_P * 3)
        terminal.until(lambda: terminal.line == PROMPT + "nonsense", "a pasted line in the history")
        terminal.type(CTRL_C)
        terminal.until_prompt()


@pytest.mark.long
def test_paste_within_line(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        start_cluster(terminal)
        terminal.type("get  k" + CTRL_B * 2 + paste("5"))
        terminal.until(lambda: terminal.line == PROMPT + "get 5 k", "what was pasted")
        terminal.type("\r")
        terminal.until_shown("k:some value")
        terminal.until_prompt()


@pytest.mark.long
def test_unbracketed_paste(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type("joinServer 0\rjoinClient 5 0\rput 5 k v\rget 5 k\r")
        terminal.until_shown("k:v")
        terminal.until_prompt()


@pytest.mark.long
def test_pasted_tabs_on_a_blank_line_are_whitespace(tmp_path: Path) -> None:
    with Terminal(tmp_path, stdout=tmp_path / "out") as terminal:
        start_cluster(terminal)
        terminal.type("\t")  # by itself, it opens the menu
        terminal.until_shown("start or restart server ID")
        assert terminal.end("\t\r2\r\t\tput 5 a 1\r\t\t\r \t\tge\t5 a\rkillServer 2\rexit\r") == 0
    assert (tmp_path / "out").read_text() == "a:1\n"


def test_exit_within_paste(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        assert terminal.end(paste("joinServer 0\nexit\nnonsense\n")) == 0
        assert not any("nonsense" in line for line in terminal.lines)


@pytest.mark.long
def test_pasted_colours_are_ignored(tmp_path: Path) -> None:
    """Without bracketed paste, colour codes arrive like typed keys."""
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type("\x1b[1mjoin\x1b[0mServer 0\x1b[38;5;12m\r")
        terminal.until_prompt(2)
        assert terminal.do("printStore 0") == []


@pytest.mark.long
def test_enter_runs_the_line_that_a_search_found(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        start_cluster(terminal)
        terminal.do("put 5 k other")
        terminal.type(f"{CTRL_R}some")
        terminal.until(lambda: sum("some value" in line for line in terminal.lines) == 2, "the match")
        terminal.type("\r")
        assert terminal.do("get 5 k") == ["k:some value"]
        terminal.do("put 5 k last")
        count = terminal.prompts()
        terminal.type(f"{CTRL_R}\r")  # an empty search must not repeat the previous one
        terminal.until_prompt(count + 1)
        assert terminal.do("get 5 k") == ["k:last"]


@pytest.mark.long
@pytest.mark.parametrize(("keys", "value"), [("\x0bfig", "fig"), ("\x1b[3~b", "bear")], ids=["Ctrl-K", "Delete"])
def test_deleting_keys_end_a_search_and_edit(tmp_path: Path, keys: str, value: str) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.do("# a pear")
        terminal.type(f"{CTRL_R}pear{keys}\r")
        terminal.until_prompt(3)
        assert terminal.lines[2] == f"{PROMPT}# a {value}"


@pytest.mark.long
def test_cursor_keys_end_a_search_and_move(tmp_path: Path) -> None:
    """As in readline, the cursor starts where the match does."""
    marked = {
        (LEFT, CTRL_B, "\x1b[1;2D"): "# one| two three",
        (RIGHT, CTRL_F): "# one t|wo three",
        (HOME, CTRL_A): "|# one two three",
        (END, CTRL_E): "# one two three|",
        ("\x1b[1;5D",): "# |one two three",  # Ctrl-Left
    }
    with Terminal(tmp_path) as terminal:
        terminal.do("# one two three")
        for keys, line in marked.items():
            for key in keys:
                terminal.type(f"{CTRL_R}two{key}|")
                terminal.until(lambda: any("|" in shown for shown in terminal.lines), "the mark")
                assert terminal.lines[2:] == [PROMPT + line], repr(key)
                terminal.type("\x7f\x1b>")  # back to the empty line
                terminal.until_prompt()
        for search in ("", "no such line"):
            terminal.type(f"# typed{CTRL_R}{search}{CTRL_B}|\r")
        terminal.until_prompt(4)
        assert terminal.lines[2:4] == [PROMPT + "# type|d"] * 2


SEARCHES = ("", "pear", f"pear{CTRL_R}{CTRL_R}", "no such line")
"""What is typed after Ctrl-R. Only a repeated Ctrl-R moves prompt_toolkit's buffer to the match."""


@pytest.mark.long
def test_ctrl_c_in_a_search_discards_the_line(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.do("# a pear")
        for search in SEARCHES:
            terminal.type(f"# half{CTRL_R}{search}")
            terminal.until_shown("i-search")
            terminal.type(f"{CTRL_C}# next")
            terminal.until(lambda: terminal.line.endswith("# next"), "the next line")
            assert terminal.line == f"{PROMPT}# next", search
            terminal.type("\r")
            terminal.until_prompt()
        terminal.type(f"# half{CTRL_R}pear")
        terminal.until(lambda: "i-search)`pear" in terminal.line, "the search")
        terminal.send_signal(signal.SIGINT)  # as from another terminal
        terminal.until_prompt()
        assert terminal.do("# next") == []


@pytest.mark.long
@pytest.mark.parametrize("how", ["Ctrl-G", "paste"])
def test_cancelled_search_restores_the_line(tmp_path: Path, how: str) -> None:
    """The mark shows the cursor. A pasted newline splits the line there."""
    lines = {"": "|", f"# half{LEFT}{LEFT}": "# ha|lf", UP + LEFT: "# a fi|g", f"{UP}s{HOME}{RIGHT * 3}": "# a| figs"}
    searches = [CTRL_R + search for search in (*SEARCHES, f"pear{UP}", f"a{UP}{UP}{DOWN}{DOWN}")]
    cancel, mark = (f"{CTRL_G}|", "|") if how == "Ctrl-G" else (paste("|\r"), "|\n")
    with Terminal(tmp_path) as terminal:
        terminal.do("# a pear")
        for before, expected in lines.items():
            for search in (*searches, f"{CTRL_S}pear{CTRL_R}{CTRL_R}"):
                terminal.type(CTRL_L)
                terminal.until(lambda: terminal.lines == [PROMPT.rstrip()], "an empty screen")
                terminal.type(f"# a fig\r{before}{search}{cancel}\r# end\r")
                terminal.until(lambda: terminal.lines[-2:] == [f"{PROMPT}# end", PROMPT.rstrip()], "the last line")
                entered = [line[len(PROMPT) :] for line in terminal.lines[1:-2] if not line.startswith("error")]
                assert entered == expected.replace("|", mark).split("\n"), (before, search)


@pytest.mark.long
def test_lines_pasted_into_a_search_run_at_once(tmp_path: Path) -> None:
    """The line that the search has found doesn't join the first of them."""
    with Terminal(tmp_path) as terminal:
        start_cluster(terminal)
        terminal.do("# a pear")
        for number, search in enumerate(SEARCHES):
            terminal.type(CTRL_R + search + paste(f"put 5 k v{number}\rget 5 k\r# unfinished"))
            terminal.until(lambda: terminal.line == f"{PROMPT}# unfinished", "the last line")
            assert terminal.lines[-2] == f"k:v{number}"
            terminal.type("\r")
            terminal.until_prompt()
        terminal.type(f"get 5 {CTRL_R}pear{CTRL_R}" + paste("k\r"))  # as without the search
        terminal.until(lambda: terminal.lines.count("k:v3") == 2, "the answer")
        terminal.until_prompt()
        terminal.type(CTRL_R + paste("v1") + "\r")
        terminal.until(lambda: terminal.lines[-2:] == [f"{PROMPT}put 5 k v1", PROMPT.rstrip()], "the match")


LINES_AND_KEYS = [
    ("put 5 k v1", ["put 5 k v1", "\r"]),
    ("put 5 k v2", [UP, "\x7f", "2", "\r"]),
    ("get 5 k", ["ge", "\t", "\t", "k", "\r"]),
    ("put 5 k v13", [CTRL_R, "v1", END, "3", "\r"]),
    ("put 5 k v1", [CTRL_R, "put", CTRL_R, CTRL_R, "\r"]),
    ("get 5 k", [CTRL_P, CTRL_P, CTRL_P, "\r"]),
    ("put 5 k v1", [CTRL_R, CTRL_P, "\r"]),  # the previous search
    ("printStore 1", ["printStore ", "\t", "\t", "\t", "\r", "\r"]),  # the second entry of the menu
    ("printStore 0", ["printStore ", "\x1b/", "\r", "\r"]),  # Alt-/ selects the first
]


both_timings = pytest.mark.parametrize("when", ["at an idle prompt", "during a command"])


def type_keys(terminal: Terminal, keys: list[str], when: str) -> None:
    """Start a cluster and a get. Type the keys one by one after it, or all at once while it waits."""
    start_cluster(terminal)
    server = freeze(terminal, "server 0") if when == "during a command" else None
    terminal.type("get 5 first\r")
    if server:
        terminal.until_shown("waiting for")
        terminal.type("".join(keys))
        os.kill(server, signal.SIGCONT)
    else:
        for key in keys:
            terminal.until_it_waits(0.02)
            terminal.type(key)


@pytest.mark.long
@both_timings
def test_keys_give_the_same_lines_whenever_they_are_typed(tmp_path: Path, when: str) -> None:
    with Terminal(tmp_path) as terminal:
        type_keys(terminal, [key for _, keys in LINES_AND_KEYS for key in keys], when)
        terminal.type("# end\r")
        terminal.until(lambda: terminal.lines[-2].endswith("# end"), "the last line")
        entered = [line.removeprefix(PROMPT) for line in terminal.lines[:-1] if line.startswith(PROMPT)]
        assert entered[4:] == ["get 5 first", *(line for line, _ in LINES_AND_KEYS), "# end"]


@pytest.mark.long
@both_timings
def test_keys_answer_step_whenever_they_are_typed(tmp_path: Path, when: str) -> None:
    (tmp_path / "s").write_text("joinServer 2\nget 5 a\nget 5 b\nget 5 never\n")
    keys = ["step ~/s\r", "step\r", "\r", UP, "\x1b[99~", "\r", CTRL_D, "get 5 k\r", "step\r", "\r", "\x1b"]
    with Terminal(tmp_path) as terminal:
        type_keys(terminal, keys, when)
        terminal.until_shown("paused before line 4")
        terminal.until_prompt()
        answers = [line for line in terminal.lines if re.match(r"\w+:|\(paused", line)]
        assert [re.split("[,;]", line)[0] for line in answers] == [
            "first:ERR_KEY",
            "(paused before line 1",
            "a:ERR_KEY",
            "(paused before line 3",
            "k:some value",
            "b:ERR_KEY",
            "(paused before line 4",
        ]


@pytest.mark.long
def test_unknown_control_sequences_are_ignored(tmp_path: Path) -> None:
    unknown = "\x1b[O\x1b[I\x1b[13;2u\x1b[?2026;2$y\x1b[99~"
    left, pasted, incomplete = "\x1b[D", paste("\x1b[I"), "\x1b[1;"
    with Terminal(tmp_path, stdout=tmp_path / "out") as terminal:
        start_cluster(terminal)
        assert terminal.end(f"put 5 k [a{unknown}c{left}b{pasted}{incomplete}\rget 5 k\rexit\r") == 0
    assert (tmp_path / "out").read_text() == "k:[ab\x1b[Ic\n"


@pytest.mark.long
def test_incomplete_sequence_does_not_swallow_ctrl_c(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type("nonsense")
        terminal.until_shown("nonsense")
        terminal.type(f"\x1b[{CTRL_C}")
        terminal.until_prompt(2)
        assert terminal.do("joinServer 0") == []
