"""The private suite of `daadkvs assignment --hidden`: the public tests, and random scripts that students don't get."""

from __future__ import annotations

import shutil
from itertools import islice
from pathlib import Path

from scripts.short_scripts import short_scripts
from tools.grading.bug_search.portable import Commands
from tools.grading.scoring import total_points
from tools.grading.settings import GENERATED_TAG
from tools.grading.suite import FILE, read_suite

MAX_HIDDEN_TESTS = 1_000


def write_private_tests(folder: Path, public: Path, count: int, seed: int) -> None:
    """Copy the *public* suite and add *count* hidden tests, which get half of its points. Raises OSError."""
    cases = read_suite(public).cases
    shutil.copytree(public, folder)
    settings = [
        f"# Don't hand out this folder. Its hidden tests come from --seed {seed}.",
        f"# If you change a setting here, change it in the students' {public.name}/{FILE} too.",
        (public / FILE).read_text("utf-8"),
        "# The public tests are worth half of the points that their scripts state.",
        "[tests]",
        *(f"{case.name}.points = {case.settings.points / 2:g}" for case in cases),
    ]
    (folder / FILE).write_text("\n".join(settings) + "\n", "utf-8")
    hundredths, spare = divmod(round(50 * total_points(cases)), count)
    scripts = filter(_is_demanding, short_scripts(f"hidden {seed}"))  # not those of `daadkvs test --seed`
    for index, script in enumerate(islice(scripts, count)):
        header = f'#: points = {(hundredths + (index < spare)) / 100:g}\n#: visibility = "hidden"\n'
        header += f'#: tags = ["{GENERATED_TAG}"]\n'
        path = folder / f"hidden-{index + 1:0{len(str(count))}}.txt"
        path.write_bytes(header.encode() + b"".join(command.line + b"\n" for command in script))


def _is_demanding(script: Commands) -> bool:
    """Check that a script has a fault, several puts, and several gets of keys that have been written."""
    written: list[bytes] = []
    reads = 0
    for command in script:
        written += [command.key] if command.name == "put" else []
        reads += command.name == "get" and command.key in written
    has_fault = any(command.name in ("breakConnection", "killServer") for command in script)
    return has_fault and len(written) >= 3 and reads >= 3
