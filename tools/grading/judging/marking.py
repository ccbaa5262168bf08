"""Marking one run: how much of its output is correct, and what is wrong with the rest."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from enum import Enum, IntEnum, auto
from itertools import islice, pairwise, takewhile
from typing import NamedTuple

from base.system.text import to_text
from tools.grading.judging.allowed import AnswerLines
from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Answer
from tools.grading.judging.crashes import (
    describe_ending,
    describe_status,
    environment_cause,
    failure_lines,
    has_crashed,
    notes_of_stderr,
)
from tools.grading.judging.diagnosis import Diagnosis, describe_extra_lines, describe_invisible_difference
from tools.grading.judging.divisions import Divisions
from tools.grading.judging.excerpts import MAX_SHORT_SCRIPT, about_answer, is_long, relevant_lines
from tools.grading.judging.format_faults import describe_binary_data
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.matching import (
    Matched,
    Span,
    divide,
    lines_lost,
    match,
    spans_as_printed,
    spans_with_whole_stores,
)
from tools.grading.judging.output import ParsedOutput, with_keys
from tools.grading.judging.output_faults import is_valid
from tools.grading.judging.patterns import as_setting, candidate_patterns, resemble_answers
from tools.grading.judging.verdict import check_run, describe_lost_output
from tools.grading.judging.witness import describe_conflict, witness_lines
from tools.grading.running.program import RunResult

NOTHING = "(nothing)"
"""How an answer without lines is shown."""

ALL_CORRECT = "All answers are correct. The test earns no points only because of the following."
"""The first note of a mark with a `sole_fault`."""

MAX_KEPT_ANSWERS = MAX_SHORT_SCRIPT
"""How many answers a mark keeps for the diagram."""

_MAX_KEPT_LENGTH = 2_000
_MAX_ALTERNATIVES = 3
_MAX_SENTENCES = 6
_MAX_UNMATCHED = 5
_MAX_UNMATCHED_BYTES = 500
_MAX_OUTPUT_BYTES = 20_000
_MAX_DIVIDED_SIZE = 20_000_000
"""Lines of the script times lines of the output."""

_Answers = tuple[tuple[int, str], ...]
"""Script lines with their answers."""


class Alignment(IntEnum):
    """What is known about which command printed which lines, in the order of growing doubt."""

    CONFIRMED = -1
    """Reruns have shown that the commands really printed the answers that violate a guarantee."""
    ASSUMED = 0
    """Nothing suggests that a line belongs to another command than it seems to."""
    AMBIGUOUS = 1
    """The output can be divided into answers in several ways, or another run of the program is misaligned."""
    MISALIGNED = 2
    """Answers are missing or extra, or a rerun has shown that a command printed other lines than it seemed to."""


class RerunLimit(Enum):
    """Why a failed test didn't get all of its reruns."""

    SKIPPED = auto()
    """An earlier test has the same kind of failure."""
    OUT_OF_TIME = auto()


class Difference(NamedTuple):
    """A question whose answer is wrong or missing, or is one of several that can't all be right."""

    line: int
    text: str
    expected: tuple[str, ...]
    """Alternative correct answers, of which "" is an empty store. There are none if only the guarantees are checked."""
    got: str
    """Empty if no line answers the question."""
    why: tuple[str, ...] = ()
    """Why this answer is wrong."""
    unmatched: tuple[str, ...] = ()
    """Lines that were printed at this point but match no command."""
    more_expected: int = 0
    """This and the next two fields count the items that the lists above leave out."""
    more_why: int = 0
    more_unmatched: int = 0
    reasons: tuple[str, ...] = ()
    """How a correct run arrives at the expected answer."""
    more_reasons: int = 0

    @property
    def got_text(self) -> str:
        """The answer as shown to students."""
        return self.got or ("(no matching line)" if self.unmatched else NOTHING)

    @property
    def expected_texts(self) -> list[str]:
        """The correct answers as shown to students."""
        return [answer or NOTHING for answer in self.expected]


class Mark(NamedTuple):
    """The result of one run."""

    correct: bool
    """Whether the program printed every answer and nothing else, and did not crash."""
    gained: int
    """The number of correct lines minus the number of extra ones."""
    total: int
    """The number of expected lines. It is 1 if there are none, or if only the guarantees are checked."""
    differences: tuple[Difference, ...] = ()
    notes: tuple[str, ...] = ()
    """Other remarks about the run, as sentences."""
    violations: tuple[RunViolation, ...] = ()
    output: str = ""
    """The start of stdout, if the run failed."""
    suggested_pattern: str = ""
    """A pattern under which the failed run would be correct."""
    sole_fault: str = ""
    """If every answer is correct but the run earns no points: the notes that say why."""
    environment_cause: str = ""
    """The note about a failure that the grading machine may have caused."""
    forked: bool = False
    """Whether the program started another process."""
    starved: bool = False
    """Whether it failed while it was starved of CPU."""
    advice: tuple[str, ...] = ()
    """The notes that are for the teacher, who alone can change the settings or the machine."""
    answers: _Answers = ()
    """If some answers are wrong: the first answers, right or wrong, shortened and with their script lines."""
    excerpt: _Answers = ()
    """If the script is long: its lines that bear on the faults that are shown, each with its shortened answer or ""."""
    has_right_line: bool = False
    """If a failed run was compared with the correct outputs: whether it printed a line of one of them."""
    alignment: Alignment = Alignment.ASSUMED
    rerun_limit: RerunLimit | None = None

    @property
    def is_closest_match(self) -> bool:
        """Whether the quoted answers are those that score best, and need not be what their commands printed."""
        return self.alignment >= Alignment.AMBIGUOUS

    @property
    def leading(self) -> tuple[Difference, ...]:
        """The wrong answers that a report shows before the notes, since those are about later faults or the end."""
        if self.is_closest_match:
            return ()
        return tuple(takewhile(lambda wrong: wrong.got or not wrong.expected, self.differences))

    @property
    def share(self) -> float:
        """The fraction of the points earned."""
        return self.gained / self.total

    def for_student(self) -> Mark:
        """Return the mark without the advice for the teacher."""
        return self._replace(notes=tuple(note for note in self.notes if note not in self.advice), advice=())


def mark(case: Case, run: RunResult, explain: Callable[[Case], Case] | None = None) -> Mark:
    """Mark a run as the case's settings demand, with feedback if it failed.

    *explain* adds the `reasons` to a case. It is called only if they are needed.
    """
    advice = [run.hint] if run.hint else []
    hinted, run = run, run._replace(hint="")
    checks_outputs = case.settings.check == "outputs"
    result = compare_output(case, run, explain) if checks_outputs else check_guarantees(case, run)
    if result.correct:
        return result._replace(forked=run.forked)
    notes = [*result.notes]
    if result.sole_fault:
        notes.insert(0, ALL_CORRECT)
    if pattern := _accepting_pattern(case, run):
        notes.append("Only the output format is wrong.")
        advice.append(f"This setting would accept it: {as_setting(pattern)}")
    return result._replace(
        notes=(*notes, *advice),
        suggested_pattern=pattern,
        environment_cause=environment_cause(hinted),
        forked=run.forked,
        starved=run.starved,
        advice=tuple(advice),
    )


def _accepting_pattern(case: Case, run: RunResult) -> str:
    """Return a pattern under which a failed run would be correct, or ""."""
    for pattern in candidate_patterns([(case, run.stdout)]):
        other = case.with_pattern(pattern)
        if case.settings.check == "outputs":
            is_accepted = compare_output(other, run).correct
        else:  # The first test saves explaining a failure at length.
            is_accepted = (
                is_valid(other, ParsedOutput(other, run.stdout).answers) and check_guarantees(other, run).correct
            )
        if is_accepted:
            return pattern
    return ""


def check_guarantees(case: Case, run: RunResult) -> Mark:
    """Mark a run by the guarantees alone. It passes or fails as a whole."""
    verdict = check_run(case, run)
    violations = verdict.violations
    if not violations:
        return Mark(True, 1, 1, notes=tuple(verdict.notes))
    result = _failed_mark(case, violations, verdict.answers)
    alignment = Alignment.MISALIGNED if verdict.is_misaligned else Alignment.ASSUMED
    result = result._replace(output=_start_of_output(run.stdout), alignment=alignment)
    if not any(violation.kind in (Kind.CRASH, Kind.HANG, Kind.FORMAT) for violation in violations):
        result = result._replace(notes=(*result.notes, *describe_status(run), *notes_of_stderr(run)))
    has_answers = case.questions and run.stdout.strip()
    return result._replace(sole_fault=" ".join(result.notes)) if has_answers and verdict.answers_correct else result


def _failed_mark(case: Case, violations: list[RunViolation], known: Mapping[int, Answer]) -> Mark:
    """Return the mark of a run with these violations. It quotes only the *known* answers."""
    answers = {line: [b":".join(pair) for pair in answer.items()] for line, answer in sorted(known.items())}
    notes = [note for violation in violations for note in (violation.message, violation.hint) if note]
    differences: tuple[Difference, ...] = ()
    witness = violations[0]
    if witness.line and answers.keys() >= {*(lines := witness_lines(case, witness))}:
        why = witness.message, witness.hint
        differences = tuple(
            Difference(line, to_text(case.commands[line].line), (), _format_answer(answers[line]), why)
            for line in witness.lines
        )
        differences = differences[0], *(other._replace(why=(describe_conflict(lines),)) for other in differences[1:])
        notes = [note for note in notes if note not in why]
    kept, excerpt = _first_answers(answers.items() if differences else ()), _excerpt(case, violations, answers)
    return Mark(False, 0, 1, differences, tuple(notes), tuple(violations), answers=kept, excerpt=excerpt)


def summarize(violation: RunViolation, run: RunResult) -> str:
    """Say in one line what failed: the heading, and the error of a crash or else the gist of its message."""
    errors = failure_lines(run.stderr) if violation.kind is Kind.CRASH and run.status > 0 else []
    return f"{violation.headline}: {'; '.join(errors) or violation.gist or violation.message}"


def compare_output(case: Case, run: RunResult, explain: Callable[[Case], Case] | None = None) -> Mark:
    """Mark a run line by line against the nearest correct output."""
    output = ParsedOutput(case, run.stdout)
    finished = not has_crashed(run, answers_missing=False) and (bool(run.stdout.strip()) or not case.awaited)
    divisions = _divisions(case, output, cut_off=False)
    scored = _align(case, output, finished, _natural_ends(divisions))
    ends_early = _ends_early(case, output, scored)
    crashed = has_crashed(run, ends_early)
    if crashed:
        divisions = _divisions(case, output, cut_off=True)
    scored = _prefer_natural_division(case, output, scored, divisions)
    matched, _, gained, total, _ = scored
    interrupted = _interrupted_answer(case, run, matched)
    alignment = _alignment(output, matched, divisions)
    diagnosis = Diagnosis(case)
    differences = tuple(_differences(case, output, scored, diagnosis, interrupted, explain))
    notes = [*describe_ending(run, answers_missing=ends_early), *describe_binary_data(run.stdout)]
    if finished and not (differences or matched.extra or output.noise):
        return Mark(True, gained, total, notes=tuple(notes))
    answers = dict(zip((question.line for question in case.questions), matched.answers, strict=True))
    if differences and (lost := describe_lost_output(run)):
        notes.insert(1, lost)
    noise = ParsedOutput(case, run.stdout, cut_off=True).noise if run.cut_off else output.noise
    notes += describe_extra_lines(case, output, matched, noise)
    notes += [*([] if crashed else describe_status(run)), *notes_of_stderr(run)]
    result = Mark(
        False,
        max(0, gained),
        total,
        differences,
        tuple(notes),
        output=_start_of_output(run.stdout),
        has_right_line=_has_right_line(case, output),
        alignment=alignment,
    )
    # A crash need not be where the output ends, so an answer that it may have cut off gets no excerpt.
    if differences and not (crashed and _may_be_lost(case, differences[0], interrupted)):
        fault = _as_violation(case, scored, differences[0], diagnosis.evidence.get(differences[0].line, ()))
        result = result._replace(excerpt=_excerpt(case, [fault], answers))
    if differences:
        return result._replace(answers=_first_answers(answers.items()))
    if case.questions and case.settings.credit == "script" and not matched.extra:
        return result._replace(sole_fault=" ".join(notes))
    return result


def is_correct(case: Case, output: ParsedOutput) -> bool:
    """Check a complete output as `compare_output` does, but without the slow search for a wrong output's best mark."""
    if output.noise:
        return False
    free, guess = case.settings.order == "free", _natural_ends(_divisions(case, output, cut_off=False))
    matched = match(case.questions, output.answers, case.allowed, free, guess=guess, only_flawless=True)
    scored = _score_all(case, matched, finished=True)
    return scored.gained == scored.total


def _differences(
    case: Case,
    output: ParsedOutput,
    scored: _Scored,
    diagnosis: Diagnosis,
    interrupted: int | None,
    explain: Callable[[Case], Case] | None,
) -> Iterator[Difference]:
    """Describe each wrong answer. *interrupted* is the number of the question at which the program was killed."""
    matched, nearest, free = scored.matched, scored.nearest, case.settings.order == "free"
    rows = enumerate(zip(case.questions, matched.answers, nearest, _unmatched(output, matched), strict=True))
    wrong = [(number, row) for number, row in rows if _score(row[1], row[2], free) < max(1, len(row[2]))]
    if explain and wrong:
        case = explain(case)
    for number, (question, got, correct, (unmatched, more_unmatched)) in wrong:
        alternatives = case.allowed.alternatives(nearest, number)
        expected = tuple(_format_answer([*answer.values()]) for answer in alternatives[:_MAX_ALTERNATIVES])
        why = ["The program was killed, and its output ends here, so this answer may be incomplete."]
        reasons: list[str] = []
        if number != interrupted:
            why, reasons = _why(case, number, got, correct, scored.finished, diagnosis)
        yield Difference(
            question.line,
            to_text(question.text),
            expected,
            _format_answer(got),
            why=tuple(why[:_MAX_SENTENCES]),
            unmatched=unmatched,
            more_expected=len(alternatives) - len(expected),
            more_why=len(why[_MAX_SENTENCES:]),
            more_unmatched=more_unmatched,
            reasons=tuple(reasons[:_MAX_SENTENCES]),
            more_reasons=len(reasons[_MAX_SENTENCES:]),
        )


def _may_be_lost(case: Case, difference: Difference, interrupted: int | None) -> bool:
    """Check whether a crash may be all that is wrong with an answer."""
    is_interrupted = interrupted is not None and case.questions[interrupted].line == difference.line
    return is_interrupted or not difference.got


def _has_right_line(case: Case, output: ParsedOutput) -> bool:
    """Check whether any line of an output would be right somewhere. A value without its key counts."""
    printed = {line for _, line in output.answers}
    has_bare_value = any(not key for key, _ in output.answers)
    right_lines = (lines for answer in case.allowed.lines for lines in answer.values())
    return has_bare_value or any(not printed.isdisjoint(lines) for lines in right_lines)


def _as_violation(case: Case, scored: _Scored, difference: Difference, cited: Iterable[int]) -> RunViolation:
    """Collect the script lines that bear on a wrong answer, with those that its explanation has *cited*."""
    number = [question.line for question in case.questions].index(difference.line)
    got = scored.matched.answers[number] or ()
    keys = [key for key, _ in with_keys({*got} ^ {*scored.nearest[number].values()}, case.keys)[0]]
    violation = about_answer(case, difference.line, keys, got)
    return violation._replace(evidence=tuple(sorted({*violation.evidence, *cited})))


class _Scored(NamedTuple):
    """A division of an output into answers, the nearest correct output, and the counts of a `Mark`."""

    matched: Matched
    nearest: tuple[AnswerLines, ...]
    gained: int
    total: int
    finished: bool


def _align(case: Case, output: ParsedOutput, finished: bool, natural_ends: list[int]) -> _Scored:
    """Divide an output for the best mark. Keep its stores as they were printed if that gives the same mark."""
    free = case.settings.order == "free"
    matched = match(case.questions, output.answers, case.allowed, free, finished, natural_ends)
    best = _score_all(case, matched, finished)
    for adjust in (spans_as_printed, spans_with_whole_stores):
        spans = adjust(case.questions, output.answers, best.matched.spans)
        if spans != best.matched.spans:
            best = _with_same_mark(case, output, best, spans) or best
    return best


def _prefer_natural_division(case: Case, output: ParsedOutput, scored: _Scored, divisions: Divisions | None) -> _Scored:
    """Switch to the division that a person would see, if that earns the same mark."""
    spans = [*pairwise([0, *_natural_ends(divisions)])]
    if len(spans) < len(case.questions) or spans == scored.matched.spans:
        return scored
    return _with_same_mark(case, output, scored, spans) or scored


def _score_all(case: Case, matched: Matched, finished: bool) -> _Scored:
    free = case.settings.order == "free"
    nearest = case.allowed.nearest([_by_key(case, *answer) for answer in enumerate(matched.answers)])
    gained = sum(_score(got, correct, free) for got, correct in zip(matched.answers, nearest, strict=True))
    gained += int(finished and not case.questions) - len(matched.extra)
    return _Scored(matched, nearest, gained, sum(max(1, len(correct)) for correct in nearest) or 1, finished)


def _with_same_mark(case: Case, output: ParsedOutput, scored: _Scored, spans: list[Span]) -> _Scored | None:
    """Score another division, and return it if it earns the same."""
    matched = divide(case.questions, output.answers, case.allowed, spans, scored.finished)
    other = _score_all(case, matched, scored.finished)
    return other if (other.gained, other.total) == (scored.gained, scored.total) else None


def _divisions(case: Case, output: ParsedOutput, cut_off: bool) -> Divisions | None:
    """Return the divisions that the format allows, or None if finding them would take too long."""
    if len(case.script) * len(output.answers) > _MAX_DIVIDED_SIZE:
        return None
    return Divisions(case, output.answers, cut_off)


def _alignment(output: ParsedOutput, matched: Matched, divisions: Divisions | None) -> Alignment:
    """Say whether the format allows no division at all, only the one that was marked, or others."""
    if divisions is not None and not divisions.is_well_formed:
        return Alignment.MISALIGNED
    if divisions is None or matched.extra or output.noise:
        return Alignment.AMBIGUOUS
    is_only_division = [*divisions.ends.values()] == [[end] for _, end in matched.spans]
    return Alignment.ASSUMED if is_only_division else Alignment.AMBIGUOUS


def _natural_ends(divisions: Divisions | None) -> list[int]:
    """Return where a person would see each answer end, as far as the format is correct."""
    if divisions is None:
        return []
    return [end for (end,) in divisions.natural_division().values()]


def _ends_early(case: Case, output: ParsedOutput, scored: _Scored) -> bool:
    """Check whether lines are missing at the end of an output, rather than wrong or in another format."""
    for got, correct in zip(reversed(scored.matched.answers), reversed(scored.nearest), strict=True):
        if got or correct:
            rest = output.raw[output.positions[-1] + 1 :] if output.positions else output.raw
            return len(got or ()) < len(correct) and not resemble_answers(case, rest)
    return False


def _interrupted_answer(case: Case, run: RunResult, matched: Matched) -> int | None:
    """Return the number of the question whose answer a kill may have cut short."""
    last = max((number for number, answer in enumerate(matched.answers) if answer), default=None)
    if last is None or not (run.cut_off or run.status < 0):
        return None
    return last if case.questions[last].key is None or not run.stdout.endswith(b"\n") else None


def _unmatched(output: ParsedOutput, matched: Matched) -> Iterator[tuple[tuple[str, ...], int]]:
    """Yield, for each question, the first unmatched lines between its neighbours' answers, and how many follow."""
    used = [output.positions[index] for start, end in matched.spans for index in range(start, end)]
    unused = sorted(set(range(len(output.raw))).difference(used))
    bounds = [-1, *used, len(output.raw)]
    count = 0  # of lines used by earlier questions
    for start, end in matched.spans:
        first = bisect_left(unused, bounds[count])
        count += end - start
        last = bisect_left(unused, bounds[count + 1])
        lines = tuple(_start_of(output.raw[position]) for position in unused[first : min(last, first + _MAX_UNMATCHED)])
        yield lines, last - first - len(lines)


def _start_of(line: bytes) -> str:
    text = to_text(line[:_MAX_UNMATCHED_BYTES])
    return text if len(line) <= _MAX_UNMATCHED_BYTES else f"{text}… ({len(line):,} bytes)"


def _excerpt(case: Case, faults: list[RunViolation], answers: Mapping[int, Sequence[bytes] | None]) -> _Answers:
    """Pair the lines of a long script that bear on some faults with their answers."""
    lines = sorted({line for fault in faults for line in relevant_lines(case, fault)}) if is_long(case) else []
    return tuple((line, _format_answer(got)[:_MAX_KEPT_LENGTH] if (got := answers.get(line)) else "") for line in lines)


def _start_of_output(stdout: bytes) -> str:
    text = to_text(stdout[:_MAX_OUTPUT_BYTES]).replace("\r\n", "\n")
    return text if len(stdout) <= _MAX_OUTPUT_BYTES else f"{text}\n… ({len(stdout):,} bytes in total)"


def _by_key(case: Case, number: int, got: Sequence[bytes] | None) -> AnswerLines:
    """Index an answer's lines by key. If a key has several lines, prefer one that may be correct."""
    found: AnswerLines = {}
    correct = case.allowed.lines[number]
    for key, line in with_keys(got or (), case.keys)[0]:
        if key not in found or line in correct.get(key, ()):
            found[key] = line
    return found


def _score(got: Sequence[bytes] | None, correct: AnswerLines, free: bool) -> int:
    """Score an answer against the correct one."""
    if not got:
        return int(got is not None and not correct)
    indexes = {line: index for index, line in enumerate(correct.values())}
    found = [indexes[line] for line in dict.fromkeys(got) if line in indexes]
    unsorted = not free and found != sorted(found)
    return max(1, len(correct)) - lines_lost(len(correct), len(got), len(found), unsorted)


def _why(
    case: Case, number: int, got: Sequence[bytes] | None, correct: AnswerLines, finished: bool, diagnosis: Diagnosis
) -> tuple[list[str], list[str]]:
    """Say why an answer is wrong, and how a correct run gets its own. *finished* means that the program exited."""
    if got is None and not correct:
        return ["A correct store is empty here, but no later output shows that the program got this far."], []
    if got and sorted(got) == sorted(correct.values()):
        return ["These lines are correct, but a store must be sorted by key."], []
    if not (got or finished):
        return [], []
    lines = _by_key(case, number, got)
    if invisible := describe_invisible_difference(lines, correct):
        return [invisible], []
    by_key = case.reasons.get(case.questions[number].line, {})
    reasons = [sentence for key in by_key if lines.get(key) != correct.get(key) for sentence in by_key[key]]
    repeated = ["A store must print only one line for each key."] if len(got or ()) > len(lines) else []
    return [*repeated, *diagnosis.explain(number, lines, correct)], reasons


def explain_answer(case: Case, line: int, answer: Answer) -> list[str]:
    """Say why an answer is wrong, given that the output is correct before it and wrong with it."""
    number = [question.line for question in case.questions].index(line)
    lines = {key: key + b":" + value for key, value in answer.items()}
    correct = case.allowed.nearest([lines if other == number else {} for other in range(len(case.questions))])[number]
    got = [*lines.values()]
    if _score(got, correct, case.settings.order == "free") == max(1, len(correct)):
        return ["That answer is possible, but it contradicts an earlier one."]
    why, _ = _why(case, number, got, correct, True, Diagnosis(case))
    return why[:_MAX_SENTENCES]


def _format_answer(answer: Sequence[bytes] | None) -> str:
    return "\n".join(map(to_text, answer or ()))


def _first_answers(answers: Iterable[tuple[int, Sequence[bytes] | None]]) -> _Answers:
    first = islice(answers, MAX_KEPT_ANSWERS)
    return tuple((line, _format_answer(answer)[:_MAX_KEPT_LENGTH]) for line, answer in first if answer is not None)
