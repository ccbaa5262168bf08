"""Ends every Daadkvs process of this user that was started from this checkout (or installation), even a master that
hangs, and removes their temporary files. It touches nothing else: neither other runs nor data directories.

    scripts/cleanup.sh             all runs
    scripts/cleanup.sh --orphans   only runs whose master is gone
"""

from __future__ import annotations

import signal

if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # no traceback from a Ctrl-C

import sys
from collections.abc import Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT))

from control.cleanup import Cleanup
from scripts.shared import parser_of
from scripts.subcommands import PROGRAMS


def main(words: Sequence[str] | None = None, program: str | None = None) -> int:
    """Clean up; returns the exit status: 1 if something could not be ended or removed.

    *program*: how this was called as a subcommand of `daadkvs`, whose file is then that of this process.
    """
    parser = parser_of(
        program,
        "Ends every Daadkvs process of this user that was started from here, even a master that hangs, and removes "
        "their temporary files. It touches nothing else: neither runs of other checkouts and installations nor data "
        "directories.",
        "daadkvs cleanup",
        more="With an engine, the processes on other hosts end by themselves when their master has ended. A host that "
        "can't be reached is named, since nobody can tell what is left there.",
    )
    parser.add_argument("--orphans", action="store_true", help="only end runs whose master is gone")
    options = parser.parse_args(words)
    commands = [str(ROOT / "scripts" / "subcommands.py"), *(sys.argv[:1] if program else [])]
    cleanup = Cleanup(options.orphans, commands, PROGRAMS.keys() - {"run"})
    cleanup.run()
    return 1 if cleanup.failed else 0


if __name__ == "__main__":
    sys.exit(main())
