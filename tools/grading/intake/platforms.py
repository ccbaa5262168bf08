"""How Canvas and Moodle name the entries of a bulk download.

| platform | entry | defined in |
|---|---|---|
| Canvas | `NAME_[LATE_]USERID_FILEID_FILE` | canvas-lms, lib/content_zipper.rb |
| Canvas, anonymous grading | `[LATE_]anon_ID_FILEID_FILE` | the same |
| Canvas, text or URL | `NAME_[LATE_]USERID_text.html`, `…_link.html` | the same |
| Moodle | `NAME_ID_assignsubmission_PLUGIN/`, or `…_PLUGIN_FILE` | moodle, mod/assign/classes/downloader.php |

Only the entry that ends in a slash is a folder, and Canvas's NAME has no capitals. People choose such names too, as in
`hw_1_20260011_ann.zip`, so a name only suggests an account. `Evidence` says what else speaks for it.

In a group assignment, NAME is the group's. Canvas then gives the user id of one member. Moodle gives the group's id,
which its grading worksheet doesn't show, and which is unrelated to the participant numbers there.
"""

import re
import unicodedata
from collections import Counter
from collections.abc import Collection
from enum import Enum, IntEnum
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


class Evidence(IntEnum):
    """Why an account is believed to be a platform's, and not just the start of a name, from weakest to strongest."""

    NAME = 0
    """Nothing but the names of its entries."""
    NEIGHBOURS = 1
    """Its entries were given one by one beside those of other accounts, or an earlier run had such evidence.

    A class whose students begin their names in different ways, such as `hw_1_…` and `cs_451_…`, looks the same.
    """
    DOWNLOAD = 2
    """It lies beside other accounts in a folder or archive that was given whole, or the platform's export lists it."""


class Account(NamedTuple):
    """A student or a team, as named in a bulk download."""

    name: str
    id: str
    platform: Platform
    id_is_certain: bool = True
    """False if the id may be the end of a group's name instead, as in `team_1_104_9004_master.py`."""
    evidence: Evidence = Evidence.NAME

    @property
    def key(self) -> Account:
        """The account as its entries name it, whatever else is known."""
        return Account(self.name, self.id, self.platform)


class Upload(NamedTuple):
    """What the name of an entry in a bulk download says."""

    account: Account
    file: str | None
    """The file's own name, "" for a folder of files, or None for online text."""
    file_id: int = 0
    """Canvas only. Later uploads have larger ids."""
    late: bool = False

    @property
    def unnumbered(self) -> str:
        """The file's own name without the number that Canvas may have added, as in `master-1.py`."""
        return _UPLOAD_NUMBER.sub("", self.file or "") if self.file_id else self.file or ""

    @property
    def has_second_reading(self) -> bool:
        """Whether the file id could be the user id, because another number follows it."""
        return bool(self.file_id and re.fullmatch(_CANVAS_FILE, self.file or ""))


def parse_upload(name: str, is_folder: bool = False) -> Upload | None:
    """Parse the name of a file or folder, or return None if neither platform would give it that name."""
    if match := _MOODLE.fullmatch(name):
        if is_folder and match["file"]:
            return None
        file = (match["file"] or "") if match["plugin"] == "file" else None
        return Upload(Account(match["name"], match["id"] or "", Platform.MOODLE), file)
    for pattern, platform in ((_ANONYMOUS, Platform.ANONYMOUS_CANVAS), (_CANVAS, Platform.CANVAS)):
        if (match := pattern.fullmatch(name)) and not is_folder and match["name"] == match["name"].lower():
            account = Account(match["name"], match["id"], platform)
            return Upload(account, match["file"], int(match["file_id"] or 0), bool(match["late"]))
    return None


def contradicted(uploads: Collection[Upload]) -> set[Account]:
    """Return the accounts that one download can't have, because it gives each user id and file id only one name."""
    names = Counter((account.platform, account.id) for account in {upload.account for upload in uploads})
    files = Counter(file_id for file_id, _ in {(upload.file_id, upload.file) for upload in uploads} if file_id)
    return {
        upload.account
        for upload in uploads
        if names[upload.account.platform, upload.account.id] > 1 or files[upload.file_id] > 1
    }


def accounts_of_a_class(uploads: Collection[Upload]) -> set[Account]:
    """Return the accounts that could share a download, provided that they are those of several students.

    On Canvas their names must differ too, since `group_1_…` and `group_2_…` are hardly namesakes. An account with
    nothing but documents shows no second student, because it may be the name of the first one's report.
    """
    accounts = {upload.account for upload in uploads} - contradicted(uploads)
    authors = accounts & {upload.account for upload in uploads if not (upload.file or "").lower().endswith(_DOCUMENTS)}
    students = {account.name if account.platform is Platform.CANVAS else account for account in authors}
    return accounts if len(students) > 1 else set()


def canvas_name(name: str) -> str:
    """Return a student's name as it appears in a Canvas download: `Lee, Ann` becomes `leeann`."""
    return "".join(c for c in name.lower() if c.isalnum() or c == "_" or unicodedata.category(c).startswith("M"))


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
