"""Tests for the ShiViz export."""

import json
import re
from pathlib import Path

import pytest
from support.batches import PADDING
from support.scripts import FAULTS, generated
from support.timelines import traced

from base.diagnostics.tracing import count_batches, read_run
from tools.report.shiviz import SHIVIZ_PARSER, shiviz

pytestmark = pytest.mark.long


def test_log_meets_shiviz_rules(tmp_path: Path) -> None:
    """Each host counts its events from 1 without a gap, and knows only existing events, as ShiViz requires."""
    traced(PADDING + generated("--operations", "150", *FAULTS), tmp_path)
    assert count_batches(tmp_path)
    parser, delimiter, log = "\n".join(shiviz(read_run(tmp_path))).split("\n", 2)
    assert (parser, delimiter) == (SHIVIZ_PARSER, "")
    numbers: dict[str, int] = {}
    clocks = []
    matches = list(re.finditer(parser.replace("(?<", "(?P<"), log))
    assert 2 * len(matches) == log.count("\n") + 1
    for match in matches:
        clock = json.loads(match["clock"])
        numbers[match["host"]] = numbers.get(match["host"], 0) + 1
        assert clock[match["host"]] == numbers[match["host"]]
        assert match["event"].strip()
        clocks.append(clock)
    assert len(numbers) == 1 + 5 + 5
    for clock in clocks:
        assert all(1 <= number <= numbers[host] for host, number in clock.items())
