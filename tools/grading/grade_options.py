"""What the teacher asks of `grade`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from tools.grading.intake.accounts import PlatformOption
from tools.grading.running.program import Limits


@dataclass(frozen=True)
class GradeOptions:
    """The options of scripts/grade.py that decide what is graded and written. Its `--help` describes them."""

    tests: Path
    only: Sequence[str]
    overrides: dict[str, object]
    """The settings that replace those of every test."""
    master: str | None
    submissions: Sequence[Path]
    roster: Path | None
    platform: PlatformOption
    forget: Sequence[str]
    python: str | None
    limits: Limits
    user: str | None
    isolate: bool
    jobs: int | None
    results: Mapping[str, str]
    """The path for each format. "-" means standard output."""
    gradebook: Path | None
    column: str | None
    feedback: Path | None
    fail_under: float

    @property
    def is_class(self) -> bool:
        """Whether the run is about submissions, and not one program."""
        return bool(self.submissions or self.forget)
