"""The folder of feedback pages: which file is whose, and what earlier runs have left there."""

from __future__ import annotations

import html
import os
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path

from tools.grading.intake.roster import normalise
from tools.grading.results.earlier import NOTHING_HANDED_IN, Entry, key_of, read_label
from tools.grading.results.reporters import LABEL, made_unique

_HEAD_BYTES = 16 << 10
_META = f'<meta name="{LABEL}" content="'
_TITLE = re.compile(r"<title>.*: [\d.e+-]+ of [\d.e+-]+ points</title>\n<style>")
"""Identifies a page without a label."""


def with_label(page: str, label: str) -> str:
    """Add the label by which a later run knows whose page this is."""
    return page.replace("</head>", f'{_META}{html.escape(label)}"/>\n</head>', 1)


def read_page(path: Path) -> Entry | None:
    """Return the entry of a feedback page, whose content is its path, or None for any other file."""
    if not os.path.isfile(path):
        return None
    with suppress(OSError, ValueError), path.open("rb") as file:
        head = file.read(_HEAD_BYTES).decode(errors="replace")
        if label := re.search(f'{_META}([^"]*)"', head):
            return read_label(html.unescape(label[1]), path)
        if _TITLE.search(head):
            return Entry(path.stem, "", True, NOTHING_HANDED_IN * (f"<p>{NOTHING_HANDED_IN}</p>" in head), path)
    return None


def read_pages(folder: Path) -> list[Entry]:
    """List the feedback pages in a folder, which need not exist."""
    with suppress(OSError):
        return [*filter(None, map(read_page, sorted(folder.glob("*.html"))))]
    return []


def page_paths(folder: Path, titles: Sequence[str], earlier: Iterable[Entry]) -> list[Path]:
    """Return the path of each title's page: its earlier one, or else one that is nobody else's."""
    earlier = sorted(earlier, key=lambda entry: -len(entry.content.name))  # A copy of a page has the longer name.
    paths = {key_of(entry.title): entry.content for entry in earlier}
    taken = [entry.content.stem for entry in earlier]
    new = [title for title in titles if key_of(title) not in paths]
    # The pages may be copied to a file system that ignores letter case.
    names = made_unique([*taken, *(title.replace("/", "-") for title in new)], key=normalise)
    for title, name in zip(new, islice(names, len(taken), None), strict=True):
        paths[key_of(title)] = folder / f"{name}.html"
    return [paths[key_of(title)] for title in titles]
