#!/usr/bin/env python3
"""Makes the pages of the lessons, docs/lessons/, from the scripts in examples/.

scripts/lessons.py                 all pages with their pictures
scripts/lessons.py --no-pictures   only the texts
"""

from __future__ import annotations

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from console import environment

environment.enter(__name__, ("msgpack",))

import argparse
import tempfile
from pathlib import Path

from scripts.shared import run_main
from tools.dev.lesson_pages import PAGES, learn, picture, scripts, text


def main() -> int:
    """Returns the exit status."""
    parser = argparse.ArgumentParser(
        description="Makes the pages of the lessons, docs/lessons/, from the scripts in examples/."
    )
    parser.add_argument("--no-pictures", action="store_true", help="leave the pictures as they are")
    arguments = parser.parse_args()
    PAGES.mkdir(exist_ok=True)
    for script in scripts():
        with tempfile.TemporaryDirectory(prefix="daadkvs-lesson-") as folder:
            lesson = learn(script, Path(folder))
        (PAGES / f"{lesson.name}.md").write_text(text(lesson), "utf-8")
        if not arguments.no_pictures:
            (PAGES / f"{lesson.name}.svg").write_text(picture(lesson), "utf-8")
        print(f"docs/lessons/{lesson.name}.md: {lesson.verdict.splitlines()[0]}")
    return 0


if __name__ == "__main__":
    run_main(main)
