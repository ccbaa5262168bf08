"""What is where in a wheel: hatchling calls this when it builds one (pyproject.toml).

    daadkvs/__init__.py    daadkvs.py of the checkout: what `import daadkvs` gives
    daadkvs/py.typed       type checkers may believe its annotations
    daadkvs/app/           the product, as it is in the checkout, with the scripts of examples/

May live here: that. May not: anything that a run needs.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

ELSEWHERE = ("docs", "tests", "book", "lesson")
"""Folders of the checkout that are no product; the last two are made by `make book` and `make lesson`."""

FOR_DEVELOPERS = ("bench", "book", "chaos", "fuzz", "lessons", "load", "simulate", "wheel")
"""Programs in scripts/ that look for mistakes, measure, or make what is in a checkout; they need those folders."""

PRODUCT = (".py", ".js", ".css", ".html", ".LICENSE")
"""How the names of the product's files end."""

GRADESCOPE = Path("tools/grading/gradescope")


def _is_product(inside: Path) -> bool:
    """Whether a file of the checkout belongs to the product. *inside*: its path in the checkout."""
    folder = inside.parts[0]
    if (
        folder in ELSEWHERE
        or inside.is_relative_to("tools/dev")
        or (folder == "scripts" and inside.stem in FOR_DEVELOPERS)
    ):
        return False
    if folder == "examples":
        return inside.suffix == ".txt"
    # Whatever is in the last folder is packed into an autograder.
    return inside.name.endswith(PRODUCT) or (inside.parent == GRADESCOPE and inside.suffix != ".pyc")


class Layout(BuildHookInterface[Any]):
    """The hook. Files and folders that are added to the product go in by themselves."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Say what goes in, and under which name."""
        root = Path(self.root)
        folders = [path for path in root.iterdir() if path.is_dir() and path.name[0] not in "._"]
        found = [*root.glob("*.py"), *(path for folder in folders for path in folder.rglob("*") if path.is_file())]
        for path in sorted(found):
            inside = path.relative_to(root)
            if _is_product(inside):
                build_data["force_include"][str(path)] = f"daadkvs/app/{inside.as_posix()}"
        build_data["force_include"] |= {
            str(root / "daadkvs.py"): "daadkvs/__init__.py",
            str(root / "console" / "py.typed"): "daadkvs/py.typed",
        }
