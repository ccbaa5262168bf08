"""Which commands each answer of a lesson was written for.

An answer belongs to the commands that preceded it when it was opened or written: its *basis*. While other commands
precede it, the answer is *outdated*. How they were changed doesn't matter, and nor does what they print, since nothing
can check prose against a run.

An answer is recognised by its words. Rewording it gives it a new basis, but a comment that is added below it doesn't.
Lines are given by their indexes.
"""

from collections.abc import Iterable, Mapping, Sequence
from difflib import SequenceMatcher
from hashlib import sha256
from itertools import accumulate, product, takewhile
from typing import NamedTuple

from tools.play import lessons
from tools.play.lessons import comment_in, has_answer, is_command, text_in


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
        self, lines: Sequence[str] = (), bases: Mapping[int, Basis] | None = None, checksums: Iterable[str] = ()
    ) -> None:
        """An answer belongs to these lines unless it is in *bases*, or a file has given its checksum, in order.

        A script that is not a lesson has no lines here.
        """
        self.lines = [*lines] if lessons.is_lesson(lines) else []
        self.plain = [*map(lessons.plain, self.lines)]
        self.bases: dict[int, Basis] = {}
        self.outdated: dict[int, Basis] = {}
        commands, given = sha256(), iter(checksums)
        for line, plain in enumerate(self.plain):
            if is_command(plain):
                commands.update(f"{plain}\n".encode())
            elif has_answer([plain]):
                checksum, wordings = commands.hexdigest()[:12], self._wordings(line)
                own = Basis(wordings[-1], next(given, checksum), self, line)
                basis = bases.get(line, own) if bases else own
                if basis.checksum == checksum:
                    self.bases[line] = own._replace(checksum=checksum)
                else:
                    words = basis.words if basis.words in wordings else own.words
                    self.bases[line] = self.outdated[line] = basis._replace(words=words)

    def changed_to(self, lines: Sequence[str]) -> LessonVersion:
        """Return the next version, in which each answer that is still there, even in another place, keeps its basis."""
        return LessonVersion(lines, self._bases_in(lines))

    def kept_in(self, new: LessonVersion) -> dict[int, int]:
        """Return the index here of each line of *new* that is unchanged."""
        blocks = self._compare(new).get_matching_blocks()
        return {start + offset: old + offset for old, start, size in blocks for offset in range(size)}

    def commands_before(self, line: int) -> list[str]:
        """Return the commands before a line, in their usual spelling."""
        return [*filter(is_command, self.plain[:line])]

    def can_restore(self, answer: int) -> bool:
        """Return whether other commands are known for an answer. A saved file has only one earlier version."""
        return answer in self.outdated and self.outdated[answer].commands != self.commands_before(answer)

    def restored(self, answer: int | None = None) -> LessonVersion:
        """Return the version in which an answer, by default the first that `can_restore`, has its commands again.

        So do the later answers that were written for those commands. A change of comments alone stays, and so do the
        steps that have been added at the end.
        """
        bases = [basis for line, basis in self.outdated.items() if line >= (answer or 0) and self.can_restore(line)]
        if not bases:
            return self
        first, *later = bases
        old = next((basis.lesson for basis in reversed(later) if basis.lesson._agrees_with(first)), first.lesson)
        answers = {self.plain[line] for line in self.outdated}  # one may have been moved past a command
        lines: list[str] = []
        found: dict[int, Basis] = {}
        for tag, old_start, old_end, start, end in old._compare(self).get_opcodes():
            affected = [*old.plain[old_start:old_end], *self.plain[start:end]]
            has_commands = tag != "equal" and any(is_command(line) or line in answers for line in affected)
            is_reverted = has_commands and old_start <= max(old.bases)
            source, part = (old, range(old_start, old_end)) if is_reverted else (self, range(start, end))
            found |= {at: source.bases[line] for at, line in enumerate(part, len(lines)) if line in source.bases}
            lines += (source.lines[line] for line in part)
        return LessonVersion(lines, found | self._bases_in(lines))

    def _bases_in(self, lines: Sequence[str]) -> dict[int, Basis]:
        """Find the answers among other lines. Of several with the same words, one in its old place comes first."""
        new = LessonVersion(lines)
        wordings = {line: new._wordings(line) for line in new.bases}
        in_place = [(line, old) for line, old in self.kept_in(new).items() if line in new.bases]
        unclaimed, found = {**self.bases}, {}
        for line, old in [*in_place, *product(new.bases, self.bases)]:
            if line not in found and old in unclaimed and unclaimed[old].words in wordings[line]:
                found[line] = unclaimed.pop(old)
        return found

    def _agrees_with(self, basis: Basis) -> bool:
        """Return whether this version has an answer after the commands that it was written for."""
        lines = (line for line, own in self.bases.items() if own.words == basis.words)
        return any(self.commands_before(line) == basis.commands for line in lines)

    def _compare(self, new: LessonVersion) -> SequenceMatcher[str]:
        return SequenceMatcher(None, self.plain, new.plain, autojunk=False)

    def _wordings(self, answer: int) -> list[list[str]]:
        """Return the words of an answer up to each of its lines."""
        rest = takewhile(lambda line: comment_in(line) and not has_answer([line]), self.lines[answer + 1 :])
        return [*accumulate(text_in(line).split() for line in (self.lines[answer], *rest))]
