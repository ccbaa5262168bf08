"""Print those of the given requirements files whose packages this interpreter has, in any version.

Every `make` runs this, so it lists folders instead of importing importlib.metadata, which is slow.
"""

import os
import sys


def normalised(name: str) -> str:
    """Return the standard spelling of a package's name, without extras."""
    return name.partition("[")[0].strip().lower().replace("_", "-").replace(".", "-")


def installed_packages() -> set[str]:
    """Return the packages that have metadata on sys.path."""
    entries = [os.path.splitext(name) for folder in filter(os.path.isdir, sys.path) for name in os.listdir(folder)]
    return {normalised(stem.partition("-")[0]) for stem, suffix in entries if suffix in (".dist-info", ".egg-info")}


def pinned_packages(path: str) -> set[str]:
    """Return the packages that a requirements file pins for every platform and version of Python."""
    with open(path, encoding="utf-8") as file:
        pins = [line for line in file if "==" in line and line[0].isalnum() and ";" not in line]
    return {normalised(line.partition("==")[0]) for line in pins}


if __name__ == "__main__":
    installed = installed_packages()
    for argument in sys.argv[1:]:
        if pinned_packages(argument) | {"pip"} <= installed:  # other targets need pip, which `uv sync` may remove
            print(argument)
