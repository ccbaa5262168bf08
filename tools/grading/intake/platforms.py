"""How Canvas and Moodle name the entries of a bulk download.

| platform | entry | defined in |
|---|---|---|
| Canvas | `NAME_[LATE_]USERID_FILEID_FILE` | canvas-lms, lib/content_zipper.rb |
| Canvas, anonymous grading | `[LATE_]anon_ID_FILEID_FILE` | the same |
| Canvas, text or URL | `NAME_[LATE_]USERID_text.html`, `…_link.html` | the same |
| Moodle | `NAME_ID_assignsubmission_PLUGIN/`, or `…_PLUGIN_FILE` | moodle, mod/assign/classes/downloader.php |

Only the entry that ends in a slash is a folder, and Canvas's NAME has no capitals. People choose names like Canvas's
too, as in `hw_1_20260011_ann.zip`; accounts.py decides which of them count.

In a group assignment, NAME is the group's. Canvas then gives the user id of one member, and may choose another for the
next download (`representatives` in app/models/abstract_assignment.rb). If the members are graded individually, each has
a copy under their own name, with the same file ids. Moodle gives the group's id, which its grading worksheet doesn't
show, and which is unrelated to the participant numbers there.

Canvas's file ids grow with each upload. Nothing in a Moodle download says which version is newer.
"""

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable
from enum import Enum
from pathlib import Path
from typing import NamedTuple

_CANVAS_FILE = r"((?P<file_id>\d{3,})_(?P<file>.+)|(text|link)\.html)"
_CANVAS_NAME = r"[\w\x80-\U0010ffff]*?"  # \w alone would miss combining marks.
_CANVAS = re.compile(rf"(?P<name>{_CANVAS_NAME})_(?P<late>(LATE|late)_)?(?P<id>\d+)_{_CANVAS_FILE}")
_ANONYMOUS = re.compile(rf"(?P<late>LATE_)?(?P<name>anon)_(?P<id>[A-Za-z0-9]{{5}})_{_CANVAS_FILE}")
_MOODLE = re.compile(r"(?P<name>.*?)(_(?P<id>\d+))?_assignsubmission_(?P<plugin>[a-z]+)(_(?P<file>.*))?")
_UPLOAD_NUMBER = re.compile(r"(?<=.)-(\d{1,2}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})(?=(\.[A-Za-z]\w*)*$)")
_DOCUMENTS = (".pdf", ".doc", ".docx", ".odt", ".pptx", ".md", ".txt", ".log", ".csv", ".png", ".jpg")

_BARE_AMPERSAND = re.compile(r"&(?![A-Za-z0-9#]{1,8};)")
_HTML_TAG = re.compile(r"<(?!\s)[^>]*>?")
_NOT_IN_MOODLE_FILES = frozenset("&<>\"'`|:/\\")


class Platform(Enum):
    """The source of a download or a class list. An id means something only on its own platform."""

    CANVAS = "Canvas"
    ANONYMOUS_CANVAS = "Canvas with anonymous grading"
    MOODLE = "Moodle"


class Account(NamedTuple):
    """A student or a team, as named in a bulk download."""

    name: str
    id: str
    platform: Platform


class Upload(NamedTuple):
    """What the name of an entry in a bulk download says."""

    account: Account
    file: str | None
    """The file's own name, "" for a folder of files, or None for online text."""
    file_id: int = 0
    """Canvas only."""
    late: bool = False

    @property
    def unnumbered(self) -> str:
        """The file's own name without the number that Canvas may have added, as in `master-1.py`."""
        return _UPLOAD_NUMBER.sub("", self.file or "") if self.file_id else self.file or ""

    @property
    def is_document(self) -> bool:
        """Whether it is a report or the like, and can't be a student's program."""
        return (self.file or "").lower().endswith(_DOCUMENTS)


def readings(name: str, is_folder: bool = False) -> list[Upload]:
    """Parse the name of a file or folder. The result is empty if neither platform would give it that name.

    A Canvas name may have a second reading: `team_1_104_9004_master.py` is from `team` or from `team_1`.
    """
    if match := _MOODLE.fullmatch(name):
        file = (match["file"] or "") if match["plugin"] == "file" else None
        account = Account(composed(match["name"]), match["id"] or "", Platform.MOODLE)
        return [] if is_folder and match["file"] else [Upload(account, file)]
    for pattern, platform in ((_ANONYMOUS, Platform.ANONYMOUS_CANVAS), (_CANVAS, Platform.CANVAS)):
        if (match := pattern.fullmatch(name)) and not is_folder and match["name"] == match["name"].lower():
            account = Account(composed(match["name"]), match["id"], platform)
            first = Upload(account, match["file"], int(match["file_id"] or 0), bool(match["late"]))
            rest = re.fullmatch(_CANVAS_FILE, first.file or "")
            if not rest or first.late or platform is not Platform.CANVAS:
                return [first]
            team = Account(f"{account.name}_{account.id}", match["file_id"], platform)
            return [first, Upload(team, rest["file"], int(rest["file_id"] or 0))]
    return []


class NameReader(NamedTuple):
    """Parses names, and chooses between two readings with the help of the export and the record."""

    known: Collection[Account] = ()
    exported_ids: Collection[str] = ()

    def read(self, paths: Iterable[Path], is_folder: Callable[[Path], bool]) -> dict[Path, Upload]:
        """Return the uploads among the entries of one folder."""
        parsed = {path: found for path in paths if (found := readings(path.name, is_folder(path)))}
        clear = {found[0].account for found in parsed.values() if len(found) == 1}
        ids_by_name = defaultdict(set)
        for first, *_ in parsed.values():
            ids_by_name[first.account.name].add(first.account.id)

        def choose(first: Upload, second: Upload) -> Upload:
            for accounts in (clear, self.known):
                if (first.account in accounts) != (second.account in accounts):
                    return first if first.account in accounts else second
            for upload in (second, first):
                if upload.account.id in self.exported_ids:
                    return upload
            is_team_number = len(first.account.id) <= 2 or len(ids_by_name[first.account.name]) > 1
            return second if is_team_number else first

        return {path: choose(*found) if len(found) > 1 else found[0] for path, found in parsed.items()}


def reused_file_ids(uploads: Iterable[Upload]) -> set[tuple[Account, int]]:
    """Find the numbers that can't be Canvas's file ids, like the year in `hw_1_2025_ann` and `hw_1_2025_bob`."""
    files = {(upload.account, upload.file_id, upload.file) for upload in uploads if upload.file_id}
    uses = Counter((account, file_id) for account, file_id, _ in files)
    return {key for key, count in uses.items() if count > 1}


def possible_accounts(uploads: Collection[Upload]) -> set[Account]:
    """Return the accounts that one download could have. It gives no user id and no file id two names."""
    accounts = {upload.account for upload in uploads} - {account for account, _ in reused_file_ids(uploads)}
    names = Counter((account.platform, account.id) for account in accounts)
    return {account for account in accounts if names[account.platform, account.id] == 1}


def authors(uploads: Collection[Upload]) -> set[Account]:
    """Return the possible accounts that have more than documents. The name of a report shows no further student."""
    return possible_accounts(uploads) & {upload.account for upload in uploads if not upload.is_document}


def composed(name: str) -> str:
    """Undo what unpacking on macOS may have done to the accents in a name."""
    return unicodedata.normalize("NFC", name)


def canvas_name(name: str) -> str:
    """Return a name as it appears in a Canvas download: `Lee, Ann` becomes `leeann`, and `a_1_b` becomes `a1b`."""
    name = re.sub(r"_([0-9]+)_", r"\1", name).lower()
    return composed("".join(c for c in name if c.isalnum() or c == "_" or unicodedata.category(c).startswith("M")))


def moodle_name(name: str) -> str:
    """Return a student's name as it appears in a Moodle download: `Zoë O'Neil` becomes `Zoë ONeil`."""
    kept = (c for c in name if c not in _NOT_IN_MOODLE_FILES and unicodedata.category(c) != "Cc")
    return "".join(kept).replace("_", " ")


def moodle_team_names(team: str) -> tuple[str, str]:
    """Return how a group's name may appear in a Moodle download.

    It is converted to HTML first, so `&` is `amp;`. Moodle's zip writer then turns `*` and `?` into `_`.
    """
    text = _HTML_TAG.sub("", _BARE_AMPERSAND.sub("&amp;", team))
    name = moodle_name(text.replace("<", "&lt;").replace(">", "&gt;"))
    return name, re.sub("[*?]", "_", name)
