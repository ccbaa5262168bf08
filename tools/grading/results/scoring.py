"""The results of tests and submissions, and how their marks add up to scores."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from tools.grading.intake.submissions import Cause, Fault, Submission
from tools.grading.judging.case import Case
from tools.grading.judging.marking import Mark
from tools.grading.running.program import RunResult


@dataclass(frozen=True)
class CaseResult:
    """One submission's result on one test."""

    case: Case
    number: int
    """The test's position in the suite, from 1."""
    marks: tuple[Mark, ...]
    """One per run."""
    seconds: float
    """The total time of all runs."""
    has_answers: bool = True
    """Whether any run answered a get, rightly or wrongly. A record doesn't store this."""
    failed_runs: Mapping[Mark, RunResult] = field(default_factory=dict)
    """The run behind each failed mark, until the reruns begin."""
    symptoms: tuple[str, ...] = ()
    """If no run answered a get: what the first one did instead, without citing the script. It is not stored."""

    @property
    def correct_runs(self) -> int:
        """The number of fully correct runs."""
        return sum(mark.correct for mark in self.marks)

    @property
    def share(self) -> float:
        """The fraction of the points earned, averaged over the runs."""
        if self.case.settings.credit == "script":
            return self.correct_runs / len(self.marks)
        return sum(mark.share for mark in self.marks) / len(self.marks)

    @property
    def score(self) -> float:
        """The points earned. Full points aren't rounded, so that they add up to the total."""
        points = self.case.settings.points
        return points if self.share == 1 else round(self.share * points, 4)

    @property
    def passed(self) -> bool:
        """Whether every run was correct."""
        return self.correct_runs == len(self.marks)

    @property
    def shown(self) -> Mark:
        """The run that reports describe: the worst one."""
        return min(self.marks, key=lambda mark: (mark.correct, mark.share))

    @property
    def is_hidden(self) -> bool:
        """Whether students never see this test."""
        return self.case.settings.visibility == "hidden"

    def with_shown(self, new: Mark) -> CaseResult:
        """Return a copy in which the run that reports describe has another explanation."""
        marks = [*self.marks]
        marks[marks.index(self.shown)] = new
        return replace(self, marks=tuple(marks))


def combine_runs(case: Case, number: int, runs: Sequence[CaseResult]) -> CaseResult:
    """Make the result of a test from those of its single runs."""
    return CaseResult(
        case,
        number,
        marks=tuple(mark for run in runs for mark in run.marks),
        seconds=round(sum(run.seconds for run in runs), 3),
        has_answers=any(run.has_answers for run in runs),
        symptoms=runs[0].symptoms,
        failed_runs={mark: failed for run in runs for mark, failed in run.failed_runs.items()},
    )


@dataclass(frozen=True)
class SubmissionResult:
    """One submission's results on all tests."""

    name: str
    cases: tuple[CaseResult, ...]
    problem: str = ""
    """Why it has no `cases`, or only those of earlier work."""
    notes: tuple[str, ...] = ()
    """The adjustments that were needed to run it."""
    built: str = ""
    """The output of its build."""
    possible: float = 0.0
    """The maximum score, used if no test was run."""
    id: str = ""
    """The student's id on Canvas or Moodle, or in the class list."""
    login: str = ""
    qualifier: str = ""
    """What sets this student apart from others with the same name. It is empty if the name is unique."""
    is_empty: bool = False
    """Whether the `problem` is that nothing was handed in. That is the only one that earns a mark: 0."""
    advice: tuple[str, ...] = ()
    """Those of the `notes` and the `problem` that are for the teacher, and stay off the student's page."""
    hand_mark: float | None = None
    """The teacher's score, which takes the place of the tests'."""
    is_kept: bool = False
    """Whether the mark is an earlier one, because the latest work couldn't be judged."""
    cause: Cause | None = None
    """The cause of the `problem`."""

    @property
    def has_mark(self) -> bool:
        """Whether `score` is a mark. If not, no output may show it."""
        return bool(self.cases) or self.is_empty or self.hand_mark is not None

    @property
    def outcome(self) -> str:
        """The mark in words."""
        return f"{self.score:g} of {self.max_score:g} points" if self.has_mark else "no mark"

    @property
    def title(self) -> str:
        """The name, with its qualifier."""
        return f"{self.name} ({self.qualifier})" if self.qualifier else self.name

    @property
    def score(self) -> float:
        """The points earned."""
        if self.hand_mark is not None:
            return self.hand_mark
        return round(sum(case.score for case in self.cases), 4)

    @property
    def remark(self) -> str:
        """A sentence about a mark that doesn't come from the tests of the latest work, or ""."""
        sentences = []
        if self.hand_mark is not None:
            sentences.append("The mark was entered by hand.")
        if self.is_kept:
            sentences.append("The mark was kept from an earlier run, because the latest work could not be judged.")
        return " ".join(sentences)

    @property
    def max_score(self) -> float:
        """The points available."""
        if not self.cases:
            return self.possible
        return total_points([test.case for test in self.cases])

    @property
    def seconds(self) -> float:
        """The total time of all runs."""
        return round(sum(case.seconds for case in self.cases), 3)

    def reaches(self, percent: float) -> bool:
        """Check whether the score is at least this part of the points, either as reported or before any rounding."""
        if self.score >= round(percent * self.max_score / 100, 8):  # without the error of floating point
            return True
        is_from_tests = bool(self.cases) and self.hand_mark is None
        surplus = sum((test.share - percent / 100) * test.case.settings.points for test in self.cases)
        return is_from_tests and round(surplus, 8) >= 0


def total_points(cases: Sequence[Case]) -> float:
    """Add up the points available for these tests."""
    return round(sum(case.settings.points for case in cases), 4)


def result_of(submission: Submission, tests: Sequence[CaseResult], cases: Sequence[Case]) -> SubmissionResult:
    """Combine a submission with its results on all *cases*, or on none if it has a problem."""
    return SubmissionResult(
        submission.name,
        tuple(tests),
        problem=submission.problem,
        notes=submission.notes,
        built=submission.built,
        possible=total_points(cases),
        is_empty=bool(submission.problem) and submission.fault is Fault.EMPTY,
        advice=_advice_of(submission),
        cause=submission.cause,
    )


def _advice_of(submission: Submission) -> tuple[str, ...]:
    """Return the messages about a submission that only the teacher can act on."""
    is_for_teacher = submission.problem and submission.fault in (Fault.SETUP, Fault.REVIEW)
    return (*submission.advice, submission.problem) if is_for_teacher else submission.advice
