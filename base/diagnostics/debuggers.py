"""Recognizes a debugger in this process. `scripts/dev/checksums.py --check` imports this, so it needs no packages."""

import os
import sys
from traceback import walk_stack


def is_requested() -> bool:
    """Return whether the user has set DAADKVS_DEBUG, which announces a debugger for any process of the run."""
    return os.environ.get("DAADKVS_DEBUG", "") not in ("", "0")


def is_attached() -> bool:
    """Return whether a debugger traces this thread. coverage.py may use the same hook, but is not a debugger."""
    if sys.monitoring.get_tool(sys.monitoring.DEBUGGER_ID) is not None:
        return True
    if (tracer := sys.gettrace()) is None:
        return False
    module = getattr(tracer, "__module__", None) or type(tracer).__module__  # a function, or an object written in C
    return module.partition(".")[0] != "coverage"


def is_under_pdb() -> bool:
    """Return whether pdb runs this program, as with `python -m pdb`. It then needs the master's standard streams."""
    return any(frame.f_globals.get("__name__") == "bdb" for frame, _ in walk_stack(sys._getframe()))


def is_quit(error: BaseException) -> bool:
    """Return whether this is how pdb ends the program, for `quit` or `restart`. No handler may swallow it."""
    return (type(error).__module__, type(error).__name__) in (("bdb", "BdbQuit"), ("pdb", "Restart"))
