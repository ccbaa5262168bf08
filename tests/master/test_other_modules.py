"""The modules that look like programs say how they are started."""

import subprocess
import sys

import pytest

from scripts.dev.driver import ROOT


@pytest.mark.parametrize("role", ["server", "watchdog", "client"])
def test_running_a_role_by_hand(role: str) -> None:
    """This works without the dependencies, which -S hides."""
    done = subprocess.run([sys.executable, "-S", f"{role}.py"], capture_output=True, text=True, cwd=ROOT, check=False)
    advice = f"error: master.py starts each {role} itself; run `python3 master.py`\n"
    assert (done.returncode, done.stdout, done.stderr) == (1, "", advice)
