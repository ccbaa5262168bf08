"""A file that the grader may not reach is reported, and never taken for a missing one."""

import subprocess
import sys
from pathlib import Path

import pytest
from support.grades import SCRIPT, hand_in
from support.privileges import WITHOUT_PRIVILEGES

from scripts.dev.driver import LIMIT_SECONDS, ROOT

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")]

GRADE = ("grade", "tests", "--no-namespaces", "--submissions")


@pytest.mark.parametrize(
    ("locked", "command", "expected"),
    [
        ("ann/lib", (*GRADE, "ann"), "store.py can't be read: Permission denied"),
        ("away", (*GRADE, "bob"), "bob can't be read: Permission denied"),
        ("tests", (*GRADE, "ann"), "error: tests/one.txt: Permission denied"),
        ("hidden", (*GRADE, "ann"), "error: tests/two.txt: Permission denied"),
        ("away", ("report", "away/bob"), "error: away/bob: Permission denied"),
        ("away", (*GRADE, "cem"), "master.py can't be read: Permission denied"),
        ("away", (*GRADE, "dee"), "kvs can't be read: Permission denied"),
        ("away", ("--data-dir", "data", "tests/one.txt"), "data/server-0: Permission denied"),
        ("away", ("--data-dir", "bob", "tests/one.txt"), "bob: Permission denied"),
        ("away", ("test", "--master", "true", "saved/one.txt"), "saved/one.out: Permission denied"),
    ],
    ids=[
        *("folder of a submission", "linked submission", "tests", "linked test", "trace", "linked program"),
        *("linked project", "store", "data directory", "saved output"),
    ],
)
def test_cause_is_named(tmp_path: Path, locked: str, command: tuple[str, ...], expected: str) -> None:
    programs = {"ann/master.py": "import lib.store\n", "ann/lib/store.py": "", "away/bob/master.py": ""}
    hand_in(tmp_path, {"tests/one.txt": SCRIPT, "hidden/two.txt": SCRIPT, **programs})
    (tmp_path / "tests/two.txt").symlink_to("../hidden/two.txt")
    (tmp_path / "bob").symlink_to("away/bob")
    hand_in(tmp_path, {"cem/README": "", "saved/one.txt": SCRIPT})
    for link in ("cem/src/master.py", "dee/kvs", "data/server-0", "saved/one.out"):
        (tmp_path / link).parent.mkdir(exist_ok=True)
        (tmp_path / link).symlink_to(tmp_path / "away/bob")
    (tmp_path / locked).chmod(0o644)  # as after `chmod -R 644`: it can be listed, but not entered
    argv = [*WITHOUT_PRIVILEGES, sys.executable, ROOT / "daadkvs.py", *command]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=LIMIT_SECONDS)
    (tmp_path / locked).chmod(0o755)
    assert expected in done.stdout + done.stderr


def test_unreadable_folder_of_scripts(tmp_path: Path) -> None:
    hand_in(tmp_path, {"tests/one.txt": SCRIPT})
    (tmp_path / "tests").chmod(0)
    argv = [*WITHOUT_PRIVILEGES, sys.executable, ROOT / "daadkvs.py", "many", "tests"]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=LIMIT_SECONDS)
    (tmp_path / "tests").chmod(0o755)
    assert done.stderr.endswith("error: tests: Permission denied\n")
