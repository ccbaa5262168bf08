"""Splitting Canvas and Moodle bulk downloads, and naming submissions."""

import json
from pathlib import Path

import pytest
from support.grades import CORRECT, SCRIPT, find_submissions, grade, hand_in, tarred, zipped

from tools.grading.intake.accounts import find_sources
from tools.grading.intake.roster import read_roster


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


CANVAS = {
    "doejo_104_9004_master.py": "import store\n",
    "doejo_104_9005_store.py": CORRECT,
    "leeann_LATE_105_9006_master-1.py": "import store\n",
    "leeann_LATE_105_9007_store-2.py": CORRECT,
    "leeann_106_9008_kvs-1.tar.gz": tarred({"kvs/master.py": CORRECT}),
    "müllermax_107_9009_kvs.zip": zipped({"master.py": CORRECT}),
    "müllermax_107_9010_report_1_2025_final.pdf": "%PDF",
    "team_one_108_9011_master": "#!/bin/sh\n./server\n",
    "team_one_108_9012_server": "#!/bin/sh\ncat server-1.conf\n",
    "team_one_108_9013_server-1.conf": "a:b\n",
    "roe_109_9015_kvs-1.py": CORRECT,
    "roe_109_9016_report.pdf": "%PDF",
    "LATE_anon_a1B2c_9014_master.py": CORRECT,
}
MOODLE = {
    "Jo Doe_11_assignsubmission_file_/master.py": CORRECT,
    "Jo Doe_11_assignsubmission_onlinetext_/onlinetext.html": "<p>Hello",
    "Zoë O'Neil_12_assignsubmission_file/kvs.tgz": tarred({"master.py": CORRECT}),
    "Ann Lee_13_assignsubmission_file_master.py": "import store\n",
    "Ann Lee_13_assignsubmission_file_store.py": CORRECT,
    "Ann Lee_13_assignsubmission_onlinetext_onlinetext.html": "<p>Hello",
}


@pytest.mark.long
@pytest.mark.parametrize("form", ["zip", "rezipped", "folder", "entries"])
@pytest.mark.parametrize(
    ("files", "names"),
    [
        (CANVAS, {"doejo", "leeann_105", "leeann_106", "müllermax", "team_one", "roe", "anon"}),
        (MOODLE, {"Jo Doe", "Zoë O'Neil", "Ann Lee"}),
    ],
    ids=["canvas", "moodle"],
)
def test_bulk_download(tests: Path, tmp_path: Path, files: dict, names: set[str], form: str) -> None:
    if form in ("zip", "rezipped"):
        prefix = "submissions/" if form == "rezipped" else ""
        files = {"submissions.zip": zipped({prefix + name: content for name, content in files.items()})}
    folder = hand_in(tmp_path / "download", files, executable=False)
    done = grade(tests, "--submissions", *([folder] if form == "folder" else folder.iterdir()), "--json", "-")
    assert done.returncode == 0, done.stderr
    results = json.loads(done.stdout)["submissions"]
    assert [result["score"] for result in results] == [1] * len(names)
    assert form == "entries" or {result["name"] for result in results} == names


@pytest.mark.long
def test_doubtful_uploads_need_attention(tests: Path, tmp_path: Path) -> None:
    files = {"doejo_104_9004_master.py": "1 / 0", "doejo_104_9005_master-1.py": CORRECT, "leeann_105_link.html": "<a>"}
    done = grade(tests, "--submissions", hand_in(tmp_path / "download", files))
    assert done.returncode == 0
    assert "doejo: 1 of 1" in done.stdout
    assert done.stdout.splitlines()[-3:] == [
        "Needs your attention:",
        "  leeann: only online text or a link was handed in",
        "  doejo: it has master.py and master-1.py; the last upload, master-1.py, was used as master.py",
    ]


@pytest.mark.parametrize(
    ("files", "pattern", "names"),
    [
        (["ann/kvs/master.py", "bob/kvs/master.py"], "*/*", ["ann", "bob"]),
        (["ann/kvs/master.py", "bob/kvs/master.py", "eve/store/master.py"], "*/*", ["ann/kvs", "bob/kvs", "store"]),
        (["ann.py", "ann.sh", "bob.py", "eve.tar.gz"], "*", ["ann.py", "ann.sh", "bob", "eve"]),
        (["doejo_104_9004_kvs.zip"], "*", ["doejo_104_9004_kvs"]),
        (["hw_1_2025_ann.py", "hw_1_2025_bob.py"], "*", ["hw_1_2025_ann", "hw_1_2025_bob"]),
        (["ann/master.py", "ann/log_1_8001_a.txt", "ann/log_2_8002_a.txt"], "*", ["ann"]),
        (["ann/Ann_1_assignsubmission_file_/master.py", "bob/master.py"], "*", ["ann", "bob"]),
        (["ann/kvs/master.py", "ann/log_1_8001_a.txt", "ann/log_2_8002_a.txt"], "*", ["ann"]),
        (["ann/kvs_1_2601_a.py", "ann/report_2_2602_a.pdf"], "*", ["ann"]),
        (["ann/kvs_1_2601_a.py", "ann/lib_1_2602_b.py"], "*", ["ann"]),
        (
            ["Hw_1_2601_ann.py", "Hw_1_2602_ann.pdf", "cs_2_2603_a.py"],
            "*",
            ["Hw_1_2601_ann", "Hw_1_2602_ann", "cs_2_2603_a"],
        ),
        (["1/ann_101_901_a.py", "1/bob_102_902_a.py", "late/ann_101_903_a-1.py"], "*", ["ann", "bob"]),
    ],
)
def test_names(tmp_path: Path, files: list[str], pattern: str, names: list[str]) -> None:
    folder = hand_in(tmp_path / "in", dict.fromkeys(files, CORRECT))
    assert [submission.name for submission in find_submissions(sorted(folder.glob(pattern)), tmp_path)] == names


def test_folders_that_look_like_downloads_but_disagree_stay_apart(tmp_path: Path) -> None:
    for name in ("ann", "bob"):
        hand_in(tmp_path / name, {"kvs_1_2026_master.py": name, "lib_2_2025_util.py": ""})
    found = find_submissions([tmp_path / "ann", tmp_path / "bob"], tmp_path)
    assert [submission.name for submission in found] == ["ann/kvs_1", "ann/lib_2", "bob/kvs_1", "bob/lib_2"]


@pytest.mark.parametrize(
    ("files", "alone", "among_others"),
    [
        ({"master.py": "import os, store", "store.py": ""}, ["one"], ["one"]),
        ({"master": "#!/bin/sh\n./server", "server": "#!/bin/sh"}, ["one"], ["one"]),
        ({"ann.py": "# from the store, like master.py", "master.py": ""}, ["doubt", "one"], ["caution"]),
        ({"ann.py": "# from the store", "store.py": ""}, ["one", "one"], ["one", "one"]),
        ({"kvs.zip": "", "report.pdf": ""}, ["one", "doubt"], ["one"]),
        ({"kvs.zip": "", "kvs-1.zip": ""}, ["one", "one"], ["doubt"]),
        ({"group-1.zip": "", "group-2.zip": ""}, ["one", "one"], ["one", "one"]),
        ({"master.py": "", "bob.zip": ""}, ["one", "one"], ["one", "one"]),
        ({"a.py": "import b", "b.py": "", "c.py": ""}, ["doubt", "one", "one"], ["doubt", "one", "one"]),
    ],
)
def test_files_that_begin_alike(tmp_path: Path, files: dict, alone: list[str], among_others: list[str]) -> None:
    """Each word is a submission. A doubt withholds a partial mark, and a caution is only listed."""
    entries = {f"doejo_104_{9000 + at}_{name}": text for at, (name, text) in enumerate(files.items())}
    folder = hand_in(tmp_path, entries | {"roe_109_9100_a.py": "", "export.csv": 'Student,ID\n"Doe, Jo",104\n'})

    def found(*others: str, roster=None) -> list[str]:
        sources = find_sources([folder / name for name in (*entries, *others)], tmp_path, roster=roster)
        submissions = [one for _, one in sources if one.account.name == "doejo"]
        return ["doubt" if one.doubts else "caution" if one.cautions else "one" for one in submissions]

    assert (found(), found("roe_109_9100_a.py")) == (alone, among_others)
    assert len(found(roster=read_roster(folder / "export.csv"))) == 1
