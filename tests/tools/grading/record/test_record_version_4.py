"""The records of release 0.13.0 open whole, and a whole download repairs their duplicate and split rows."""

import json
import shutil
from pathlib import Path

import pytest
from support.course import RECORD, forgettable, marks, refusal, score
from support.stored_courses import enter, in_empty_folder, regrade  # noqa: F401 (a fixture)

from tools.grading.record.record_version_4 import convert_record

REPAIRED = {"ada": 4, "bix": 3, "di": 2, "hal": 4, "team_1": 4, "hw_1_2601_cy": 4}


def test_only_certain_accounts_remain_and_each_row_keeps_its_file():
    enter("record-4-cases/canvas")
    record = json.loads(RECORD.read_text())
    convert_record(record)
    sources = [work["source"] for work in record["works"]]
    assert [source["account"]["name"] for source in sources if source.get("account")] == ["ada", "bix", "di"]
    assert [source["parts"] for source in sources] == [[source["path"]] for source in sources]


@pytest.mark.parametrize(
    ("evidence", "id_is_certain", "neighbours", "is_kept"),
    [
        ("DOWNLOAD", True, 0, True),
        ("DOWNLOAD", False, 0, False),
        ("NEIGHBOURS", True, 1, False),
        ("NEIGHBOURS", True, 2, True),
        ("NAME", True, 2, False),
    ],
)
def test_evidence_decides_whether_an_account_is_kept(evidence, id_is_certain, neighbours, is_kept):
    account = {"platform": "CANVAS", "evidence": evidence, "id_is_certain": id_is_certain}
    sources = [{"path": f"d/{at}", "account": account | {"id": str(at)}} for at in range(neighbours + 1)]
    works = [{"id": source["path"], "source": source, "result": {}} for source in sources]
    convert_record({"works": works, "tables": [], "hand_marks": []})
    assert {bool(source["account"]) for source in sources} == {is_kept}


def converted(source, student=None, cause=None):
    """Convert a record with one work and a hand mark for it. Return the sources, and the subject of the mark."""
    works, subject = [{"id": "w", "source": source, "result": {"cause": cause}}], {"work": "w", "student": student}
    convert_record({"works": works, "tables": [], "hand_marks": [{"subject": subject}]})
    return [work["source"] for work in works], subject


@pytest.mark.parametrize(
    ("name", "is_file", "is_upload"),
    [("team_1_104_9004_a.py", True, True), ("team_1_104_9004_a", False, False), ("team.py", True, False)],
)
def test_only_a_file_with_a_platform_name_is_an_upload(name, is_file, is_upload):
    (source,), _ = converted({"path": f"d/{name}", "is_file": is_file})
    assert source.get("parts", []) == [f"d/{name}"] * is_upload


ADA = {"platform": "CANVAS", "name": "ada", "id": "101"}
UPLOADS = ["ada_101_9001_a.zip", "ada_101_9002_b.py"]


@pytest.mark.parametrize("path", ["d", f"d/{UPLOADS[0]}"], ids=["in a download", "loose"])
@pytest.mark.parametrize("is_whole", [True, False])
def test_uploads_are_found_among_the_aliases(path, is_whole):
    """A row that may be several students' work gets a path that names none of its files."""
    aliases = ["ada", *UPLOADS, "ada_101_9001_a", UPLOADS[0], f"d/{UPLOADS[1]}"]
    (source,), _ = converted({"path": path, "account": ADA, "aliases": aliases, "is_whole": is_whole})
    assert source["parts"] == [f"d/{name}" for name in UPLOADS]
    assert source["path"] == (path if is_whole else "d/ada_101")


@pytest.mark.parametrize(
    ("platform", "evidence", "student_id", "is_kept"),
    [
        ("MOODLE", "NAME", "7", True),
        ("CANVAS", "NEIGHBOURS", "101", True),
        ("CANVAS", "NEIGHBOURS", "7", False),
        ("CANVAS", "NAME", "101", False),
    ],
)
def test_single_account_is_kept_if_it_is_moodles_or_was_matched(platform, evidence, student_id, is_kept):
    account = ADA | {"platform": platform, "evidence": evidence}
    (source,), _ = converted({"path": "d/ada", "account": account}, {"kind": "ID", "value": student_id})
    assert bool(source["account"]) == is_kept


@pytest.mark.parametrize(("kind", "value"), [("ID", "101"), ("LOGIN", "101"), ("SUBMISSION", "101.0")])
def test_only_ids_lose_the_decimals_of_pandas(kind, value):
    assert converted({"path": "d/ada"}, {"kind": kind, "value": "101.0"})[1]["student"]["value"] == value


@pytest.mark.parametrize("parts", [[], ["d/ada/a.py"]])
def test_divided_row_remains_only_with_files_and_its_student_keeps_the_hand_mark(parts):
    student = {"kind": "NAME", "value": "Ada"}
    sources, subject = converted({"path": "d/ada", "parts": parts}, student, cause="SPLIT")
    assert (len(sources), subject) == (len(parts), {"work": "w", "student": student})


def test_other_students_are_graded_before_the_repair():
    enter("record-4-cases/canvas")
    before = sorted(map(str, marks().values()))
    entries = regrade("first/ada*").attention
    assert sorted(map(str, marks().values())) == before and any("show one account" in entry for entry in entries)


def test_whole_download_joins_the_rows():
    enter("record-4-cases/canvas")
    for _ in range(2):
        bix, readme = regrade("all").attention
        assert marks() == REPAIRED and bix.startswith("bix: its hand mark is 3")
        assert readme.startswith("the hand mark 0 of the former row hal_LATE_108_9031_README ")
    assert len(regrade("", forget=next(forgettable(readme))).attention) == 1


@pytest.mark.parametrize(("other", "mark", "listed"), [(3, 3, 1), (1, 2, 3)])
def test_hand_marks_that_contradict_each_other_are_listed(other, mark, listed):
    enter("record-4-cases/canvas")
    score(next(title for title, points in marks().items() if "bix" in title and points == 2), other)
    entries = regrade("all").attention
    assert (marks()["bix"], sum("former row" in entry for entry in entries)) == (mark, listed)


def test_emptied_hand_mark_does_not_return():
    enter("record-4-cases/canvas")
    for title in [title for title, points in marks().items() if points in (0, 3)]:
        score(title, "")
    assert (regrade("all").attention, marks()) == ([], REPAIRED | {"bix": 2})


def test_account_that_only_a_name_suggested_is_forgotten():
    enter("record-4-cases/canvas")
    shutil.copy("mail/hw_1_2601_cy", "mail/hw_1_2602_di")
    assert "(the row hw_1_2601_cy)" in regrade("mail/*di", refusal)


def test_newest_moodle_work_counts_and_the_student_keeps_the_hand_mark():
    enter("record-4-cases/moodle")
    outcome = regrade("all")
    assert (marks(), len(outcome.sheet.record.works)) == ({"Ada": 4, "Hal": 3}, 2)
    score("Hal", "")
    assert "was skipped" in regrade("two").warnings[0] and marks()["Hal"] == 4


def test_remains_of_a_divided_row_give_their_hand_mark_to_nobody():
    enter("record-4-cases/canvas")
    data = json.loads(RECORD.read_text())
    (work,) = [work for work in data["works"] if work["source"]["path"].startswith("late/bix")]
    work["result"] = {"problem": "it was made of paths that may be several students' work", "cause": "SPLIT"}
    Path(RECORD).write_text(json.dumps(data))
    entries = regrade("all").attention
    assert marks()["bix"] == 2 and sum("the hand mark 3 of the former row" in entry for entry in entries) == 1
