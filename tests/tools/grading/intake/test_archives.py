"""Unpacking stays within the target folder and the size limit."""

import os
import shutil
from contextlib import suppress
from pathlib import Path

import pytest
from support.grades import hand_in, tarred, zipped

from tools.grading.intake.archives import ArchiveError, Unpacker, is_archive, stem

both_formats = pytest.mark.parametrize("pack", [zipped, tarred])


def unpack(tmp_path: Path, data: bytes, unpacker: Unpacker | None = None, name: str = "target") -> Path:
    (tmp_path / "kvs.zip").write_bytes(data)
    (unpacker or Unpacker()).unpack(tmp_path / "kvs.zip", tmp_path / name)
    return tmp_path / name


@both_formats
@pytest.mark.filterwarnings("ignore:Duplicate name")
def test_nothing_leaves_the_target(tmp_path: Path, pack) -> None:
    outside = hand_in(tmp_path / "outside", {"old": "old"})
    names = ["../outside/a", "..\\outside\\b", f"{outside}/c", "folder/d", "file"]
    links = {"folder": str(outside), "file": f"{outside}/old", "up": "..", "here": ".", "chain": "here/.."}
    links |= {"parent": str(outside), "parent/link": "x"}
    target = unpack(tmp_path, pack(dict.fromkeys(names, "new"), links))
    assert [(path.name, path.read_text()) for path in outside.iterdir()] == [("old", "old")]
    assert [path.name for path in target.iterdir() if path.is_symlink()] == ["here"]


@pytest.mark.parametrize(
    ("suffix", "compression"),
    [("tar.zst", "zst"), ("TZST", "zst"), ("txz", "xz"), ("tbz2", "bz2"), ("tbz", "bz2"), ("taz", "gz")],
)
def test_suffixes_of_tar(tmp_path: Path, suffix: str, compression: str) -> None:
    archive = tmp_path / f"ann.lee.{suffix}"
    archive.write_bytes(tarred({"master.py": "pass"}, compression=compression))
    assert (is_archive(archive), stem(archive.name)) == (True, "ann.lee")
    Unpacker().unpack(archive, tmp_path / "target")
    assert (tmp_path / "target/master.py").read_text() == "pass"


@both_formats
def test_size_limit_spans_archives(tmp_path: Path, pack) -> None:
    data, unpacker = pack({"big": bytes(600_000)}), Unpacker(max_bytes=1 << 20)
    unpack(tmp_path, data, unpacker, "first")
    with pytest.raises(ArchiveError, match="more than 1 MiB"):
        unpack(tmp_path, data, unpacker, "second")
    assert not [*(tmp_path / "second").iterdir()]


@both_formats
def test_file_count_limit(tmp_path: Path, pack) -> None:
    with pytest.raises(ArchiveError, match="more than 2 files"):
        unpack(tmp_path, pack(dict.fromkeys("abc", "")), Unpacker(max_files=2))


@both_formats
def test_truncated_archive(tmp_path: Path, pack) -> None:
    data = pack({"master.py": str([*range(9_000)])})
    with pytest.raises(ArchiveError, match="can't be unpacked"):
        unpack(tmp_path, data[: len(data) // 2])


@pytest.mark.parametrize("compression", ["gz", "bz2", "xz"])
def test_no_flipped_bit_changes_the_files(tmp_path: Path, compression: str) -> None:
    files = {"master.py": str([*range(300)]), "store.py": "pass"}
    data = tarred(files, compression=compression)
    for at in range(0, len(data), 23):
        with suppress(ArchiveError):
            target = unpack(tmp_path, data[:at] + bytes([data[at] ^ 4]) + data[at + 1 :], name=str(at))
            assert {path.name: path.read_text("latin-1") for path in target.iterdir()} == files


@pytest.mark.parametrize("compression", ["gz", "bz2", "xz"])
@pytest.mark.parametrize("padding", [4, 12, 512, 10_000])
def test_padding(tmp_path: Path, compression: str, padding: int) -> None:
    """bsdtar pads what it writes to a pipe with zeros. They must not make up for a missing end."""
    data = tarred({"master.py": "pass"}, compression=compression)
    assert (unpack(tmp_path, data + bytes(padding)) / "master.py").read_text() == "pass"
    with pytest.raises(ArchiveError):
        unpack(tmp_path, data[:-8] + bytes(padding), name="cut")


@pytest.mark.parametrize("header", [b"x" * 512, bytes(512), None], ids=["garbage", "zeros", "cut off"])
@pytest.mark.parametrize("at", [0, 1024])
def test_damaged_tar_header(tmp_path: Path, header: bytes | None, at: int) -> None:
    data = tarred({"master.py": "pass", "lib.zip": zipped({"store.py": "pass"})}, compression="")
    hand_in(tmp_path, {"kvs.tar": data[:at] + (header + data[at + 512 :] if header else b"")})
    with pytest.raises(ArchiveError):
        Unpacker().unpack(tmp_path / "kvs.tar", tmp_path / "target")


def test_hard_links_and_fifos(tmp_path: Path) -> None:
    source = hand_in(tmp_path / "source", {"a": "text"})
    os.link(source / "a", source / "b")
    os.mkfifo(source / "pipe")
    target = unpack(tmp_path, Path(shutil.make_archive(str(source), "tar", source)).read_bytes())
    assert {path.name: path.is_file() and path.read_text() for path in target.iterdir()} == {"a": "text", "b": "text"}
