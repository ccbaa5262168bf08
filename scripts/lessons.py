#!/usr/bin/env python3
"""Generate the lesson pages in docs/lessons/ from the scripts in examples/.

scripts/lessons.py                 pages and diagrams
scripts/lessons.py --no-pictures   pages only
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__, ("msgpack",))

import tempfile
from pathlib import Path

from base.system.output_file import write_file
from base.system.user_errors import ArgumentParser
from scripts.dev.lesson_pages import PAGES, render_diagram, render_page, run_lesson, scripts
from tools.cli.shared import run_main


def main() -> int:
    """Write the pages and return the exit status."""
    parser = ArgumentParser(description="Generate the lesson pages in docs/lessons/ from the scripts in examples/.")
    parser.add_argument("--no-pictures", action="store_true", help="do not redraw the diagrams")
    arguments = parser.parse_args()
    PAGES.mkdir(exist_ok=True)
    for script in scripts():
        with tempfile.TemporaryDirectory(prefix="daadkvs-lesson-") as folder:
            lesson = run_lesson(script, Path(folder))
        write_file(PAGES / f"{lesson.name}.md", render_page(lesson).encode())
        if not arguments.no_pictures:
            write_file(PAGES / f"{lesson.name}.svg", render_diagram(lesson).encode())
        print(f"docs/lessons/{lesson.name}.md: {lesson.verdict.splitlines()[0]}")
    return 0


if __name__ == "__main__":
    run_main(main)
