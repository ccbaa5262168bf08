"""The lab of simulated hosts."""

import os
import shutil
import subprocess
import sys

import pytest

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from scripts.dev.lab import PROGRAMS

pytestmark = pytest.mark.long

NOBODY = 65534

DESCRIBE_HOSTS = f"""
import os
from scripts.dev.lab import Lab

if os.geteuid() == 0:  # after the imports, since the checkout may be private
    os.chdir("/")
    os.setgid({NOBODY})
    os.setuid({NOBODY})
with Lab(["alpha", "beta"]) as lab:
    for host in lab.hosts.values():
        print(host.do("sh", "-c", "touch $(hostname).txt; ls *.txt; hostname -i"))
"""


def test_lab_without_root():
    """This test doesn't use `needs_lab`, which would turn a bug in the lab into a skip."""
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        pytest.skip(f"needs {', '.join(missing)}")
    user = NOBODY if os.geteuid() == 0 else None
    if user and ROOT.is_relative_to("/tmp"):
        pytest.skip("not applicable: hosts mount a checkout in /tmp, which another user may be unable to reach")
    probe = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "true"]
    if subprocess.run(probe, user=user, capture_output=True, check=False).returncode:
        pytest.skip("not applicable: the kernel allows no namespaces without root")

    command = [sys.executable, "-c", DESCRIBE_HOSTS]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
    assert done.returncode == 0, done.stderr
    assert done.stdout.split() == ["alpha.txt", "10.77.0.1", "beta.txt", "10.77.0.2"]
