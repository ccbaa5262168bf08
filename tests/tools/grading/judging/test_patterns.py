"""Suggesting a pattern for a program whose only problem is its output format."""

import re
import tomllib

import pytest
from support.cases import CORRECT, SCRIPT, case, marked

from tools.grading.judging.patterns import candidate_patterns


def decorated(layout: str, output: bytes = CORRECT) -> bytes:
    pairs = (line.split(":") for line in output.decode().split())
    return "".join(layout.format(*pair, n=n, prompts="> " * (n % 3)) for n, pair in enumerate(pairs)).encode()


@pytest.mark.parametrize("check", ["outputs", "guarantees"])
@pytest.mark.parametrize(
    "layout",
    [
        "{prompts}{0}:{1}\n> ",
        "kvs$ {0}:{1}\nkvs$ ",
        "Enter command: {0}:{1}\nEnter command: ",
        "Server {n} started\n{0}:{1}\n",
        "INFO:root:sent {0}:{1}\n{0}:{1}\n",
        "12:00:0{n} ready\n{0}:{1}\n",
        "{0}: {1}\n",
        "[client {n}] {0} = '{1}'\n",
        "\x1b[32m{0}:{1}\x1b[0m\n",
        "{1}\n",
        "> {1}\n> ",
    ],
)
def test_pattern_also_fits_other_scripts(layout: str, check: str) -> None:
    result = marked(decorated(layout), check=check)
    assert not result.correct
    setting = tomllib.loads(result.notes[-1].partition("would accept it: ")[2])
    assert setting == {"pattern": result.suggested_pattern}
    script, output = (re.sub(rb"\ba\b", b"apple", text.replace(b"red", b"green")) for text in (SCRIPT, CORRECT))
    assert marked(decorated(layout, output), script=script, check=check, **setting).correct


@pytest.mark.parametrize("output", [CORRECT.replace(b"big", b"ERR_KEY"), CORRECT + b"a:junk", b"a:red"])
def test_no_pattern_for_wrong_answers(output: bytes) -> None:
    assert marked(decorated("> {0}:{1}\n", output)).suggested_pattern == ""


@pytest.mark.parametrize("prompt", ["", "> "])
def test_no_pattern_hides_a_key_from_an_earlier_run(prompt: str) -> None:
    output = decorated(prompt + "{0}:{1}\n", CORRECT.replace(b"a:red\nb:big\nc", b"a:red\nb:big\nold:value\nc"))
    assert marked(output, check="guarantees").suggested_pattern == ""


@pytest.mark.parametrize("check", ["outputs", "guarantees"])
@pytest.mark.parametrize(
    "layout", ["{0}:{1}\n", "> {0}:{1}\n", "{0}: {1}\n", "[{n}] {0} = '{1}'\n", "log\n{0} is {1}\n"]
)
@pytest.mark.parametrize("entry", ["c:", "c:0", "c:(null)", "c:not found", "old_1:v-2", "B:big", "6:", ":", ":red"])
def test_no_pattern_drops_an_entry_of_the_store(entry: str, layout: str, check: str) -> None:
    """Nor may the pattern that another test of the program suggests."""
    key, value = entry.split(":")
    lines = decorated(layout).splitlines(keepends=True)
    end = len(lines) * 2 // 3  # of the store
    output = b"".join([*lines[:end], layout.format(key, value, n=1).encode(), *lines[end:]])
    assert marked(output, check=check).suggested_pattern == ""
    if key and (pattern := marked(decorated(layout), check=check).suggested_pattern):
        assert not marked(output, check=check, pattern=pattern).correct


@pytest.mark.parametrize("line", [b"c", b"  c ->", b"\x1b[1mc\x1b[0m = None"])
def test_no_pattern_drops_a_key_in_another_layout(line: bytes) -> None:
    assert marked(CORRECT.replace(b"big\nc", b"big\n%s\nc" % line), check="guarantees").suggested_pattern == ""


@pytest.mark.parametrize(
    ("line", "is_dropped"), [(b"server 1 has x = a", False), (b"Entry x:", False), (b"> get 5 x", True), (b"hi", True)]
)
def test_store_that_should_be_empty_may_have_any_layout(line: bytes, is_dropped: bool) -> None:
    script = b"joinServer 0\njoinServer 1\nbreakConnection 0 1\njoinClient 5 0\nput 5 x a\nget 5 x\nprintStore 1"
    assert bool(marked(b"x:a\n" + line, script=script).suggested_pattern) == is_dropped


@pytest.mark.parametrize("noise", [b"Store:", b"DEBUG: ready", b"a server has started", b"got c from 1", b"-----"])
def test_pattern_drops_noise(noise: bytes) -> None:
    assert marked(noise + b"\n" + CORRECT, check="guarantees").suggested_pattern


@pytest.mark.parametrize("line", [b"a=red b=big", b"{'a': 'red', 'b': 'big'}", b"red,big", b"red (a)", b"keya:red"])
def test_no_pattern_contains_a_key_or_value(line: bytes) -> None:
    """Such a line is treated like any log line."""
    assert [*candidate_patterns([(case(), line)])] in ([], [*candidate_patterns([(case(), b"ready")])])
