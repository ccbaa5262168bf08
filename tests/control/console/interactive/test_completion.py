"""Suggestions and hints for a partly typed line."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from control.console.interactive.completion import hint, matching_files, suggestions
from control.console.output.help import TOPICS
from control.language import grammar
from control.membership import ClientOverview, Overview

CLUSTER = Overview(
    servers={0: 100, 1: 101, 2: 102, 3: None},
    links={0: frozenset({1}), 1: frozenset({0}), 2: frozenset()},
    clients={5: ClientOverview(105, (0, 3)), 6: ClientOverview(106, ()), 7: ClientOverview(None, ())},
    contexts={},
    reachable={},
)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("joinServer", "3"),
        ("killServer", "0 1 2"),
        ("printStore", "0 1 2"),
        ("joinClient", "5 6"),
        ("joinClient 5", "1 2"),
        ("joinClient 8", "0 1 2"),
        ("put", "5 6"),
        ("get", "5 6"),
        ("get 5", "colour shape"),
        ("put 5", "colour shape"),
        ("put 5 colour", ""),
        ("breakConnection", "0 1 3 5"),
        ("breakConnection 0", "1 5"),
        ("breakConnection 5", "0 3"),
        ("breakConnection 3", "5"),
        ("createConnection", "0 1 2 5 6"),
        ("createConnection 0", "2 6"),
        ("createConnection 5", "1 2"),
        ("createConnection 2", "0 1 5 6"),
        ("stabilize", ""),
        ("nonsense", ""),
        ("killServer 0", ""),
        ("status", ""),
        ("versions", "0 1 2 5 6"),
        ("versions 5", "colour shape"),
        ("versions 5 colour", ""),
    ],
)
def test_argument_suggestions(line: str, expected: str) -> None:
    assert [
        suggestion.word for suggestion in suggestions(line.split(), CLUSTER, ["colour", "shape"])
    ] == expected.split()


def test_command_suggestions() -> None:
    assert {suggestion.word for suggestion in suggestions([], CLUSTER, [])} == {*grammar.ALL_COMMANDS}
    assert {suggestion.word for suggestion in suggestions(["help"], CLUSTER, [])} == {*grammar.ALL_COMMANDS, *TOPICS}


@pytest.mark.long
@given(st.text(max_size=30) | st.lists(st.sampled_from(["put", "get", "5", " ", "k", "help"])).map(" ".join))
def test_hint_never_raises(text: str) -> None:
    hint(text)


def test_hint_of_interactive_commands() -> None:
    lines = ("why", "why ", "why 1 ", "status ")
    assert ["".join(part.text for part in hint(line)) for line in lines] == ["", "[LINE]", "", ""]


@pytest.mark.parametrize("name", grammar.SCRIPT_COMMANDS)
def test_hint_completes_usage(name: str) -> None:
    words = grammar.usage(name).split()
    for count in range(1, len(words) + 1):
        typed = " ".join(words[:count])
        for text in (typed, typed + " " * (count < len(words))):
            assert text + "".join(part.text for part in hint(text)) == grammar.usage(name)
            assert [part.text for part in hint(text) if part.current] == (
                words[count : count + 1] if text != typed else []
            )


@pytest.mark.parametrize("line", ['put 5 "my key" v', "get 5 'k", 'put 5 "'])
def test_quoted_key_hint(line: str) -> None:
    assert "quotes are part of the key" in "".join(part.text for part in hint(line))
    assert "quotes" not in "".join(part.text for part in hint(line.replace('"', "").replace("'", "")))


@pytest.mark.parametrize("name", grammar.ALL_COMMANDS)
@pytest.mark.parametrize("spelt", [str.lower, str.upper])
def test_any_letter_case(name, spelt):
    assert hint(f"{spelt(name)} ") == hint(f"{name} ")
    assert suggestions([spelt(name)], CLUSTER, []) == suggestions([name], CLUSTER, [])


def test_unknown_home_directory() -> None:
    assert matching_files("~no-such-user/") == matching_files("~\0/") == []


@pytest.mark.parametrize("line", ["# a note", "put", "put ", "put 5", "put 5 ", "put 5 k"])
def test_unicode_whitespace(line):
    assert hint("\xa0" + line.replace(" ", "\u3000")) == hint(line)
