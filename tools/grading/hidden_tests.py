"""The private suite of `daadkvs assignment --hidden`: the public tests, and random scripts that students don't get.

Theory of operation
-------------------
The hidden tests are dense scripts, which find the typical bugs without being chosen for them. Their lengths differ, so
that a bug that rarely shows fails fewer of them than one that always does.

A test passes or fails as a whole, so a slip that shows in every script, such as a fixed order of arguments, would cost
more than any bug. Scripts are therefore written in the plainest form, and each incidental freedom of the
handout is then used in one of them.
"""

import math
import re
from collections.abc import Callable, Mapping
from random import Random

from base.formats.commands import Command
from tools.grading.bug_search.portable import Commands
from tools.grading.dense_scripts import MAX_LINES, dense_script
from tools.grading.judging.script_rules import CLIENT_IDS, MAX_KEY_LENGTH, MAX_VALUE_LENGTH, SERVER_IDS
from tools.grading.judging.settings import GENERATED_TAG
from tools.grading.judging.suite import FILE

MAX_HIDDEN_TESTS = 1_000

_MIN_LINES = 100

_SHARE_WITH_OUTAGE = 0.3

_POINTS = re.compile(rb"^#: points = (.*)$", re.MULTILINE)


def private_tests(public: Mapping[str, bytes], count: int, seed: int) -> dict[str, bytes]:
    """Return the files of the *public* suite, by name, and *count* hidden tests, which get half of its points."""
    scripts = hidden_scripts(count, seed)
    warning = (
        f"# Don't hand out this folder. Its hidden tests come from --seed {seed}.\n"
        f"# If you change a setting here, change it in the students' tests/{FILE} too.\n"
    )
    files = {name: _POINTS.sub(_with_half_the_points, text) for name, text in public.items()}
    files[FILE] = warning.encode() + public[FILE]
    total = sum(float(points) for text in public.values() for points in _POINTS.findall(text))
    hundredths, spare = divmod(round(50 * total), count)
    for index, script in enumerate(scripts):
        points = (hundredths + (index < spare)) / 100
        header = f'#: points = {points:g}\n#: visibility = "hidden"\n#: tags = ["{GENERATED_TAG}"]\n'
        name = f"hidden-{index + 1:0{len(str(count))}}.txt"
        files[name] = header.encode() + b"".join(command.line + b"\n" for command in script)
    return files


def _with_half_the_points(setting: re.Match[bytes]) -> bytes:
    return b"#: points = %g" % (float(setting[1]) / 2)


def hidden_scripts(count: int, seed: int) -> list[Commands]:
    """Return *count* scripts, of which the first have an outage."""
    rng, outages = Random(seed), math.ceil(_SHARE_WITH_OUTAGE * count)
    scripts = (dense_script(rng, rng.randint(_MIN_LINES, MAX_LINES), index < outages) for index in range(count))
    return _use_freedoms([tuple(map(_in_plain_order, script)) for script in scripts])


# -- incidental freedoms ------------------------------------------------------------------------------------


def _use_freedoms(scripts: list[Commands]) -> list[Commands]:
    """Rewrite one script with each freedom. At least half of the scripts stay plain."""
    freedoms: list[Callable[[Command], Command]]
    freedoms = [_with_server_first, _with_other_ids, _with_long_value, _with_larger_id_first, _with_odd_key]
    plain, rewritten = [*scripts], []
    for freedom in freedoms[: len(scripts) // 2]:
        script = max(plain, key=lambda script: any(freedom(command) != command for command in script))
        plain.remove(script)
        rewritten.append(tuple(map(freedom, script)))
    return plain + rewritten


def _in_plain_order(command: Command) -> Command:
    """Name a client before its server, and the smaller of two servers first."""
    return command._replace(ids=tuple(sorted(command.ids, key=lambda node: (node in SERVER_IDS, node))))


def _with_server_first(command: Command) -> Command:
    return command if command.name == "joinClient" else command._replace(ids=tuple(sorted(command.ids)))


def _with_larger_id_first(command: Command) -> Command:
    return command._replace(ids=tuple(sorted(command.ids, reverse=True)))


def _with_other_ids(command: Command) -> Command:
    """Count the ids down from the largest."""
    other = {node: ids[-1 - index] for ids in (SERVER_IDS, CLIENT_IDS) for index, node in enumerate(ids)}
    return _in_plain_order(command._replace(ids=tuple(other[node] for node in command.ids)))


def _with_long_value(command: Command) -> Command:
    return command._replace(value=command.value and command.value.rjust(MAX_VALUE_LENGTH, b"x"))


def _with_odd_key(command: Command) -> Command:
    return command._replace(key={b"x": b"07", b"y": b"7", b"z": b"K" * MAX_KEY_LENGTH}.get(command.key, command.key))
