"""The private suite of `daadkvs assignment --hidden`: the public tests, and random scripts that students don't get.

Theory of operation
-------------------
Most random scripts detect little: a program without servers passes two in three. So candidates are run against stores
with known bugs. Each hidden script must detect a single shared dict, and each other bug should fail a fair share.
The same share has an outage: it uses the store while a server is down, and after its revival.

A test passes or fails as a whole, so a slip that shows in every script, such as a fixed order of arguments, would cost
more than any of those bugs. Scripts are therefore written in the plainest form, and each incidental freedom of the
handout is then used in one of them.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from itertools import islice
from typing import NamedTuple

from base.formats.commands import Command
from tools.grading.bug_search.portable import Commands
from tools.grading.judging.script_rules import CLIENT_IDS, MAX_KEY_LENGTH, MAX_VALUE_LENGTH, SERVER_IDS
from tools.grading.judging.settings import GENERATED_TAG, CaseSettings, parse_settings
from tools.grading.judging.suite import FILE, make_case
from tools.grading.short_scripts import partitioned_scripts
from tools.grading.wrong_stores import Bug, detector

MAX_HIDDEN_TESTS = 1_000

_SHARE_PER_BUG = 0.3
"""The share of the scripts that should detect each bug."""

_MAX_SPARE_CANDIDATES = 300

_OUTAGE_CHOICE = 3
"""The number of candidates for each script with an outage."""

_POINTS = re.compile(rb"^#: points = (.*)$", re.MULTILINE)


def private_tests(public: Mapping[str, bytes], count: int, seed: int) -> dict[str, bytes]:
    """Return the files of the *public* suite, by name, and *count* hidden tests, which get half of its points."""
    scripts = hidden_scripts(count, seed, parse_settings(public[FILE].decode()).defaults)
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


def hidden_scripts(count: int, seed: int, settings: CaseSettings) -> list[Commands]:
    """Choose *count* scripts by the bugs that they detect under these settings."""
    quota = math.ceil(_SHARE_PER_BUG * count)
    pool: list[_Candidate] = []
    supply: Counter[Bug] = Counter()
    for candidate in _candidates(partitioned_scripts(seed), settings):
        pool.append(candidate)
        supply.update(candidate.bugs)
        has_choice = len(pool) >= count and all(supply[bug] >= 2 * quota for bug in Bug)
        if has_choice or len(pool) == count + _MAX_SPARE_CANDIDATES:
            break
    outages = [*islice(_candidates(partitioned_scripts(seed, with_outage=True), settings), _OUTAGE_CHOICE * quota)]
    supply.update(bug for candidate in outages for bug in candidate.bugs)
    for candidates in (outages, pool):
        candidates.sort(key=lambda candidate: len(candidate.script))  # so that the shortest wins a tie
    missing = Counter(dict.fromkeys(Bug, quota))
    scripts = []
    for candidates in [outages] * quota + [pool] * (count - quota):
        best = max(candidates, key=lambda candidate: sum(missing[bug] / supply[bug] for bug in candidate.bugs))
        candidates.remove(best)
        missing -= Counter(best.bugs)
        scripts.append(best.script)
    return _use_freedoms(scripts)


class _Candidate(NamedTuple):
    script: Commands
    bugs: tuple[Bug, ...]
    """Those that it detects."""


def _candidates(scripts: Iterator[Commands], settings: CaseSettings) -> Iterator[_Candidate]:
    """Yield the plain form of those scripts that a single shared dict fails."""
    for commands in scripts:
        script = tuple(map(_in_plain_order, commands))
        case = make_case("hidden", [command.line for command in script], settings)
        detects = detector(case)
        if detects(Bug.ONE_DICT):
            yield _Candidate(script, tuple(filter(detects, Bug)))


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
    return command._replace(key={b"x": b"07", b"y": b"7", b"old": b"K" * MAX_KEY_LENGTH}.get(command.key, command.key))
