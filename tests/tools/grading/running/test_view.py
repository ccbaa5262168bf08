"""What an isolated run sees of the files on the machine."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest
from support.grades import (
    CORRECT,
    SCRIPT,
    SHELL,
    hand_in,
    marks,
    require_namespaces,
    scores,
)


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


@pytest.mark.parametrize("how", ["beside it", "its interpreter", "on the path", "a link", "in a shell", "with a space"])
@pytest.mark.long
def test_needed_files_under_tmp(tests: Path, tmp_path: Path, how: str) -> None:
    """tmp_path is normally under /tmp, which a run otherwise sees empty."""
    folder = tmp_path / ("a program" if how == "with a space" else "program")
    main = hand_in(folder, {"main.py": f"#!{sys.executable}\nimport answer\n", "answer.py": CORRECT}) / "main.py"
    options = ["--master", f"{sys.executable} '{main}'"]
    variables = {}
    if how == "its interpreter":
        (folder / "python").symlink_to(sys.executable)
        handed_in = hand_in(tmp_path / "in", {"ann": f'#!{folder / "python"}\nprint("a:b")\n'}) / "ann"
        options = ["--submissions", str(handed_in)]
    elif how == "on the path":
        options, variables = ["--master", "main.py"], {"PATH": f"{folder}:{os.environ['PATH']}"}
    elif how == "a link":
        (tmp_path / "link").symlink_to(main)
        options = ["--master", str(tmp_path / "link")]
    elif how == "in a shell":
        options = ["--master", f"sh -c 'cd {folder}&&./main.py'"]
    (found,) = marks(tests, *options, **variables).values()
    assert found["score"] == 1, found


@pytest.mark.long
@pytest.mark.parametrize("wrapped", [False, True], ids=["direct", "wrapper in the course folder"])
def test_course_files_are_hidden(tests: Path, tmp_path: Path, wrapped: bool) -> None:
    require_namespaces()
    program = f"""\
#!/bin/sh
cat {tests}/one.out {tmp_path}/in/bob/notes {tmp_path}/class.csv
find ../.. -name notes
cat {tmp_path}/in/ann/answer
"""
    hand_in(tests, {"one.out": "a:b\n", "README.md": ""})
    hand_in(tmp_path, {"class.csv": "submission,name\nann,Ann\nbob,Bob\n", "wrapper": "#!/bin/sh\nexec ./master\n"})
    ann = hand_in(tmp_path / "in" / "ann", {"master": program, "answer": "a:b\n"})
    bob = hand_in(tmp_path / "in" / "bob", {"master": SHELL, "notes": "mine\n"})
    options = ["--master", tmp_path / "wrapper"] if wrapped else []
    results = marks(tests, "--submissions", ann, bob, "--class", tmp_path / "class.csv", *options)
    assert [result["tests"][0]["passed"] for result in results.values()] == [True, True], results


def test_program_among_the_tests(tests: Path) -> None:
    hand_in(tests, {"master.py": "import store\n", "store.py": CORRECT}, executable=False)
    assert scores(tests, "--master", tests / "master.py") == {"master.py": 1}
