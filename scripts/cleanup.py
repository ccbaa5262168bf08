"""Kill this user's Daadkvs processes from this checkout or installation, and remove their temporary files.

scripts/cleanup.sh             all runs
scripts/cleanup.sh --orphans   only runs whose master is gone
"""

import signal

if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # no traceback from a Ctrl-C

import os
import sys
from collections.abc import Sequence

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base.processes.run_directory import search_paths
from scripts.subcommands import PROGRAMS
from tools.cleanup import Cleanup
from tools.cli.shared import make_parser
from tools.grading.running.scratch import remove_abandoned


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Clean up, and return the exit status: 1 if anything remains. *program* is the name to show in the help."""
    parser = make_parser(
        program,
        "Kill all of your Daadkvs processes that were started from this checkout or installation, including hung "
        "masters, and remove their temporary files. Other installations and data directories are not affected.",
        "daadkvs cleanup",
        more="With --hosts or --engine, remote processes exit by themselves once their master is gone. Unreachable "
        "hosts are reported, because their state is unknown.",
    )
    parser.add_argument("--orphans", action="store_true", help="only clean up runs whose master is gone")
    options = parser.parse_args(argv)
    cleanup = Cleanup(options.orphans, PROGRAMS.keys() - {"run"})
    cleanup.run()
    for folder in remove_abandoned(search_paths()):
        cleanup.report_removal(folder)
    return 1 if cleanup.failed else 0


if __name__ == "__main__":
    sys.exit(main())
