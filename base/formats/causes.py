"""Why a command failed, as data.

Histories and traces store a `Cause` beside each error message, so messages can be reworded freely. Releases up to 0.3.0
stored only the message. `read_cause` handles both forms, and is the only code that interprets an error's wording.
"""

import re
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple, get_args

CauseKind = Literal[
    "not_running",  # the server or client is not running
    "already_running",  # the server is running
    "is_client",  # the id belongs to a client
    "is_server",  # the id belongs to a server
    "unknown_id",  # the id belongs to neither
    "no_usable_server",  # the client has no connection to a running server
    "died",  # the server or client was found dead or unresponsive
    "other",  # anything else, such as a syntax error or a full disk
]

CAUSE_KINDS: tuple[CauseKind, ...] = get_args(CauseKind)

EventName = Literal["died", "warning", "malformed"]
"""What a history records besides commands."""


class Cause(NamedTuple):
    """The kind of an error, and the id of the server or client that it concerns (None for "other")."""

    kind: CauseKind
    node: int | None = None

    def to_fields(self) -> dict[str, Any]:
        """Return the fields that a history or trace stores."""
        return {"cause": self.kind} if self.node is None else {"cause": self.kind, "node": self.node}


OTHER = Cause("other")

_OLD_MESSAGES: dict[str, CauseKind] = {
    r"(?:server|client) (\d{1,18}) is not running": "not_running",
    r"server (\d{1,18}) (?:runs already|is already running|is running already)": "already_running",
    r"id (\d{1,18}) is (?:taken by a client|a client's, not a server's)": "is_client",
    r"id (\d{1,18}) is (?:taken by a server|a server's, not a client's)": "is_server",
    r"id (\d{1,18}) is unknown.*": "unknown_id",
    r"client (\d{1,18}) has no connection": "no_usable_server",
    r"client (\d{1,18}) has only server \d+, which is not running": "no_usable_server",
    r"none of the servers of client (\d{1,18}) is running.*": "no_usable_server",
    r"(?:server|client) (\d{1,18}) (?:died|made no progress|failed, and was killed).*": "died",
}
"""The wording of releases up to 0.3.0. It describes stored files, so it does not change when a message does."""


def read_cause(fields: Mapping[str, Any], message: str) -> Cause:
    """Return the cause in a record's *fields* or, if it has none, the one that its *message* states.

    Raises ValueError if the fields are malformed.
    """
    if "cause" not in fields:
        for pattern, old_kind in _OLD_MESSAGES.items():
            if found := re.fullmatch(pattern, message):
                return Cause(old_kind, int(found[1]))
        return OTHER
    kind, node = fields["cause"], fields.get("node")
    if kind not in CAUSE_KINDS or (node is not None if kind == "other" else type(node) is not int):
        raise ValueError("invalid cause or node")
    return Cause(kind, node)
