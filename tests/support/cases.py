"""Cases of grading, and what their marks are, without any program.

May live here: what several files of tests about marks need. May not: any test.
"""

from __future__ import annotations

from random import Random

from control.grammar import parse
from tools.grading.case import Case, Question
from tools.grading.expected import allowed
from tools.grading.marking import Mark, mark
from tools.grading.sandbox import RunResult
from tools.grading.settings import Settings

SCRIPT = b"""\
joinServer 0
joinServer 1
joinClient 5 0
joinClient 6 1
put 5 a red
put 5 b big
get 5 a
stabilize
get 6 b
printStore 1
get 6 c
get 5 a"""
RIGHT = b"a:red\nb:big\na:red\nb:big\nc:ERR_KEY\na:red\n"


def case(script: bytes = SCRIPT, **settings: object) -> Case:
    """A case, as a folder with this script and nothing else gives it."""
    lines = script.split(b"\n")
    questions, keys = [], set()
    for number, line in enumerate(lines, 1):
        command = parse(line)
        assert command is not None
        if command.name in ("get", "printStore"):
            questions.append(Question(number, number - 1, line, command.key if command.name == "get" else None))
        if command.name in ("get", "put"):
            keys.add(command.key)
    chosen = Settings().changed(settings)
    numbers = tuple(range(1, len(lines) + 1))
    right = allowed(lines, chosen.conflicts)[0]
    return Case("case", tuple(lines), numbers, tuple(questions), frozenset(keys), right, chosen)


def marked(output: bytes, ending: str = "ended", script: bytes = SCRIPT, **settings: object) -> Mark:
    return mark(case(script, **settings), RunResult(output, b"", ending))


def wrong_lines(found: Mark) -> list[int]:
    return [difference.line for difference in found.differences]


def small_script(random: Random, servers: int, keys: tuple[bytes, ...]) -> bytes:
    """A few commands in any order, without those that can't be carried out. One of two servers is never killed."""
    ids = range(servers)
    lines = [*(b"joinServer %d" % server for server in ids), b"joinClient 5 0", b"joinClient 6 1"]
    for number in range(random.randrange(4, 15)):
        server, other = random.sample(ids, 2)
        client = random.choice((5, 6))
        lines += random.choice(
            (
                [b"put %d %s v%d" % (client, random.choice(keys), number)],
                [b"put %d %s v%d" % (client, random.choice(keys), number)],
                [b"get %d %s" % (client, random.choice(keys))],
                [b"get %d %s" % (client, random.choice(keys))],
                [b"printStore %d" % server],
                [b"stabilize"],
                [b"breakConnection %d %d" % (server, other)],
                [b"createConnection %d %d" % (server, other)],
                [b"killServer %d" % server, b"joinServer %d" % server][: 2 * (servers > 2)],
                [b"createConnection %d %d" % (client, server), b"breakConnection %d %d" % (client, other)],
            )
        )
    errors = allowed(lines)[1]
    return b"\n".join(line for number, line in enumerate(lines, 1) if number not in errors)
