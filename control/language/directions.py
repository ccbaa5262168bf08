"""Recognize the comments that direct the page of `daadkvs play`, and are not meant for the reader."""

import re

from base.system.text import stripped, to_text

FORMS = (
    "# Play: show key KEY",
    "# Play: show the version vector of server ID",
    "# Play: show only timestamps",
    "# Play: show clocks",
    "# Play: show the clocks of writes",
    "# Play: let gossip do the work of stabilize",
)

_PATTERN = (
    r"# Play: (?:show key (?P<key>\S+)|show the version vector of server (?P<puller>\d+)"
    r"|show (?P<detail>only timestamps|clocks|the clocks of writes)|let (?P<gossip>gossip) do the work of stabilize)"
)


def parse_direction(line: bytes) -> dict[str, str]:
    """Return the `key`, `puller`, `detail` or `gossip` that a line asks for, or {} if it is not a direction."""
    match = re.fullmatch(_PATTERN, to_text(stripped(line)))
    return {name: value for name, value in match.groupdict().items() if value} if match else {}
