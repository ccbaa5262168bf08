"""Splitting Canvas and Moodle bulk downloads, and naming submissions."""

import json
from pathlib import Path

import pytest
from support.grades import CORRECT, SCRIPT, find_submissions, grade, hand_in, tarred, zipped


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
@pytest.mark.parametrize(
    "form", ["rezipped", *(pytest.param(form, marks=pytest.mark.search) for form in ("zip", "folder", "entries"))]
)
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
    assert {result["name"] for result in results} == names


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
        (["ann/Ann_1_assignsubmission_file_/master.py", "bob/master.py"], "*", ["Ann", "bob"]),
        (["ann/kvs/master.py", "ann/log_1_8001_a.txt", "ann/log_2_8002_a.txt"], "*", ["ann"]),
        (["ann/kvs_1_2601_a.py", "ann/lib_1_2602_b.py"], "*", ["ann"]),
        (
            ["Hw_1_2601_ann.py", "Hw_1_2602_ann.pdf", "cs_2_2603_a.py"],
            "*",
            ["Hw_1_2601_ann", "Hw_1_2602_ann", "cs_2_2603_a"],
        ),
        (["all/team_1_104_9004_a.py", "all/team_2_105_9005_a.py"], "*", ["team_1", "team_2"]),
        (["all/team_101_104_9004_a.py", "all/team_102_105_9005_a.py"], "*", ["team_101", "team_102"]),
        (["all/ann_42_901_a.py", "all/ann_42_902_2027_b.py", "all/bob_102_903_2027_a.py"], "*", ["ann", "bob"]),
        (["all/group_1_2601_a.py", "all/group_2_2602_a.py"], "*", ["group_1_2601_a", "group_2_2602_a"]),
    ],
)
def test_names(tmp_path: Path, files: list[str], pattern: str, names: list[str]) -> None:
    folder = hand_in(tmp_path / "in", dict.fromkeys(files, CORRECT))
    assert [submission.name for submission in find_submissions(sorted(folder.glob(pattern)), tmp_path)] == names
