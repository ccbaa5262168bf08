"""The shell commands of the manual and the handout can be pasted."""

import re

from scripts.dev.driver import ROOT

PAGES = [page for pattern in ("*.md", "docs/**/*.md", "tools/**/*.md") for page in ROOT.glob(pattern)]


def commands(page):
    """Yield the lines of a page's shell blocks, and the lines of its console blocks that follow a shell's prompt."""
    for language, block in re.findall(r"(?ms)^ *```(\w*)\n(.*?)^ *```", page.read_text("utf-8")):
        if language in ("sh", "bash", "zsh", "shell"):
            yield from block.splitlines()
        elif language == "console":
            yield from re.findall(r"(?m)^ *\$ (.*)", block)


def test_commands_have_no_comments():
    """Interactive zsh, the default shell of macOS, treats # as an ordinary word."""
    lines = [(page.name, line) for page in PAGES for line in commands(page)]
    assert {"README.md", "play.md", "outcomes.md", "handout.md"} <= {name for name, _ in lines}
    assert [(name, line) for name, line in lines if re.search(r"(^|\s)#", line)] == []
