"""A lesson shows all of its text, or names the line that it can't place."""

import random
import re

import pytest
from support.generated_lessons import generated_lesson

from tools.play import lessons
from tools.play.outline import read_outline


def lines_of(text: str) -> list[str]:
    return text.split("|")


def sketch(text: str) -> list[tuple[list[str], int, list[str]]]:
    """Return the question, the number of commands and the answer of each step, in a lesson without problems."""
    outline = read_outline(lines_of(text))
    assert outline["problems"] == []
    return [(step["question"], len(step["commands"]), step["answer"]) for step in outline["steps"]]


@pytest.mark.parametrize("name", lessons.catalogue())
def test_bundled_lesson_has_no_problem(name: str) -> None:
    assert read_outline(lessons.catalogue()[name].lines)["problems"] == []


def test_instruction_is_no_question() -> None:
    step = read_outline(lessons.catalogue()["6-lost-disk"].lines)["steps"][2]
    assert step["question"][0].startswith("Server 1 crashes") and step["answer"][0].startswith("Answer: nothing")


@pytest.mark.parametrize(
    ("text", "steps"),
    [
        ("# T|# a|# b|#|# c||# d|stabilize", [(["a b", "c", "d"], 1, [])]),
        ("# Q?|stabilize|# Answer: a||# Summary: b", [(["Q?"], 1, ["Answer: a", "Summary: b"])]),
        ("stabilize|#Answer: a||# Q?|stabilize|# answer : b", [([], 1, ["Answer: a"]), (["Q?"], 1, ["answer : b"])]),
        ("stabilize||stabilize|#|#> note|# Play: show clocks|stabilize|# Answer: a", [([], 3, ["Answer: a"])]),
        ("stabilize|# Q?|# Answer: a||# R?|stabilize", [([], 1, ["Q?", "Answer: a"]), (["R?"], 1, [])]),
        ("stabilize|# Answer: a||# Q?||# Answer: b", [([], 1, ["Answer: a", "Q?", "Answer: b"])]),
        ("stabilize|# Answer: a|# b||stabilize", [([], 1, ["Answer: a b"]), ([], 1, [])]),
        ("stabilize||# Answer: a|stabilize|# Answer: b", [([], 1, ["Answer: a"]), ([], 1, ["Answer: b"])]),
        ("stabilize|# Answer: a|#|# b||# Q?|stabilize", [([], 1, ["Answer: a", "b"]), (["Q?"], 1, [])]),
        ("stabilize|# Answer: a|stabilize||# Q?|stabilize", [([], 1, ["Answer: a"]), (["Q?"], 2, [])]),
    ],
    ids=[
        "pages",
        "end",
        "spellings",
        "gaps",
        "late question",
        "no commands",
        "no question",
        "tight",
        "long",
        "no text",
    ],
)
def test_placing(text: str, steps: list[tuple[list[str], int, list[str]]]) -> None:
    assert sketch(text) == steps


@pytest.mark.parametrize(
    ("text", "line", "reason"),
    [
        ("stabilize|# Answer: a|# Look.|stabilize", "# Look.", "blank line"),
        ("stabilize|# Answer: a|# Q?||stabilize", "# Q?", "blank line"),
        ("stabilize|# Answer: a|#|# Q?|# Think.||stabilize", "# Q?", "blank line"),
        ("stabilize|# Answer: a|#|# Predict.||stabilize", "# Predict.", "blank line"),
        ("stabilize|# Answer: a|# Q? Think.||stabilize", "# Q? Think.", "blank line"),
        ("# T|# Answer: a|stabilize", "# Answer: a", "after a step"),
        ("stabilize|# Q?|# Answer: a|stabilize", "# Answer: a", "after a step"),
        ("stabilize||# Q?|# Answer: a||stabilize", "# Answer: a", "after a step"),
        ("stabilize|# Answer: a||# Q?|# Answer: b||stabilize", "# Answer: b", "after a step"),
        ("stabilize||# Answer: a|stabilize", "# Answer: a", "after a step"),
        ("stabilize|# Answer: a||# Q?|# Answer: b|stabilize", "# Answer: b", "after a step"),
        ("# Play: show clock|stabilize", "# Play: show clock", "“# Play: show clocks”"),
        ("#play: show key k|stabilize", "#play: show key k", "“# Play: show key KEY”"),
        ("stabilize|# Play: show clocks|# Answer: a", "# Play: show clocks", "before a step"),
        (f"{lessons.LET_GOSSIP}|get 5 k|# Q?|stabilize", lessons.LET_GOSSIP, "no stabilize"),
    ],
)
def test_problem(text: str, line: str, reason: str) -> None:
    ((index, message),) = read_outline(lines_of(text))["problems"]
    assert lines_of(text)[index] == line and reason in message


@pytest.mark.parametrize(
    ("text", "waiting"),
    [
        ("# T|joinServer 0||put 5 k v|# Q?|get 5 k|# Answer: v", "get 5 k"),
        ("# Q?|joinServer 0|printStore 0|# R?|stabilize|# Answer: a", "printStore 0"),
        ("# Q?|joinServer 0|joinClient 5 0|put 5 k a|put 5 k b|# Answer: b", "put 5 k a"),
        ("# Q?|joinServer 0|joinServer 1|# Answer: a||# R?|stabilize", "joinServer 1"),
    ],
)
def test_opening(text: str, waiting: str) -> None:
    assert lines_of(text)[lessons.first_stop(lines_of(text))] == waiting


@pytest.mark.parametrize("seeds", [range(300), pytest.param(range(300, 3000), marks=pytest.mark.long)])
def test_all_text_is_shown_in_order_or_named(seeds: range) -> None:
    for seed in seeds:
        lines = generated_lesson(seed)
        outline = read_outline(lines)
        steps, named = outline["steps"], {index for index, _ in outline["problems"]}
        shown = [lessons.title_of(lines)]
        for step in steps:
            shown += [*step["question"], *step["answer"]]
        numbers = [*dict.fromkeys(map(int, re.findall(r"w(\d+)", " ".join(shown))))]
        written = {
            index for index, line in enumerate(lines) if f"w{index}" in lessons.comment_in(line) and "#>" not in line
        }
        assert numbers == sorted(numbers), seed
        assert written <= {*numbers, *named}, seed

        # Each command is in one step, each step but the ends has text, and the first waits for Run if it has an answer.
        firsts = [step["commands"][0] for step in steps]
        commands = [index for index, line in enumerate(lines) if lessons.is_command(line)]
        assert [index for step in steps for index in step["commands"]] == commands, seed
        assert all(step["question"] or step["answer"] for step in steps[1:-1]), seed
        assert not steps or not steps[0]["answer"] or outline["opening"] in steps[0]["commands"], seed

        # A command that the user types at any stop moves no text.
        stop = random.Random(seed).choice([*firsts, len(lines)])
        changed = read_outline([*lines[:stop], "get 5 mine", *lines[stop:]], {stop})["steps"]
        before, after = ([(one["question"], one["answer"]) for one in each] for each in (steps, changed))
        assert not steps or after in (before, [*before, ([], [])]), seed
