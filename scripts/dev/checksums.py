"""Rewrite the checksums that allow batches (control/batches/guard.py), or with --check, fail if they are stale.

.ci/run uses --check before it has installed anything, so that needs no packages.
"""

import os
import sys
from pathlib import Path

from base.environment import ROOT
from base.system.user_errors import ArgumentParser
from control.batches import guard

ROOT_MODULES = ("client", "master", "model", "router", "server", "storage", "vector_clock", "watchdog")
"""These are listed by name, because users keep their own files beside them."""

ENTRY_POINTS = ("scripts/many", "scripts/subcommands", "tools/cli/forked_masters")
"""The modules that import master.py, to run it in their own process."""

PACKAGES = ("base", "control", "node")

FILE = Path(ROOT, guard.CHECKSUMS)

PURPOSE = """\
This allows batches for the store as it is now, and is only for changes that are meant to ship with Daadkvs.
An experiment or a course project never needs it: your edits take effect without it, and batches could skip them."""


def module_names() -> list[str]:
    """Return the path of each module that a run may import, relative to the root."""
    paths = [path.relative_to(ROOT) for package in PACKAGES for path in Path(ROOT, package).rglob("*.py")]
    importable = [path for path in paths if all(map(str.isidentifier, path.with_suffix("").parts))]
    return sorted([*(f"{name}.py" for name in ROOT_MODULES + ENTRY_POINTS), *map(str, importable)])


def listing() -> str:
    """Return the text of `FILE` for the store as it is now."""
    return "".join(f"{name} {guard.checksum(name)}\n" for name in module_names())


def find_stale() -> str | None:
    """Say why the checksums are stale, if they are."""
    if edit := guard.find_edit():
        return edit
    listed, current = FILE.read_text("utf-8").splitlines(), listing().splitlines()
    if [line.split()[:1] for line in listed] != [line.split()[:1] for line in current]:
        return "the list of modules has changed"
    return next((f"{line.split()[0]} has been edited" for line in current if line not in listed), None)


def force_batches() -> None:
    """Let the masters of a benchmark or a stress test batch even if the store has been edited, and say so."""
    if edit := find_stale():
        if not guard.is_overridden():
            print(
                f"warning: {edit}; forcing batches, which ordinary runs forgo until `make checksums`", file=sys.stderr
            )
        os.environ[guard.OVERRIDE] = "1"


def main() -> int:
    """Return the exit status: 1 if the checksums remain stale."""
    parser = ArgumentParser(description=PURPOSE)
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if the checksums are stale")
    is_check = parser.parse_args().check
    current = listing()  # before the comparison, so that a later edit isn't approved
    if not (cause := find_stale()):
        return 0
    if is_check:
        print(f"error: {guard.CHECKSUMS} is stale: {cause}; run `make checksums`", file=sys.stderr)
        return 1
    from scripts.dev.batch_comparison import find_difference

    print(PURPOSE, "Comparing batched and sequential runs …", sep="\n", flush=True)
    if difference := find_difference():
        print(f"error: {difference}\nThe checksums are unchanged.", file=sys.stderr)
        return 1
    FILE.write_text(current, "utf-8")
    print(f"They agree, so {guard.CHECKSUMS} has been rewritten. `git restore` undoes that.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
