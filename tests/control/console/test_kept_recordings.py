"""What `reset` keeps of --history and --trace."""

import resource
from pathlib import Path

import pytest

from control.console.kept_recordings import keep_recordings


@pytest.fixture
def history(tmp_path: Path) -> Path:
    (tmp_path / "run.jsonl").write_bytes(b"x" * 2000)
    return tmp_path / "run.jsonl"


def keep(history: Path | None, trace: Path | None) -> list[str]:
    if trace:
        trace.mkdir(exist_ok=True)
        (trace / "master.trace").touch()
    return [path.name for _, path in keep_recordings(history, trace)]


def test_number_replaces_neither_recording(history: Path, tmp_path: Path) -> None:
    trace = tmp_path / "trace"
    assert keep(None, trace) == ["before-reset-1"]
    assert keep(None, trace) == ["before-reset-2"]
    history.with_name("run.before-reset-3.jsonl").touch()
    assert keep(history, trace) == ["run.before-reset-4.jsonl", "before-reset-4"]
    assert keep(history, None) == ["run.before-reset-1.jsonl"]
    assert history.with_name("run.before-reset-4.jsonl").read_bytes() == history.read_bytes() == b"x" * 2000
    assert [*trace.glob("*.trace")] == [] and (trace / "before-reset-4/master.trace").exists()


def test_nothing_to_keep(tmp_path: Path) -> None:
    for history in (Path("/dev/null"), tmp_path / "deleted"):
        assert [*keep_recordings(history, tmp_path)] == []
    assert [*tmp_path.iterdir()] == []


def test_copy_that_does_not_fit_is_removed(history: Path) -> None:
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1000, limits[1]))
    try:
        with pytest.raises(OSError, match=r"before-reset-1\.jsonl"):
            keep(history, None)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert [*history.parent.iterdir()] == [history]
