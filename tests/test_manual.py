"""The manual's pages are short, its commands can be pasted, and the product doesn't depend on it."""

import ast
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support.product import PACKAGES, ROOT_MODULES

from scripts.dev.driver import LIMIT_SECONDS, ROOT, command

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


def test_pages_are_short():
    words = {page.name: len(page.read_text("utf-8").split()) for page in ROOT.glob("docs/*.md")}
    assert {name for name, count in words.items() if count > 2500} == set()


@pytest.mark.long
def test_readme_script():
    """The script on the first screen prints the block that follows it. zsh is tried if it is installed."""
    first_screen = (ROOT / "README.md").read_text("utf-8").partition("![")[0]
    _, script, shown = re.findall(r"(?s)```\w+\n(.*?)```", first_screen)
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    shells = ["bash"]
    if shutil.which("zsh"):
        shells.append("zsh")
    for shell in shells:
        done = subprocess.run(
            [shell, "-c", script], cwd=ROOT, env=environment, capture_output=True, text=True, timeout=LIMIT_SECONDS
        )
        assert (done.stdout, done.stderr, done.returncode) == (shown, "", 0)


@pytest.mark.long
@pytest.mark.parametrize("page", ["reference.md", "semantics.md", "durability.md"])
def test_opening_example(page, tmp_path):
    block = re.search(r"(?s)```console\n(.*?)```", (ROOT / "docs" / page).read_text("utf-8"))[1].replace("\\\n", "")
    script = re.sub(
        r"\./master|daadkvs", lambda _: shlex.join(command()), "\n".join(re.findall(r"(?m)^\$ (.*)", block))
    )
    done = subprocess.run(["sh", "-ec", script], cwd=tmp_path, capture_output=True, text=True, timeout=LIMIT_SECONDS)
    assert (done.stdout, done.stderr, done.returncode) == (re.sub(r"(?m)^\$ .*\n", "", block), "", 0)


@pytest.mark.long
def test_messages_cite_no_page():
    """An installation has no manual. Docstrings may cite it."""
    files = [ROOT / name for name in ROOT_MODULES]
    files += [path for name in PACKAGES if name != "scripts" for path in (ROOT / name).rglob("*.py")]
    citing = []
    for file in files:
        nodes = list(ast.walk(ast.parse(file.read_text("utf-8"))))
        docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
        texts = [str(node.value) for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
        citing += [file.name for text in texts if re.search(r"docs/|\bmanual\b", text)]
    assert citing == []
