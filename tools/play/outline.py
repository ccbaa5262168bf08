"""Reads a lesson into steps. Each line of its text is placed on a page, in order, or is reported as a problem.

Text separates the commands into steps. Between two steps, the text up to the end of the last answer belongs to the
first step, and the rest is the question of the second. An answer ends at a blank line. All text after the last step
continues its answer. Commands between an answer and the next question belong to that question's step.
"""

from collections.abc import Container, Iterator, Sequence
from difflib import get_close_matches
from itertools import pairwise
from typing import TypedDict

from control.language.directions import FORMS, parse_direction
from tools.play import lessons
from tools.play.lessons import comment_in, has_answer, is_command, text_in

_TOO_EARLY = "this belongs after a step's commands"
_NO_BLANK_LINE = "is this the next question? Put a blank line where the answer ends"


class LessonStep(TypedDict):
    """Commands that run together, with the pages of text before and after them. Lines are given by their indexes."""

    question: list[str]
    commands: list[int]
    answer: list[str]
    answer_line: int | None
    directions: dict[str, str]


class Outline(TypedDict):
    """A lesson as the page presents it."""

    steps: list[LessonStep]
    opening: int
    """How many lines run when the lesson is opened."""
    problems: list[tuple[int, str]]
    """The index of each line that can't be placed, and the reason."""


def read_outline(script: Sequence[str], added: Container[int] = ()) -> Outline:
    """Read a lesson. *added* has the indexes of the lines that are not its own, which move none of its text."""
    lines = [*script]
    commands = [index for index, line in enumerate(lines) if is_command(line)]
    texts = [index for index, line in enumerate(lines) if text_in(line)]
    last_own = max([*texts, *(index for index in commands if index not in added)], default=0)
    introduction = [index for index in texts if not commands or index < commands[0]]
    early = [index for index in introduction if not commands or has_answer([lines[index]])]
    problems = [*_unusable_directions(lines), *((index, _TOO_EARLY) for index in early)]
    if len(introduction) > 1:  # the first line is the title, but a single one may be a question too
        lines[introduction[0]] = ""
    steps: list[LessonStep] = []
    for previous, command in pairwise([-1, *commands, len(lines)]):
        start = end = previous + 1  # of the answer between these commands
        if steps:
            end = command if command > last_own else _end_of_answer(lines, start, command)
        answer = [index for index in range(start, end) if text_in(lines[index])]
        question = _pages(lines[end:command])
        if answer:
            steps[-1]["answer"], steps[-1]["answer_line"] = _pages(lines[start:end]), answer[0]
        if answer and not question and command <= last_own:
            problems += _slips_in_answer(lines, start, end, command)
        if command == len(lines):
            break
        if len(steps) > 1 and not (answer or steps[-1]["question"]):  # those commands have no text of their own
            steps[-1]["question"] = question
        elif not steps or answer or question:
            steps.append(LessonStep(question=question, commands=[], answer=[], answer_line=None, directions={}))
        steps[-1]["commands"].append(command)
        for line in lines[start:command]:
            steps[-1]["directions"] |= parse_direction(line.encode())
    return Outline(steps=steps, opening=lessons.first_stop(script), problems=sorted(problems))


def _end_of_answer(lines: Sequence[str], start: int, stop: int) -> int:
    """Return where the last answer between two commands ends, or *start* if there is none."""
    answers = [index for index in range(start, stop) if has_answer([lines[index]])]
    if not answers:
        return start
    return next((index for index in range(answers[-1], stop) if not comment_in(lines[index])), stop)


def _slips_in_answer(lines: Sequence[str], start: int, end: int, command: int) -> Iterator[tuple[int, str]]:
    """Yield the line of an answer that seems meant for the next step, which begins at *command* without a question."""
    texts = [index for index in range(start, end) if text_in(lines[index])]
    opening = max(index for index in texts if has_answer([lines[index]]))
    touches_next_step = end == command
    follows_question = not has_answer([lines[texts[0]]])
    follows_blank_line = not all(map(comment_in, lines[start:opening]))
    is_next_step_answered = has_answer(lines[command : lessons.next_stop(lines, command)])
    is_misplaced = opening != texts[0] or (touches_next_step and not is_next_step_answered)
    if is_misplaced and (follows_question or follows_blank_line):
        yield opening, _TOO_EARLY
        return
    rest = [index for index in texts if index > opening]
    page_starts = [index for index in rest if not comment_in(lines[index - 1]).lstrip("#").strip()]
    if page_starts:
        yield page_starts[-1], _NO_BLANK_LINE
    elif rest and (touches_next_step or "?" in lines[rest[-1]]):
        yield rest[-1], _NO_BLANK_LINE


def _pages(lines: Sequence[str]) -> list[str]:
    """Join lines of text into pages. A blank line, an empty comment or an answer starts a new page."""
    pages: list[list[str]] = [[]]
    for line in lines:
        if not comment_in(line).lstrip("#").strip() or has_answer([line]):
            pages.append([])
        if text := text_in(line):
            pages[-1].append(text)
    return [" ".join(page) for page in pages if page]


def _unusable_directions(lines: Sequence[str]) -> Iterator[tuple[int, str]]:
    for index, comment in enumerate(map(comment_in, lines)):
        if not lessons.DIRECTION.match(comment):
            continue
        command = lessons.next_command(lines, index)
        step = map(lessons.plain, lines[command : lessons.next_stop(lines, command)])
        if not parse_direction(comment.encode()):
            yield index, f"unknown direction; did you mean “{get_close_matches(comment, FORMS, cutoff=0)[0]}”?"
        elif command == len(lines):
            yield index, "a direction belongs before a step's commands"
        elif comment == lessons.LET_GOSSIP and "stabilize" not in step:
            yield index, "no stabilize follows this direction in its step"
