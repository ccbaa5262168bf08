"""Rewrite the checksums that allow batches (control/batches/guard.py), or with --check, fail if they are stale.

.ci/run uses this before it has installed anything, so it needs no packages.
"""

import os
import sys
from pathlib import Path

from base.environment import ROOT
from base.system.user_errors import ArgumentParser
from control.batches import guard

ROOT_MODULES = ("client", "master", "model", "router", "server", "storage", "vector_clock", "watchdog")
"""These are listed by name, because users keep their own files beside them."""

PACKAGES = ("base", "control", "node")


def module_names() -> list[str]:
    """Return the path of each module that a run may import, relative to the root."""
    paths = [path.relative_to(ROOT) for package in PACKAGES for path in Path(ROOT, package).rglob("*.py")]
    importable = [path for path in paths if all(map(str.isidentifier, path.with_suffix("").parts))]
    return sorted([*(f"{name}.py" for name in ROOT_MODULES), *map(str, importable)])


def force_batches() -> None:
    """Let the masters of a benchmark or a stress test batch even if the store has been edited, and say so."""
    if edit := guard.find_edit():
        if not guard.is_overridden():
            print(
                f"warning: {edit}; forcing batches, which ordinary runs forgo until `make checksums`", file=sys.stderr
            )
        os.environ[guard.OVERRIDE] = "1"


def main() -> int:
    """Return the exit status: 1 if --check finds stale checksums."""
    parser = ArgumentParser(description="Rewrite the checksums that allow batches.")
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if the checksums are stale")
    is_check = parser.parse_args().check
    file = Path(ROOT, guard.CHECKSUMS)
    current = "".join(f"{name} {guard.checksum(name)}\n" for name in module_names())
    if not is_check:
        file.write_text(current, "utf-8")
    elif not file.exists() or file.read_text("utf-8", "replace") != current:
        cause = guard.find_edit() or "the list of modules has changed"
        print(f"error: {guard.CHECKSUMS} is stale: {cause}; run `make checksums`", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
