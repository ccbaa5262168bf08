"""Which comments of a script a report shows."""

from pathlib import Path

import pytest

from tools.report.assessment import assess_script
from tools.report.timeline import RunTimeline, ScriptLine


@pytest.mark.parametrize(
    ("script", "comments"),
    [
        ("stabilize\n\n# Answer: a\n# b\n#\n# c\n", ["# Answer: a b", "# c"]),
        ("stabilize\n# reached\njoinServer 0\n# not reached\n", ["# reached"]),
        ("# a\n# Play: show clocks\n# b\n\n  # Play: show key k\n# c\nstabilize\n", ["# a b", "# c"]),
        ("# Play: with it\nstabilize\n", ["# Play: with it"]),
    ],
    ids=["after the last command", "run that ended early", "directions", "not a direction"],
)
def test_comments(script: str, comments: list[str], tmp_path: Path) -> None:
    number = script.splitlines().index("stabilize") + 1
    timeline = RunTimeline(lines=[ScriptLine(0, f"line {number}", number, "stabilize")])
    (tmp_path / "script").write_text(script)
    assess_script(timeline, tmp_path / "script")
    assert [line.text for line in timeline.lines if line.line != number] == comments
