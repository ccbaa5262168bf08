"""The transcripts pass in a Python without Linux-only APIs, which approximates macOS."""

from __future__ import annotations

from pathlib import Path

import pytest
from support.elsewhere import environment
from support.transcripts import COMMAND_FILES, TRANSCRIPTS, Backend, assert_expected_output

from tools.dev.driver import ROOT, MasterProcess

pytestmark = pytest.mark.long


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


@pytest.mark.parametrize("path", TRANSCRIPTS + COMMAND_FILES, ids=lambda path: path.stem)
def test_transcript(path: Path, tmp_path: Path, python: Path) -> None:
    assert_expected_output(path, OtherSystem(tmp_path / "data", python))
