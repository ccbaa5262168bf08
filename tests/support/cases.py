"""Helpers that build grading cases and mark outputs without starting a process."""

from random import Random

from submissions.variants import Plain

from checking.outcomes.plan import make_plan
from tools.grading.bug_search.portable import Commands
from tools.grading.judging.case import Case
from tools.grading.judging.marking import Mark, mark
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case
from tools.grading.running.program import RunResult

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
CORRECT = b"a:red\nb:big\na:red\nb:big\nc:ERR_KEY\na:red\n"


def case(script: bytes = SCRIPT, **settings: object) -> Case:
    """Build a case from a script."""
    return make_case("case", script.split(b"\n"), CaseSettings().changed(settings))


def marked(output: bytes, ending: str = "ended", script: bytes = SCRIPT, **settings: object) -> Mark:
    return mark(case(script, **settings), RunResult(output, b"", ending))


def guarantee_case(script: Commands, **settings: object) -> Case:
    return case(b"\n".join(command.line for command in script), check="guarantees", **settings)


def run_variant(store: Plain, test: Case) -> RunResult:
    """Run a case on an in-memory implementation."""
    return RunResult("\n".join(store.run(line.decode() for line in test.script)).encode(), b"", "ended")


def wrong_lines(result: Mark) -> list[int]:
    return [difference.line for difference in result.differences]


def small_script(rng: Random, servers: int, keys: tuple[bytes, ...]) -> bytes:
    """Generate a few random valid commands. Servers are killed only if there are more than two."""
    ids = range(servers)
    lines = [*(b"joinServer %d" % server for server in ids), b"joinClient 5 0", b"joinClient 6 1"]
    for number in range(rng.randrange(4, 15)):
        server, other = rng.sample(ids, 2)
        client = rng.choice((5, 6))
        lines += rng.choice(
            (
                [b"put %d %s v%d" % (client, rng.choice(keys), number)],
                [b"put %d %s v%d" % (client, rng.choice(keys), number)],
                [b"get %d %s" % (client, rng.choice(keys))],
                [b"get %d %s" % (client, rng.choice(keys))],
                [b"printStore %d" % server],
                [b"stabilize"],
                [b"breakConnection %d %d" % (server, other)],
                [b"createConnection %d %d" % (server, other)],
                [b"killServer %d" % server, b"joinServer %d" % server][: 2 * (servers > 2)],
                [b"createConnection %d %d" % (client, server), b"breakConnection %d %d" % (client, other)],
            )
        )
    errors = make_plan(b"\n".join(lines)).errors
    return b"\n".join(line for number, line in enumerate(lines, 1) if number not in errors)
