"""The commands of "Backup and restore" and "Putting a file back" in docs/durability.md, run as they are written."""

import re
import shlex
import shutil
import subprocess
from functools import partial
from pathlib import Path

import pytest
from support.grades import hand_in
from support.incarnations import flip

from scripts.dev.driver import LIMIT_SECONDS, ROOT, Result, command, run


def recipes(heading: str) -> list[str]:
    section = (ROOT / "docs" / "durability.md").read_text("utf-8").partition(f"## {heading}\n")[2].split("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)


BACK_UP, RESTORE = recipes("Backup and restore")
_, REPLICATE = recipes("Putting a file back")

both_directions = pytest.mark.parametrize(
    ("recipe", "source", "target"),
    [(BACK_UP, "data", "backup"), (RESTORE, "backup", "data")],
    ids=["backup", "restore"],
)


def succeeds(recipe: str, folder: Path) -> bool:
    return subprocess.run(["sh", "-c", recipe], cwd=folder, timeout=LIMIT_SECONDS).returncode == 0


def run_in(folder: Path, lines: str) -> Result:
    return run(f"joinServer 0\njoinClient 5 0\n{lines}\n", "--data-dir", str(folder / "data"))


@pytest.mark.long
def test_latest_backup_comes_back(tmp_path: Path) -> None:
    def do(line: str) -> bytes:
        result = run_in(tmp_path, line)
        assert result[1:] == ("", 0)
        return result.stdout

    for value, recipe in (("old", BACK_UP), ("good", BACK_UP), ("bad", RESTORE)):
        do(f"put 5 k {value}")
        assert succeeds(recipe, tmp_path)
    assert do("get 5 k") == b"k:good\n"
    shutil.rmtree(tmp_path / "data")
    assert succeeds(RESTORE, tmp_path)
    assert do("get 5 k") == b"k:good\n"


@both_directions
def test_missing_source(tmp_path: Path, recipe: str, source: str, target: str) -> None:
    hand_in(tmp_path, {f"{target}/log": "only copy"})
    assert not succeeds(recipe, tmp_path)
    assert (tmp_path / target / "log").read_text() == "only copy"


@both_directions
@pytest.mark.parametrize("program", ["mktemp", "cp", "mkdir", "mv"])
def test_failing_step(tmp_path: Path, recipe: str, source: str, target: str, program: str) -> None:
    hand_in(tmp_path, {f"{name}/log": name for name in (source, target)})
    assert not succeeds(f"{program}() {{ false; }}\n{recipe}", tmp_path)
    assert [(tmp_path / name / "log").read_text() for name in (source, target)] == [source, target]


@both_directions
def test_replaced_directory_is_kept(tmp_path: Path, recipe: str, source: str, target: str) -> None:
    hand_in(tmp_path, {f"{name}/log": name for name in (source, target)})
    assert succeeds(recipe, tmp_path)
    assert [log.read_text() for log in tmp_path.glob(f"old.*/{target}/log")] == [target]


def test_backup_of_a_symlink_has_the_data(tmp_path: Path) -> None:
    (tmp_path / "data").symlink_to(hand_in(tmp_path / "disk", {"log": "good"}))
    assert succeeds(BACK_UP, tmp_path)
    shutil.rmtree(tmp_path / "disk")
    assert (tmp_path / "backup" / "log").read_text() == "good"


@both_directions
def test_destination_on_another_disk(tmp_path: Path, recipe: str, source: str, target: str) -> None:
    hand_in(tmp_path, {f"{source}/log": "new", f"disk/{target}/log": "old"})
    (tmp_path / target).symlink_to(f"disk/{target}")
    assert succeeds(recipe.replace(source, f"'{tmp_path / source}'"), tmp_path / "disk")
    assert (tmp_path / target).is_symlink() and (tmp_path / target / "log").read_text() == "new"


def test_writes_of_a_returned_file_come_back(tmp_path: Path) -> None:
    """The warning alone is enough, since an installation has no manual."""
    do = partial(run_in, tmp_path)
    log = tmp_path / "data" / "server-0" / "log.0"
    do("put 5 a old\nput 5 b old")
    found = log.rename(tmp_path / "found")
    warning = do("put 5 b new").stderr
    assert "are missing" in warning and "set aside" not in warning
    found.rename(log)
    stdout, warning, status = do("printStore 0")
    assert (stdout, status) == (b"b:new\n", 0)
    name, target = re.search(r"aside as (\S+); .* runs to (\S+) with an unused ID, join both", warning).groups()
    copy = Path(target.replace("/server-ID/", "/server-7/"))
    copy.parent.mkdir()
    copy.write_bytes((log.parent / name).read_bytes())
    assert do("joinServer 7\nstabilize").status == 0
    assert do("printStore 0") == (b"a:old\nb:new\n", "", 0)


@pytest.mark.long
def test_recipe_takes_a_file_that_was_set_aside(tmp_path: Path) -> None:
    log = tmp_path / "data" / "server-0" / "log.0"
    run_in(tmp_path, "put 5 a old")
    log.rename(log.with_name("log.0.damaged-1"))
    recipe = re.sub(r"snapshot\.2\.damaged-\d+", "log.0.damaged-1", "".join(recipes("Putting a file back")))
    assert succeeds(recipe.replace("./master", shlex.join(command())), tmp_path)
    assert run_in(tmp_path, "printStore 0") == (b"a:old\n", "", 0)
    assert list(tmp_path.glob("data/server-*")) == [log.parent]


@pytest.mark.long
def test_copy_of_a_renamed_file_keeps_newer_puts(tmp_path: Path) -> None:
    """The server has reused the original names, so renaming the files back would overwrite the newer put."""
    store, names = tmp_path / "data" / "server-0", ("log.1", "snapshot.1")
    run_in(tmp_path, "put 5 a in-snapshot")
    flip(store / "log.0", 0)  # the repair starts generation 1
    run_in(tmp_path, "put 5 b in-log")
    for name in names:
        (store / name).rename(store / f"{name}.bak")
    assert run_in(tmp_path, "put 5 c newer\nprintStore 0").stdout == b"c:newer\n"
    assert all((store / name).exists() for name in names)
    for name in names:
        copy = f"mkdir copy-{name}; file=copy-{name}/{name}; cp data/server-0/{name}.bak $file\n"
        assert succeeds(copy + REPLICATE.replace("./master", shlex.join(command())), tmp_path)
    result = run_in(tmp_path, "printStore 0")
    assert (result.stdout, result.status) == (b"a:in-snapshot\nb:in-log\nc:newer\n", 0)


@pytest.mark.parametrize(
    ("setup", "master"),
    [("cp() { false; }", "cat"), ("", "false"), ("", "sh -c 'kill -INT $PPID $$'")],
    ids=["copy fails", "master fails", "Ctrl-C"],
)
def test_failed_replication_leaves_nothing(tmp_path: Path, setup: str, master: str) -> None:
    """So the commands can be pasted again."""
    hand_in(tmp_path, {"log.0": "found", "data/server-0/log.1": "newer"})
    before = set(tmp_path.rglob("*"))
    assert not succeeds(f"file=log.0\n{setup}\n{REPLICATE.replace('./master --data-dir data', master)}", tmp_path)
    assert set(tmp_path.rglob("*")) == before


def test_replication_spares_an_existing_server(tmp_path: Path) -> None:
    hand_in(tmp_path, {"log.0": "found", "data/server-99/log.0": "only copy"})
    assert not succeeds(f"file=log.0\n{REPLICATE}", tmp_path)
    assert (tmp_path / "data" / "server-99" / "log.0").read_text() == "only copy"
