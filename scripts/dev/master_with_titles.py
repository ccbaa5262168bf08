"""Run master.py on macOS, where processes have no titles, so that driver.py can still find them by name.

Instead of setting its title, each process appends a line `PID TITLE` to the file `titles` in the run directory.
"""

import os
import runpy
import sys
from contextlib import suppress


def record_title(title: str) -> None:
    """Stand in for setproctitle. A title ends with the run directory, in parentheses."""
    directory = title.partition("(")[2].removesuffix(")")
    with suppress(OSError), open(f"{directory}/titles", "a", encoding="utf-8") as file:  # a test may have removed it
        file.write(f"{os.getpid()} {title}\n")


if __name__ == "__main__":
    sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.dirname(__file__))))
    from base.processes import forking

    forking.setproctitle = record_title
    __name__ = "runpy"  # so that the master doesn't take this program for a host such as pdb
    runpy.run_path(os.path.join(sys.path[0], "master.py"), run_name="__main__")
