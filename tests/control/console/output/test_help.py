"""The `help` command and its texts."""

import re
from pathlib import Path

import pytest
from support.terminal import Terminal, both_terminals
from support.transcripts import TRANSCRIPTS

from base.formats.commands import COMMAND_NAMES
from control.console.output.help import PAGES, TOPIC_ALIASES, TOPICS
from control.language import grammar
from scripts.dev.driver import run


@both_terminals
def test_index(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        shown = "\n".join(terminal.do("help"))
        for word in ("joinServer", "killServer", "joinClient", "breakConnection", "createConnection", "stabilize"):
            assert word in shown
        for word in ("printStore", "put", "get", "help", "status", "exit", "quit", "Ctrl-D"):
            assert word in shown
        assert terminal.do("help put")[0] == "put clientId key value"
        assert terminal.do("help status")[0] == "status"


def test_no_topic_hides_a_command() -> None:
    words = [word.lower() for word in (*grammar.ALL_COMMANDS, *TOPICS, *TOPIC_ALIASES)]
    assert len(words) == len({*words})


def test_pages_and_cross_references() -> None:
    assert {*PAGES} >= {*COMMAND_NAMES}
    assert {*PAGES} <= {*grammar.ALL_COMMANDS}
    known = {*grammar.ALL_COMMANDS, *TOPICS}
    for page in PAGES.values():
        assert {*page.see_also} <= known
    for topic in TOPICS.values():
        assert {*topic.see_also} <= known


@pytest.mark.parametrize("name", COMMAND_NAMES)
@pytest.mark.long
def test_examples_run(name: str) -> None:
    lines = PAGES[name].example
    assert any(line.split()[0] == name for line in lines)
    result = run("\n".join(line for line in lines if not line.startswith("  ")) + "\n")
    assert result.stderr == ""
    assert result.stdout.decode().splitlines() == [line.strip() for line in lines if line.startswith("  ")]


def test_errors_are_real() -> None:
    """Each error occurs in the transcripts, apart from its ids."""
    known = "\n".join(path.read_text("utf-8", "backslashreplace") for path in TRANSCRIPTS)
    errors = {re.sub("[0-9]+", "N", line) for line in known.splitlines() if line.startswith("! ")}
    for name, page in PAGES.items():
        for error in page.errors:
            wanted = re.sub("[0-9]+", "N", f"! {name}: {error}")
            assert wanted in errors


@pytest.mark.long
@pytest.mark.parametrize("words", [PAGES, ("", *TOPICS)], ids=["commands", "index and topics"])
def test_pages_fit_80_by_24(tmp_path: Path, words) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.resize(24, 80)
        for line in (f"help {word}".strip() for word in words):
            assert len(terminal.do(line)) <= 22, line


@both_terminals
@pytest.mark.long
def test_question_mark(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        assert terminal.do("?") == terminal.do("help")
        assert terminal.do("?put") == terminal.do("? put") == terminal.do("help put")


@both_terminals
@pytest.mark.long
def test_pages_and_topics(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        shown = terminal.do("help put")
        assert shown[0] == "put clientId key value"
        assert "example:" in shown
        assert "typical errors:" in shown
        assert shown[-1] == "see also: get, guarantees"
        assert "Monotonic Reads" in "\n".join(terminal.do("help guarantees"))
        for answer in ("ERR_DEP", "ERR_KEY"):
            assert terminal.do(f"help {answer}") == terminal.do("help guarantees")
        assert terminal.do("help printstore") == terminal.do("help printStore")
        assert "gossip" in "\n".join(terminal.do("help links"))
        assert "Only puts tick" in " ".join(" ".join(terminal.do("help clocks")).split())
        assert terminal.do("help vector") == terminal.do("help concurrent") == terminal.do("help clocks")


def test_unknown_topic_is_not_an_error(tmp_path: Path) -> None:
    with Terminal(tmp_path, term="dumb") as terminal:
        assert terminal.do("help nope") == ["(no help for nope; help lists the commands and topics)"]
        assert terminal.do("help guarantee") == ["(no help for guarantee; did you mean guarantees?)"]
        assert terminal.end("exit\r") == 0
