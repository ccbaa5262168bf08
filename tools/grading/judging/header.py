"""Reading a script's header: the `#:` lines above its first command, which hold settings in TOML."""

from collections.abc import Sequence
from typing import Any

from base.system.display import printable
from base.system.text import is_blank_or_comment, stripped
from tools.grading.judging.settings import SettingError, parse_toml


def read_header(lines: Sequence[bytes]) -> dict[str, Any]:
    """Parse the header of a script. Raises SettingError, also for a `#:` line below it, which may hide the test."""
    header: list[str] = []
    is_past_command = False
    for number, line in enumerate(map(stripped, lines), 1):
        is_past_command |= not is_blank_or_comment(line)
        if not line.startswith(b"#:"):
            continue
        if is_past_command:
            raise SettingError(f"line {number} ({printable(line)}) belongs above the first command")
        header += [""] * (number - 1 - len(header))  # so that an error has the script's line number
        header.append(line.removeprefix(b"#:").decode("utf-8", "replace").strip())
    try:
        return parse_toml("\n".join(header))
    except SettingError as error:
        raise SettingError(f"its header is not TOML: {error}") from None
