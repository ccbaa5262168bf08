"""Find the example scripts by their short names."""

from __future__ import annotations

import os

EXAMPLES = os.path.join(os.path.dirname(os.path.dirname(os.path.realpath(__file__))), "examples")

SCRIPT_ENDING = ".txt"

DIRECTION = "# Play: "
"""The start of a comment that directs the page of `daadkvs play`, and is not meant for the reader."""


def example_names() -> list[str]:
    """List the short names of the example scripts, such as `tour` and `2-sessions`."""
    return sorted(name.removesuffix(SCRIPT_ENDING) for name in os.listdir(EXAMPLES) if name.endswith(SCRIPT_ENDING))


def script_path(name: str) -> str:
    """Resolve a script name: an existing path other than a folder, or else an example (`tour`, `examples/tour.txt`).

    A missing absolute path may also leave out the extension, which harnesses rely on. Any other name is returned as it
    is, so that opening it fails.
    """
    if os.path.lexists(name) and not os.path.isdir(name):
        return name
    file = name.removesuffix(SCRIPT_ENDING) + SCRIPT_ENDING
    if os.path.isabs(name) and not os.path.isdir(name):
        return file if os.path.isfile(file) else name
    example = os.path.normpath(os.path.join(EXAMPLES, file.removeprefix("examples/")))
    return example if example.startswith(EXAMPLES + os.sep) and os.path.isfile(example) else name
