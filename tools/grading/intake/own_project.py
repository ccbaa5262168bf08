"""Copies the folder in which a student runs `daadkvs test`."""

import sys
from pathlib import Path

from base.system.display import printable
from tools.grading.running import folders


def copy_project(project: Path, root: Path, scratch: Path, links_environments: bool) -> None:
    """Copy a folder into *root*, which stands for its parent, so that paths such as ../lib work. Raises OSError.

    *scratch* is left out. With *links_environments*, Python's virtual environments become links to the originals.
    """
    for entry in sorted(project.iterdir()):
        is_linked = links_environments and folders.is_only_environment(entry)
        if not is_linked and not scratch.is_relative_to(entry) and folders.is_large(entry):
            print(f"note: copying {printable(entry.name)}, which is large", file=sys.stderr, flush=True)
    folders.copy(project, root / project.name, scratch, links_environments)
    folders.anchor_links(root / project.name, project)
    folders.mirror(project.parent, root)
