#!/usr/bin/env python3
"""Build the README, docs and lessons into a searchable site that works offline.

Needs MkDocs (`make book` installs it). Exits with status 1 if a link or anchor is broken.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import json
import re
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from base.system.user_errors import ArgumentParser
from tools.cli.shared import need, run_main

ROOT = Path(environment.ROOT)

BOOK = ROOT / "docs" / "book"
CONFIG, STYLE, WORKER = BOOK / "mkdocs.yml", BOOK / "book.css", BOOK / "worker.js"
SHIM = "https://unpkg.com/iframe-worker/shim"
"""The script that Material's offline plugin would download. `WORKER` replaces it."""

LINK = re.compile(r"\]\(([^)#:\s]+)")
TABLE_ROW = re.compile(r"^\|.*", re.MULTILINE)
CODE_SPAN = re.compile(r"(`+).+?\1")


def main() -> int:
    """Return the exit status."""
    parser = ArgumentParser(description="Build the documentation site.")
    parser.add_argument(
        "-o", "--output", type=Path, default=ROOT / "book", metavar="DIR", help="output directory (default: book/)"
    )
    arguments = parser.parse_args()
    if any(arguments.output.glob("*")) and not (arguments.output / "search").is_dir():  # MkDocs empties the directory
        parser.error(f"{arguments.output}: the site would replace the files in this directory")
    need("mkdocs", "requirements-book.txt")
    with tempfile.TemporaryDirectory(prefix="daadkvs-book-") as name:
        folder = Path(name).absolute()  # MkDocs resolves a relative path from its configuration file
        pages = folder / "pages"
        gather(pages)
        config = folder / "mkdocs.yml"
        added = {"docs_dir": str(pages), "site_dir": str(arguments.output.absolute()), "nav": navigation()}
        lines = [f"{key}: {json.dumps(value)}\n" for key, value in added.items()]
        config.write_text(CONFIG.read_text("utf-8") + "".join(lines), "utf-8")
        build = [sys.executable, "-I", "-m", "mkdocs", "build", "--strict", "--clean", "-f", str(config)]
        # Silence only Material's notice about MkDocs 2; --quiet would also disable --strict's warnings.
        variables = {**os.environ, "NO_MKDOCS_2_WARNING": "1"}
        done = subprocess.run(build, env=variables, capture_output=True, text=True, check=False)
    if done.returncode:
        errors = [line for line in done.stderr.splitlines() if not line.startswith("INFO")]
        print("\n".join(errors), file=sys.stderr)
        return 1
    replace_shim(arguments.output)
    print(f"Documentation site: {arguments.output / 'index.html'}")
    return 0


def gather(pages: Path) -> None:
    """Copy all pages, and the files that they link to, into a folder."""
    pages.mkdir()
    shutil.copyfile(STYLE, pages / STYLE.name)
    found = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", ROOT / "CHANGELOG.md", *sorted(ROOT.glob("docs/**/*.md"))]
    for page in found:
        text = page.read_text("utf-8")
        target = pages / page.relative_to(ROOT)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(unescape_pipes(text), "utf-8")
        for link in LINK.findall(text):
            linked = (page.parent / link).resolve()
            if linked.is_file() and linked.suffix != ".md" and linked.is_relative_to(ROOT):
                copy = pages / linked.relative_to(ROOT)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(linked, copy)


def unescape_pipes(text: str) -> str:
    """Remove the backslash that GitHub needs before a pipe in a table's code, and that MkDocs would show."""
    return TABLE_ROW.sub(lambda row: CODE_SPAN.sub(lambda code: code[0].replace(r"\|", "|"), row[0]), text)


def replace_shim(site: Path) -> None:
    """Make every page load our local script instead of `SHIM`."""
    shutil.copyfile(WORKER, site / WORKER.name)
    for page in site.glob("**/*.html"):
        up = "../" * (len(page.relative_to(site).parts) - 1)
        page.write_text(page.read_text("utf-8").replace(SHIM, f"{up}{WORKER.name}"), "utf-8")


def navigation() -> list[Any]:
    """Return the `nav` setting for MkDocs, with the sections of docs/contents.md."""
    _, *sections = (ROOT / "docs" / "contents.md").read_text("utf-8").split("\n## ")
    nav: list[Any] = [{"Daadkvs": "README.md"}, "docs/contents.md"]
    for section in sections:
        nav.append({section.partition("\n")[0]: [os.path.normpath(f"docs/{link}") for link in LINK.findall(section)]})
    return nav


if __name__ == "__main__":
    run_main(main)
