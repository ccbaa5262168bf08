"""A sample of the transcripts passes in a Python without Linux-only APIs, as some builds for Linux are."""

import subprocess
from pathlib import Path

import pytest
from support import tiers
from support.elsewhere import environment
from support.transcripts import TRANSCRIPTS, Backend, assert_expected_output, first_of_each_family

from scripts.dev import driver
from scripts.dev.driver import ROOT, MasterProcess

pytestmark = pytest.mark.long

ALL_NINE = ROOT / "tests" / "commands" / "all-nine-commands.txt"

FAMILIES = first_of_each_family(TRANSCRIPTS)

SAMPLE = sorted({*FAMILIES.values(), *(one for one in TRANSCRIPTS if "frozen" in one.stem)})
"""Timeouts and kills use the system most. .ci/emulated-macos runs all transcripts without those APIs."""


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return environment(tmp_path_factory.mktemp("elsewhere"), is_macos=False)


class OtherSystem(Backend):
    """Runs the master in that Python."""

    def __init__(self, directory: Path, python: Path) -> None:
        super().__init__(directory)
        self._python = python

    def start(self, options: list[str]) -> MasterProcess:
        return MasterProcess(*options, begin=(str(self._python), str(ROOT / "master.py")))


def test_master_starts(tmp_path: Path, python: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(driver, "launcher", subprocess)
    assert_expected_output(ALL_NINE, OtherSystem(tmp_path / "data", python))


@tiers.parametrize("path", ci=[FAMILIES["frozen"], FAMILIES["outside"]], search=SAMPLE, ids=lambda path: path.stem)
def test_transcript(path: Path, tmp_path: Path, python: Path) -> None:
    assert_expected_output(path, OtherSystem(tmp_path / "data", python))
