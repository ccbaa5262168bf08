"""The transcripts pass in a Python without Linux-only APIs, which approximates macOS."""

from __future__ import annotations

from pathlib import Path

import pytest
from support.elsewhere import environment
from support.transcripts import Backend, Transcript

from tools.dev.driver import ROOT, MasterProcess

pytestmark = pytest.mark.long

TRANSCRIPTS = sorted((Path(__file__).parent.parent / "transcripts").glob("*.txt"))


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return environment(tmp_path_factory.mktemp("elsewhere"))


class OtherSystem(Backend):
    """Runs the master in that Python."""

    def __init__(self, directory: Path, python: Path) -> None:
        super().__init__(directory)
        self._python = python

    def start(self, options: list[str]) -> MasterProcess:
        return MasterProcess(*options, begin=(str(self._python), str(ROOT / "master.py")))


@pytest.mark.parametrize("path", TRANSCRIPTS, ids=lambda path: path.stem)
def test_transcript(path: Path, tmp_path: Path, python: Path) -> None:
    lines = path.read_bytes().split(b"\n")
    assert Transcript(lines, OtherSystem(tmp_path / "data", python)).run() == lines
