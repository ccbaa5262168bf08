"""Shorten lists and data for a page, and say how much is left out. tools/report/page/omissions.js does so in pages."""

from collections.abc import Sequence

from base.system.display import counted, printable, shown

CONTEXT_BYTES = 20
"""How many bytes `excerpts` shows on each side of a difference."""


def more(count: int, noun: str = "") -> str:
    """Count what is left out, as in "3 more" or "1 more line"."""
    return f"{count:,} more {noun}{'s' * (count != 1)}" if noun else f"{count:,} more"


def abridged(items: Sequence[str], limit: int, noun: str = "", mark: str = "and {}") -> list[str]:
    """Return the first *limit* items. If there are others, add *mark* with their count."""
    rest = len(items) - limit
    return [*items[:limit], mark.format(more(rest, noun))] if rest > 0 else [*items]


def abridged_text(text: str, limit: int) -> str:
    """Escape a text for one line. If that takes more than *limit* characters, shorten it and add its length."""
    start = printable(text, limit, "…")
    return start if start == printable(text, limit + 1, "") else f"{start} ({len(text):,} characters)"


def abridged_lines(data: bytes, limit: int) -> str:
    """Format the whole lines that fit in *limit* bytes, or else the start of the first, and count the other lines."""
    end = len(data) if len(data) <= limit else data.rfind(b"\n", 0, limit + 1)
    kept = data[:end] if end >= 0 else data.partition(b"\n")[0]
    text, rest = shown(kept, limit, multiline=True), data.count(b"\n", len(kept))
    return f"{text}\n… and {more(rest, 'line')}" if rest else text


def first_difference(one: Sequence[object], other: Sequence[object]) -> int:
    """Return the length of the common prefix."""
    pairs = enumerate(zip(one, other, strict=False))
    return next((index for index, (left, right) in pairs if left != right), min(len(one), len(other)))


def excerpts(one: bytes, other: bytes) -> tuple[str, str]:
    """Format two strings around their first difference, as in "…s and milk (bytes 181–205 of 205)"."""
    middle = first_difference(one, other)
    return _excerpt(one, middle), _excerpt(other, middle)


def _excerpt(data: bytes, middle: int) -> str:
    start, end = (_character_start(data, middle + offset) for offset in (-CONTEXT_BYTES, CONTEXT_BYTES))
    if end - start == len(data):
        return f"{shown(data)} ({counted(len(data), 'byte')})"
    text = f"{'…' * (start > 0)}{shown(data[start:end])}{'…' * (end < len(data))}"
    return f"{text} (bytes {start + 1:,}–{end:,} of {len(data):,})"


def _character_start(data: bytes, index: int) -> int:
    """Move an index into the data, and back to the start of its UTF-8 character."""
    index = max(0, min(index, len(data)))
    starts = (at for at in range(index, max(index - 4, -1), -1) if at == len(data) or data[at] & 0xC0 != 0x80)
    return next(starts, index)
