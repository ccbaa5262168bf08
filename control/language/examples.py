"""Find the example scripts by their short names."""

import os

from base.environment import ROOT

EXAMPLES = os.path.join(ROOT, "examples")

SCRIPT_ENDING = ".txt"


def example_names() -> list[str]:
    """List the short names of the example scripts, such as `tour` and `2-sessions`."""
    return sorted(name.removesuffix(SCRIPT_ENDING) for name in os.listdir(EXAMPLES) if name.endswith(SCRIPT_ENDING))


def script_path(name: str) -> str:
    """Return the path of an example if *name* is its short name and no file has it. Return any other name as it is."""
    example = os.path.join(EXAMPLES, name + SCRIPT_ENDING)
    is_file = os.path.lexists(name) and not os.path.isdir(name)
    return example if os.sep not in name and not is_file and os.path.isfile(example) else name
