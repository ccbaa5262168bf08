"""Decides whose work each submission is, without guessing.

Each submission is looked up in the class list, and the first rule that finds any rows decides:

| class list | submission | rules |
|---|---|---|
| plain | any | the column submission: exactly, and then without letter case and archive suffix |
| Canvas | from a Canvas download | the user id |
| Moodle | from a Moodle download | the group's name as Moodle writes it; the participant number with the name |
| Canvas | named like an upload, without an account | the id with the name |
| Canvas, Moodle | from elsewhere | the group's name, a login, an email address or a name |
| Canvas, Moodle | a folder into which an upload was unpacked | loosely: the id with the name |
| Canvas, Moodle | any | loosely: the letters and digits of a group's name |
| Canvas, Moodle | from elsewhere | loosely: those of a student's name, or the user id or participant number |

A match is certain only if it is one-to-one: the rows that a submission finds are one student or one team, and they are
found by no other submission. A loose rule never competes with a submission that an earlier rule found.
"""

import re
import unicodedata
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from base.system.display import listed
from tools.grading.intake.archives import SUFFIXES, stem
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.platforms import (
    Account,
    Platform,
    canvas_name,
    composed,
    moodle_name,
    moodle_team_names,
    readings,
)
from tools.grading.intake.roster import Roster, RosterKind, Student, normalise
from tools.grading.intake.submissions import Submission

NO_SUBMISSION = "No submission"
"""Moodle's status for a student who has handed in nothing."""

_SUFFIXES = (*SUFFIXES, ".py", ".sh")
"""Suffixes that a cell may add to a submission's name. Others may be part of a login, as in `ann.lee`."""


class Match(NamedTuple):
    """The result of matching one student. All fields are empty if no submission may be the student's."""

    submission: int | None = None
    """The index of the submission that is certainly the student's."""
    doubt: str = ""
    """Why no submission is certain, although some may be the student's."""
    candidates: tuple[int, ...] = ()
    """The indexes of those submissions."""
    has_several: bool = False
    """Whether the only doubt is which of the student's own submissions counts."""


class _Claim(NamedTuple):
    """A reason to think that a submission is a student's."""

    student: Student
    owner: str | int
    """The team through which the student claims it, or else the student's row."""
    doubt: str = ""
    is_loose: bool = False


def match_students(roster: Roster, submissions: Sequence[Submission]) -> dict[Student, Match]:
    """Match every student of a class list, in its order."""
    students = [*roster.students()]
    if roster.kind is RosterKind.PLAIN:
        claims = _claims_by_cell(students, submissions)
    else:
        claims = [*map(_Directory(roster.kind, students).claims, submissions)]
    candidates: dict[Student, dict[int, str]] = {student: {} for student in students}
    found_exactly = {claim.student for rivals in claims for claim in rivals if not claim.is_loose}
    for index, rivals in enumerate(claims):
        is_disputed = len({claim.owner for claim in rivals}) > 1
        dispute = f"the submission {submissions[index].name} matches several rows of the class list"
        for claim in rivals:
            if not (claim.is_loose and claim.student in found_exactly):
                candidates[claim.student][index] = dispute if is_disputed else claim.doubt
    return {student: _decide(doubts, submissions) for student, doubts in candidates.items()}


def exported_accounts(roster: Roster | None) -> set[Account]:
    """Return each student of a Canvas export, as a download would name them."""
    students = roster.students() if roster and roster.kind is RosterKind.CANVAS else ()
    return {Account(canvas_name(student.name), student.id, Platform.CANVAS) for student in students}


def _decide(doubts: dict[int, str], submissions: Sequence[Submission]) -> Match:
    """Match one student. *doubts* has an entry, which may be empty, for each submission that the student claims."""
    if not doubts:
        return Match()
    if len(doubts) > 1:
        names = listed(submissions[index].name for index in doubts)
        return Match(None, f"several submissions match this student: {names}", tuple(doubts), not any(doubts.values()))
    ((index, doubt),) = doubts.items()
    return Match(None, doubt, (index,)) if doubt else Match(index)


def _claims_by_cell(students: Sequence[Student], submissions: Sequence[Submission]) -> list[list[_Claim]]:
    """List the claims of a plain class list for each submission. All students who name it are one team."""
    indexes = range(len(submissions))
    by_name = _index(indexes, lambda index: [submissions[index].name])
    by_alias = _index(indexes, lambda index: submissions[index].aliases)
    loosely = _index(indexes, lambda index: map(normalise, (submissions[index].name, *submissions[index].aliases)))
    claims: list[list[_Claim]] = [[] for _ in submissions]
    for student in students:
        cell, key = student.submission, normalise(student.submission).rstrip("/")
        bare = stem(key) if key.endswith(_SUFFIXES) else key
        for index in by_name[cell] or by_alias[cell] or loosely[key] or loosely[bare]:
            claims[index].append(_Claim(student, submissions[index].name))
    return [*map(_doubt_several_parts, claims, submissions)]


def _doubt_several_parts(claims: list[_Claim], submission: Submission) -> list[_Claim]:
    """Doubt the claims to a submission if they name different entries of it, which may be different students' work."""
    cells = {normalise(Path(claim.student.submission).name) for claim in claims}
    named = [part for part in submission.parts if not cells.isdisjoint(map(normalise, (part, stem(part))))]
    if len(named) <= 1:
        return claims
    cause = f"{abbreviate(named)} were graded as one submission, but the class list has them in different rows"
    remedy = "put each student's or team's files into a folder of their own, and give those folders"
    return [claim._replace(doubt=f"{cause}; {remedy}") for claim in claims]


class _Directory:
    """The students of a Canvas or Moodle export, indexed by everything that a submission may be named after."""

    def __init__(self, kind: RosterKind, students: Sequence[Student]) -> None:
        self._kind = kind
        self._by_id = _index(students, lambda student: [student.id])
        self._by_key = _index(students, _keys)
        self._by_team = _index(students, lambda student: [normalise(student.team)])
        self._by_folder = _index(students, lambda student: map(_composed, moodle_team_names(student.team)))
        self._by_canvas_name = _index(students, lambda student: [canvas_name(student.name)])
        self._by_bare_team = _index(students, lambda student: [_bare(student.team)])
        self._by_bare_key = _index(students, lambda student: [student.id, _bare(student.name)])
        self._by_team_number = _index(students, lambda student: re.findall(r"[1-9]\d*", student.team))

    def claims(self, submission: Submission) -> list[_Claim]:
        """List the students whose work a submission may be."""
        return self._exactly(submission) or [claim._replace(is_loose=True) for claim in self._loosely(submission)]

    def _exactly(self, submission: Submission) -> list[_Claim]:
        if submission.account:
            return self._on_platform(submission.account, submission.parts)
        return self._confirmed(submission.parts) or self._named(normalise(submission.name))

    def _confirmed(self, names: Sequence[str]) -> list[_Claim]:
        """List the students whose id and name are in these file names, which no run has taken for an account's."""
        accounts = {upload.account for name in names for upload in readings(name)}
        return [
            claim
            for account in accounts
            for claim in self._on_platform(account, ())
            if account.platform is Platform.MOODLE or claim.student in self._by_canvas_name[account.name]
        ]

    def _on_platform(self, account: Account, parts: Sequence[str]) -> list[_Claim]:
        """List the students whose account this may be, if the class list comes from its platform."""
        if (self._kind, account.platform) == (RosterKind.CANVAS, Platform.CANVAS):
            return self._on_canvas(account, parts)
        if (self._kind, account.platform) == (RosterKind.MOODLE, Platform.MOODLE):
            return self._on_moodle(account)
        return []

    def _loosely(self, submission: Submission) -> list[_Claim]:
        if not submission.account and (owners := self._confirmed([submission.name])):  # an unpacked upload
            return owners
        name = submission.account.name if submission.account else submission.name
        members = self._by_bare_team[_bare(name)]
        others = [] if submission.account else self._by_bare_key[normalise(name)]
        claims = [_Claim(one, one.team, _doubt_about_team(name, one, submission.account)) for one in members]
        doubt = ""
        if self._by_team_number[name]:
            doubt = f"the submission {name} has this student's number, but may be a group's"
        return claims + [_Claim(one, one.row, doubt) for one in others if one not in members]

    def _named(self, name: str) -> list[_Claim]:
        members, others = self._by_team[name], self._by_key[name]
        if members or others:  # A student number could also be another student's id.
            others = others + self._by_id[name]
        claims = [_Claim(student, student.team) for student in members]
        return claims + [_Claim(student, student.row) for student in others if student not in members]

    def _on_canvas(self, account: Account, parts: Sequence[str]) -> list[_Claim]:
        """Match by id. The name may be a group's, so it can only confirm or contradict the id."""
        students, named = self._by_id[account.id], self._by_canvas_name[_composed(account.name)]
        # Without the export, an earlier run may have read `team_101_102_9004_master.py` as the file of user 101.
        last_readings = {upload.account for part in parts for upload in readings(part)[-1:]}
        is_misread = account not in last_readings and any(self._by_id[other.id] for other in last_readings)
        id_suffices = not named and not is_misread
        if id_suffices or any(student in named for student in students):
            return [_Claim(student, student.row) for student in students]
        doubt = f"the upload {account.name}_{account.id} has this student's id, but another name"
        return [_Claim(student, student.row, doubt) for student in students]

    def _on_moodle(self, account: Account) -> list[_Claim]:
        if members := self._by_folder[_composed(account.name)]:
            return [_Claim(one, one.team, _doubt_about_status(one, account)) for one in members]
        return [_Claim(one, one.row) for one in self._by_id[account.id] if _is_participant(one, account.name)]


def _doubt_about_status(member: Student, account: Account | None) -> str:
    if account and account.platform is Platform.MOODLE and NO_SUBMISSION in member.status:
        return f"the download has a folder for the group {account.name}, but the worksheet says {NO_SUBMISSION!r}"
    return ""


def _doubt_about_team(name: str, member: Student, account: Account | None) -> str:
    """Say why a name with the letters and digits of a student's group may be another group's, or return ""."""
    ours, theirs = _punctuation(member.team), _punctuation(name)
    if ours - theirs and theirs - ours:  # as in C# and C++, or 1-11 and 11-1
        return f"the submission {name} may be another group's than {member.team}"
    return _doubt_about_status(member, account)


def _bare(name: str) -> str:
    """Reduce a name to its letters and digits."""
    return "".join(filter(str.isalnum, normalise(name)))


def _punctuation(name: str) -> set[tuple[int, str]]:
    """Return what `_bare` drops and may have a meaning, with its position: symbols, and gaps between digits."""
    name = normalise(name)
    marks = re.finditer(r"[^\w .-]|(?<=\d)(?=[\W_]+\d)", name)
    return {(len(_bare(name[: mark.start()])), mark[0]) for mark in marks}


def _is_participant(student: Student, folder: str) -> bool:
    """Check that a Moodle folder with a student's number is the student's, not a group's with the same number."""
    if not student.team and student.name == f"Participant {student.id}":  # The worksheet has no names, nor groups.
        return True
    names = [student.name, "Participant"]  # The second is for anonymous submissions.
    names += [f"{student.team}-{name}" for name in names if student.team]  # Older releases give each member a copy.
    return _words(folder) in (_words(moodle_name(name)) for name in names)


def _words(name: str) -> list[str]:
    """Reduce a name to what doesn't depend on a site's name format or on the program that unpacked it."""
    letters = (c for c in unicodedata.normalize("NFKD", name.casefold()) if not unicodedata.combining(c))
    return sorted(re.sub("[,*?_]", " ", "".join(letters)).split())


def _keys(student: Student) -> Iterable[str]:
    """Return the names that a submission from outside a download may have."""
    users = (login.partition("@")[0] for login in student.logins)
    return map(normalise, (*student.logins, *users, student.name, canvas_name(student.name)))


def _composed(name: str) -> str:
    """Also undo what saving a CSV file may have done to a name."""
    return composed(name).strip()


def _index[T](items: Iterable[T], keys: Callable[[T], Iterable[str]]) -> defaultdict[str, list[T]]:
    index = defaultdict(list)
    for item in items:
        for key in {*keys(item)} - {""}:
            index[key].append(item)
    return index
