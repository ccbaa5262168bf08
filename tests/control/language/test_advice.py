"""Hints about common mistakes in scripts."""

import pytest
from support.batches import PADDING

from scripts.dev.driver import run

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


@pytest.mark.long
@pytest.mark.parametrize(
    ("changed", "advice"),
    [
        (CLEAN.replace("\n", "\n> "), "remove the prompt or quote marks at the start of the lines"),
        (f"```\n{CLEAN}```\n", "remove the Markdown code fence"),
        (CLEAN.replace("joinS", "1. joinS").replace("joinC", "2. joinC"), "remove the line numbers"),
        (CLEAN.replace("joinServer 0", "joinServer(0)"), "separate the arguments with spaces"),
        (CLEAN.replace("put 5 colour red", "put 5, colour, red"), "separate the arguments with spaces"),
        (CLEAN.replace("Store 0", "Store 0 # all"), "a comment needs a line of its own"),
        (CLEAN.replace("joinServer 0", "joinServer ０"), "write ids with the digits 0 to 9"),
        (CLEAN.replace("joinClient", "join\u200bClient"), "U+200B (zero width space)"),
        (CLEAN.replace("joinServer", "daadkvs> joinServer"), "remove the prompt"),
        (CLEAN.replace("joinServer 0\n", "joinServer 0; "), "each command needs a line of its own"),
        (CLEAN + "status\nexit\n", "it works only at the interactive prompt"),
        (CLEAN + "versions 0 colour # all\n", "a comment needs a line of its own"),
    ],
)
def test_hint_is_given_once(changed: str, advice: str) -> None:
    result = run(changed)
    assert result.status == 1
    assert len([error for error in result.errors if advice in error]) == 1
    assert all(error.startswith("error: line ") for error in result.errors)


def test_no_hint_about_the_prompt_with_json() -> None:
    printed = run("status x\n", "--json").stdout
    assert (b"wrong number" in printed, b"prompt" in printed) == (True, False)


@pytest.mark.parametrize("padding", ["", PADDING], ids=["alone", "batched"])
def test_invisible_character_warns_once(padding: str) -> None:
    result = run(padding + CLEAN.replace("get 5 colour", "get 5 colour\xa0\nget 5 colour\xa0"))
    assert result.stdout.decode().startswith("colour\xa0:ERR_KEY\ncolour\xa0:ERR_KEY\nname:Zoë\n")
    assert result.status == 0
    assert result.errors == [
        f"warning: line {len(padding) + 6}: get: the key contains the invisible character U+00A0 (no-break space), "
        "which is kept as part of the key"
    ]
