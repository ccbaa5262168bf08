"""What the manual and --help suggest for --master costs a correct program no points."""

import re
from pathlib import Path

import pytest
from support.grades import grade, hand_in, scores

from scripts.dev.driver import ROOT

pytestmark = pytest.mark.long


def test_master_commands_in_manual_cost_no_points(tmp_path: Path) -> None:
    """The program is correct but untidy: its name has a capital, and it leaves a process running."""
    commands = re.findall(r'`--master "(.*master\.py.*)"`', (ROOT / "docs/grading.md").read_text())
    assert commands
    scripts = {"get.txt": "joinServer 0\njoinClient 5 0\nget 5 k\n", "empty.txt": "joinServer 0\nprintStore 0\n"}
    program = "import os, sys\nif 'get' in sys.stdin.read():\n    os.system('sleep 600 &')\n    print('k:ERR_KEY')"
    tests = hand_in(tmp_path / "tests", scripts)
    ann = hand_in(tmp_path / "ann", {"Master.py": program})
    for command in commands:
        assert scores(tests, "--submissions", ann, "--master", command) == {"ann": 2}, command


def test_help_suggests_no_pipe(tmp_path: Path) -> None:
    text = grade(tmp_path, "--help").stdout
    assert "--master" in text and not re.search(r"\bpipe\b", text)
