"""Recognizes the errors that come from a difference between the sandbox and the author's shell."""

import os
import re
import tempfile
from pathlib import Path

from tools.grading.running.program import RunResult

_LINK = re.compile(rb"(?i)symbolic link|symlink|not a directory|ENOTDIR|NotDirectoryException")
_LINK_HINT = (
    "Unlike in a shell, files in your home folder and next to this one may be symbolic links, and so may large folders "
    "there. Keep the program's data in its own folder or in $TMPDIR."
)

_SOCKET_PATH = re.compile(rb"(?i)(AF_UNIX|socket|domain) path (is )?too long|(listen|connect) EINVAL[a-z: ]* /.{100}")
_SOCKET_PATH_HINT = "The program runs in a copy with a longer path. Put Unix sockets in $TMPDIR, or use relative paths."

_SNAP = re.compile(rb"snap-confine|snap-update-ns|not a snap cgroup")
_SNAP_HINT = "Snap packages work only in `daadkvs test --no-namespaces`."

_FORKSERVER = re.compile(rb'/multiprocessing/(popen_)?forkserver\.py", line \d+, in (main|_launch)\b')
"""A failure to start a process. The traceback of a bug in a running child has no such frame."""
_PARENT_GONE = re.compile(rb'/multiprocessing/synchronize\.py", line \d+, in __setstate__\b')
"""A FileNotFoundError in a starting child, whose queue or lock has gone with its parent."""
_FORKSERVER_HINT = (
    "Stderr has a traceback from the fork server of multiprocessing, which is the default since Python 3.14. Does the "
    'program start processes outside `if __name__ == "__main__":`, or give them something that can\'t be pickled? '
    'If it relies on fork, use an older Python, or call multiprocessing.set_start_method("fork") first.'
)

_DENIED = re.compile(rb"(?i)permission denied|EACCES|failed to map segment")


def sandbox_hint(result: RunResult, folder: Path, has_links: bool) -> str:
    """Name the difference that a failed run points to, or return "". It ran below *folder*."""
    output = result.stdout + result.full_stderr if result.status else result.full_stderr
    if _DENIED.search(output) and (noexec := noexec_problem(folder)):
        return f"No program can be executed in the run's folder, because {noexec}."
    if _SNAP.search(output):
        return _SNAP_HINT
    if _SOCKET_PATH.search(output):
        return _SOCKET_PATH_HINT
    if len(_FORKSERVER.findall(output)) > len(_PARENT_GONE.findall(output)):  # Tracebacks may be interleaved.
        return _FORKSERVER_HINT
    return _LINK_HINT if has_links and _LINK.search(output) else ""


def noexec_problem(path: Path) -> str:
    """Explain why nothing can be executed at a path in the temporary folder, or return "" if it can."""
    if not os.statvfs(path).f_flag & getattr(os, "ST_NOEXEC", 0):
        return ""
    return f"the temporary folder {tempfile.gettempdir()} is mounted noexec; set TMPDIR to another folder"
