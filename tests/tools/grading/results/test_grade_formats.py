"""Results stay usable in spreadsheets and on GitHub."""

import csv
from pathlib import Path

import pytest
from support.grades import CORRECT, SCRIPT, grade, hand_in

pytestmark = pytest.mark.long


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


def test_csv_protects_names(tests: Path, tmp_path: Path) -> None:
    """The apostrophe keeps a spreadsheet from reading them as numbers, dates or formulas."""
    names = ["007", "3-4", "12", "1e5", "Mar1", "mark1", "=1+1", "202300001234567"]
    submissions = [hand_in(tmp_path / "in" / name, {"master.py": CORRECT}) for name in names]
    grade(tests, "--submissions", *submissions, "--csv", tmp_path / "marks.csv", "--feedback", tmp_path / "pages")
    with (tmp_path / "marks.csv").open() as file:
        written = [row[0] for row in csv.reader(file)][2:]
    assert written == ["'007", "'3-4", "12", "'1e5", "'Mar1", "mark1", "'=1+1", "'202300001234567"]
    assert sorted(path.stem for path in (tmp_path / "pages").glob("*.html")) == sorted(names)


@pytest.mark.search
def test_summary_size_limit(tests: Path, tmp_path: Path) -> None:
    """GitHub drops an oversized summary, so it keeps all marks and as many explanations as fit."""
    hand_in(tests, {f"{number}.txt": SCRIPT for number in range(4)})
    submissions = [hand_in(tmp_path / "in" / name, {"master.py": "print('a:c')\n"}) for name in ("ann", "bob")]
    summary = tmp_path / "summary.md"
    summary.write_text("x" * ((1024 << 10) - 2_500))
    grade(tests, "--submissions", *submissions, "--summary", summary)
    text = summary.read_text().lstrip("x")
    assert summary.stat().st_size <= 1024 << 10
    assert "## ann: 0 of 5 points" in text and "## bob: 0 of 5 points" in text
    assert text.endswith(" explanations are left out: GitHub shows 1,024 KB.\n")
    assert text.count("<details>") == text.count("</details>") > 0
