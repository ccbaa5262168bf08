"""Which commands each answer of a lesson was written for.

An answer belongs to the commands that preceded it when it was opened or written: its *basis*. While other commands
precede it, the answer is *outdated*. How they were changed doesn't matter, and nor does what they print, since nothing
can check prose against a run. An answer is recognised by its words. Rewording it gives it a new basis, but a comment
that is added below it doesn't.

The *ending* is the last answer and all that follows it. It is outdated if its commands have changed and its text has
not. Commands that are appended to it are no change.

A *typed* line comes from the command field or a click, and is not one of the lesson's *own*. A typed command becomes
the lesson's own once there is an answer, other text or a direction that was written for it.

Lines are given by their indexes.
"""

from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from difflib import SequenceMatcher
from hashlib import sha256
from itertools import accumulate, product, takewhile
from typing import NamedTuple

from tools.play import lessons
from tools.play.lessons import comment_in, counts_as_change, has_answer, is_command, text_in


class Basis(NamedTuple):
    """What an answer was written for."""

    words: list[str]
    """The answer itself."""
    checksum: str
    """Identifies the commands, also in a saved file."""
    lesson: LessonVersion
    """The latest version in which the answer was not outdated. Restoring the lesson takes its lines from there."""
    line: int
    """Where the answer starts in that version."""

    @property
    def commands(self) -> list[str]:
        """The commands that restoring the lesson puts before the answer."""
        return self.lesson.commands_before(self.line)


class LessonVersion:
    """The lines of a lesson, and the basis of each answer by its first line. It is immutable."""

    def __init__(
        self,
        lines: Sequence[str] = (),
        typed: Collection[int] = (),
        bases: Mapping[int, Basis] = {},
        ending: Sequence[str] = (),
        checksums: Mapping[int, str] = {},
    ) -> None:
        """An answer belongs to these lines unless it is in *bases*, or a file has given one of its *checksums*.

        *ending* is that of the previous version. A script that is not a lesson has no lines here.
        """
        self.lines = [*lines] if lessons.is_lesson(lines) else []
        self.plain = [*map(lessons.plain, self.lines)]
        self._commands = {line: plain for line, plain in enumerate(self.plain) if counts_as_change(plain)}
        self.bases: dict[int, Basis] = {}
        self.outdated: dict[int, Basis] = {}
        for line, plain in enumerate(self.plain):
            if has_answer([plain]):
                self._add_answer(line, bases.get(line), checksums.get(line))
        self.last_answer = max(self.bases, default=0)
        self.is_ending_outdated = self._has_changed_ending(ending, typed)
        self.typed = {*typed} - self._adopted(typed)
        self.own = [line for line, text in enumerate(self.lines) if line not in self.typed or not is_command(text)]
        """All lines but the typed commands."""
        own_ending = [self.lines[line] for line in self.own if line >= self.last_answer]
        self.ending = [*ending] if self.is_ending_outdated else own_ending
        """The lines of the ending when it was last not outdated."""

    @property
    def has_warning(self) -> bool:
        """Whether any text was written for other commands."""
        return bool(self.outdated) or self.is_ending_outdated

    def commands_before(self, line: int) -> list[str]:
        """Return the commands that count for an answer in a line, in their usual spelling."""
        return [command for index, command in self._commands.items() if index < line]

    def can_restore(self, answer: int) -> bool:
        """Return whether other commands are known for an answer. A saved file has only one earlier version."""
        return answer in self.outdated and self.outdated[answer].commands != self.commands_before(answer)

    def changed_to(self, lines: Sequence[str], typed: Collection[int]) -> LessonVersion:
        """Return the next version, in which each answer that is still there, even in another place, keeps its basis."""
        return LessonVersion(lines, typed, self._bases_in(lines), self.ending)

    def edited_to(self, lines: Sequence[str]) -> LessonVersion:
        """Like `changed_to`, for a text from the editor. The typed lines that it still has remain typed."""
        kept = unchanged_lines(self.plain, [*map(lessons.plain, lines)])
        return self.changed_to(lines, {line for line, old in kept.items() if old in self.typed})

    def restored(self, answer: int = 0) -> LessonVersion:
        """Return the version without typed commands in which the first outdated answer from a line on is right again.

        So are the later answers that were written for the same commands, and the ending.
        """
        lines = self._own_lines()
        old = self._version_to_restore(answer)
        if old is None:
            return self.changed_to(lines, typed=())
        lines = _revert_edits(lines, old._own_lines())
        return LessonVersion(lines, bases=old._bases_in(lines) | self._bases_in(lines))

    def accepted(self) -> LessonVersion:
        """Return the version in which all text belongs to the commands that it has now."""
        return LessonVersion(self.lines, () if self.is_ending_outdated else self.typed)

    def _add_answer(self, line: int, earlier: Basis | None, noted_checksum: str | None) -> None:
        checksum, wordings = checksum_of(self.commands_before(line)), self._wordings(line)
        new = Basis(wordings[-1], checksum, self, line)
        basis = earlier or new._replace(checksum=noted_checksum or checksum)
        if basis.checksum == checksum:
            self.bases[line] = new
        else:
            words = basis.words if basis.words in wordings else new.words
            self.bases[line] = self.outdated[line] = basis._replace(words=words)

    def _has_changed_ending(self, ending: Sequence[str], typed: Container[int]) -> bool:
        """Return whether the lines still have the text of an earlier *ending*, but no longer start like it."""
        old, new = [*map(lessons.plain, ending)], self.plain[self.last_answer :]
        if [*filter(text_in, old)] != [*filter(text_in, new)]:
            return False
        typed_commands = (line for line in self._commands if line > self.last_answer and line in typed)
        before_typed = self.plain[self.last_answer : next(typed_commands, None)]
        expected = _text_and_commands(old)
        return _text_and_commands(before_typed)[: len(expected)] != expected

    def _adopted(self, typed: Collection[int]) -> set[int]:
        """Return the typed commands that an answer or the ending was written for."""
        commands = [line for line in typed if line in self._commands]
        last_current_answer = max(self.bases.keys() - self.outdated.keys(), default=0)
        in_ending = range(0) if self.is_ending_outdated else range(self.last_answer, self._end_of_lesson(typed))
        return {line for line in commands if line < last_current_answer or line in in_ending}

    def _end_of_lesson(self, typed: Container[int]) -> int:
        """Return the index of the last text or own command. A direction after that is for all remaining lines."""
        for line in reversed(range(len(self.plain))):
            if lessons.DIRECTION.match(self.plain[line]):
                return len(self.plain)
            if text_in(self.plain[line]) or (line in self._commands and line not in typed):
                return line
        return 0

    def _own_lines(self) -> list[str]:
        """Return the lines without the typed commands, and with the ending as it was written."""
        return [self.lines[line] for line in self.own if line < self.last_answer] + self.ending

    def _version_to_restore(self, answer: int) -> LessonVersion | None:
        """Return the version that makes the first outdated answer from a line on right, and most of the later ones."""
        bases = [basis for line, basis in self.outdated.items() if line >= answer and self.can_restore(line)]
        if not bases:
            return None
        first, *later = bases
        return next((basis.lesson for basis in reversed(later) if basis.lesson._agrees_with(first)), first.lesson)

    def _agrees_with(self, basis: Basis) -> bool:
        """Return whether this version has an answer after the commands that it was written for."""
        lines = (line for line, own in self.bases.items() if own.words == basis.words)
        return any(self.commands_before(line) == basis.commands for line in lines)

    def _bases_in(self, lines: Sequence[str]) -> dict[int, Basis]:
        """Find the answers among other lines. Of several with the same words, one in its old place comes first."""
        new = LessonVersion(lines)
        wordings = {line: new._wordings(line) for line in new.bases}
        in_place = [(line, old) for line, old in unchanged_lines(self.plain, new.plain).items() if line in new.bases]
        unclaimed, found = {**self.bases}, {}
        for line, old in [*in_place, *product(new.bases, self.bases)]:
            if line not in found and old in unclaimed and unclaimed[old].words in wordings[line]:
                found[line] = unclaimed.pop(old)
        return found

    def _wordings(self, answer: int) -> list[list[str]]:
        """Return the words of an answer up to each of its lines."""
        rest = takewhile(lambda line: comment_in(line) and not has_answer([line]), self.lines[answer + 1 :])
        return [*accumulate(text_in(line).split() for line in (self.lines[answer], *rest))]


def checksum_of(commands: Iterable[str]) -> str:
    """Return the checksum of commands in their usual spelling. Saved files have it, so it must never change."""
    return sha256("".join(f"{command}\n" for command in commands).encode()).hexdigest()[:12]


def unchanged_lines(old: Sequence[str], new: Sequence[str]) -> dict[int, int]:
    """Return the index in *old* of each line of *new* that is unchanged."""
    blocks = SequenceMatcher(None, old, new, autojunk=False).get_matching_blocks()
    return {start + offset: old_start + offset for old_start, start, size in blocks for offset in range(size)}


def _text_and_commands(lines: Iterable[str]) -> list[str]:
    return [line for line in lines if text_in(line) or counts_as_change(line)]


def _revert_edits(lines: Sequence[str], old: Sequence[str]) -> list[str]:
    """Undo each edit of *old* that changed a command or moved an answer, up to the last answer of *old*.

    An edit of comments alone stays, and so does a step that was added at the end.
    """
    old_plain, plain = [*map(lessons.plain, old)], [*map(lessons.plain, lines)]
    answers = [index for index, line in enumerate(old_plain) if has_answer([line])]
    kept_answers = {old_plain[index] for index in answers}.intersection(plain)
    result: list[str] = []
    for tag, old_start, old_end, start, end in SequenceMatcher(None, old_plain, plain, autojunk=False).get_opcodes():
        edited = [] if tag == "equal" else old_plain[old_start:old_end] + plain[start:end]
        affects_answers = any(counts_as_change(line) or line in kept_answers for line in edited)
        result += old[old_start:old_end] if affects_answers and old_start <= answers[-1] else lines[start:end]
    return result
