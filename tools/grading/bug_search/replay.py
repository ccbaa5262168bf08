"""Giving a finding the header that its saved script needs, so that a replay judges it as the search did."""

import json
import re
from collections.abc import Sequence
from dataclasses import replace

from tools.grading.bug_search.finding import Finding
from tools.grading.bug_search.runner import evaluate
from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.settings import CaseSettings

_ALWAYS_NEEDED = ("timeout", "pattern", "per_line", "durable", "client_cache", "allow_err_key")
"""The settings that can change the verdict on any script."""

_FAILED_SETTING = {Kind.HANG: "timeout", Kind.MISSING_ERR_DEP: "allow_err_key"}
"""These are saved even with their default value, which another tests.toml could relax."""


def with_header(finding: Finding, tests: Sequence[Case], defaults: CaseSettings) -> Finding:
    """Add the settings that the script failed under, and number the lines as in the saved file.

    A setting is left out only if it has its built-in value, also in the search's *defaults*.
    """
    case, run, _ = finding.trial
    header = _header(case, finding.trial.kinds, tests, defaults)
    if not header:
        return finding
    script = tuple(re.sub(rb"^(\s*)#:", rb"\1# :", line) for line in case.script)  # `comments` keeps the old header
    trial = evaluate(replace(case.renumbered(first=len(header) + 1), script=script), run)
    return finding._replace(trial=trial, header=header)


def _header(case: Case, kinds: Sequence[Kind], tests: Sequence[Case], defaults: CaseSettings) -> tuple[bytes, ...]:
    names = [*_ALWAYS_NEEDED]
    if len(case.script) > len(case.commands):
        names += ["comments", "errors"]
    is_strict = defaults.check == "outputs"
    if is_strict or case.expected_output is not None:
        names.append("conflicts")
    values = {name: getattr(case.settings, name) for name in names}
    # A pattern that the search has adopted would reject the program once its format is fixed.
    values["pattern"] = next((test.settings for test in tests if test.name == case.name), defaults).pattern
    built_in = CaseSettings()
    failed = [_FAILED_SETTING.get(kind) for kind in kinds]
    needed = {
        name: value
        for name, value in values.items()
        if name in failed or value != getattr(built_in, name) or value != getattr(defaults, name)
    }
    if is_strict:
        needed |= {"check": "outputs", "order": case.settings.order}
    return tuple(f"#: {name} = {json.dumps(value, ensure_ascii=False)}".encode() for name, value in needed.items())
