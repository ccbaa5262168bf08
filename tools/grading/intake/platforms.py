"""How Canvas and Moodle name the entries of a bulk download.

| platform | entry | defined in |
|---|---|---|
| Canvas | `NAME_[LATE_]USERID_FILEID_FILE` | canvas-lms, lib/content_zipper.rb |
| Canvas, anonymous grading | `[LATE_]anon_ID_FILEID_FILE` | the same |
| Canvas, text or URL | `NAME_[LATE_]USERID_text.html`, `…_link.html` | the same |
| Moodle | `NAME_ID_assignsubmission_PLUGIN/`, or `…_PLUGIN_FILE` | moodle, mod/assign/classes/downloader.php |

In a group assignment, NAME is the group's. Canvas then gives the user id of one member. Moodle gives the group's id,
which its grading worksheet doesn't show, and which is unrelated to the participant numbers there.
"""

import re
import unicodedata
from enum import Enum
from typing import NamedTuple

_CANVAS_FILE = r"((?P<file_id>\d{3,})_(?P<file>.+)|(text|link)\.html)"
_CANVAS_NAME = r"[\w\x80-\U0010ffff]*?"  # \w alone would miss combining marks.
_CANVAS = re.compile(rf"(?P<name>{_CANVAS_NAME})_(?P<late>(LATE|late)_)?(?P<id>\d+)_{_CANVAS_FILE}")
_ANONYMOUS = re.compile(rf"(?P<late>LATE_)?(?P<name>anon)_(?P<id>[A-Za-z0-9]{{5}})_{_CANVAS_FILE}")
_MOODLE = re.compile(r"(?P<name>.*?)(_(?P<id>\d+))?_assignsubmission_(?P<plugin>[a-z]+)(_(?P<file>.*))?")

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
    id_is_certain: bool = True
    """False if the id may be the end of a group's name instead, as in `team_1_104_9004_master.py`."""


class Upload(NamedTuple):
    """What the name of an entry in a bulk download says."""

    account: Account
    file: str | None
    """The file's own name, "" for a folder of files, or None for online text."""
    file_id: int = 0
    """Canvas only. Later uploads have larger ids."""
    late: bool = False

    @property
    def has_second_reading(self) -> bool:
        """Whether the file id could be the user id, because another number follows it."""
        return bool(self.file_id and re.fullmatch(_CANVAS_FILE, self.file or ""))


def parse_upload(name: str) -> Upload | None:
    """Parse the name of a file or folder, or return None if neither platform would give it that name."""
    if match := _MOODLE.fullmatch(name):
        file = (match["file"] or "") if match["plugin"] == "file" else None
        return Upload(Account(match["name"], match["id"] or "", Platform.MOODLE), file)
    for pattern, platform in ((_ANONYMOUS, Platform.ANONYMOUS_CANVAS), (_CANVAS, Platform.CANVAS)):
        if match := pattern.fullmatch(name):
            account = Account(match["name"], match["id"], platform)
            return Upload(account, match["file"], int(match["file_id"] or 0), bool(match["late"]))
    return None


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
