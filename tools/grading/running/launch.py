"""The forked side of the sandbox: gate, init, and the process that becomes the program. See sandbox.py."""

import errno
import json
import os
import pwd
import resource
import signal
import traceback
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

from base.diagnostics import module_output
from base.system.stop_signals import STOP_SIGNALS
from tools.grading.running import isolation
from tools.grading.running.filesystem import enter_private_root
from tools.grading.running.process_tree import has_children, reap
from tools.grading.running.program import MAX_ERROR_LENGTH, Limits, Program, failed_start
from tools.grading.running.view import View

_MAX_READ_ONLY = 20
"""How many read-only folders init reports, so that its message fits into one atomic write."""

_MAX_FRAMES = 10
"""How much of a bug's traceback is reported, for the same reason."""

_EXEC_ERRORS = {
    errno.ENOENT: "there is no such file",
    errno.EACCES: "it is not executable",
    errno.ENOEXEC: "it is not a program, or has no #! line",
}


def user_problem(user: str) -> str:
    """Explain why programs can't run as this user, or return "" if they can."""
    try:
        account = pwd.getpwnam(user)
    except KeyError:
        return f"there is no user {user}"
    return "" if os.geteuid() in (0, account.pw_uid) else "only root can run programs as another user"


def become_program(program: Program, rlimits: Mapping[int, int], streams: Sequence[int], reports: int) -> NoReturn:
    """Set up the sandbox and execute the program. Failures are reported on the pipe *reports*."""
    try:
        for number, fd in enumerate(streams):
            os.dup2(fd, number)
            os.close(fd)
        os.setsid()
        for signum in (*STOP_SIGNALS, signal.SIGPIPE, signal.SIGXFSZ):
            signal.signal(signum, signal.SIG_DFL)
        _drop_privileges(program.user)
        if not program.setuid:
            isolation.forbid_new_privileges()
        if program.view:
            _enter_namespaces(program.view, program.network, program.limits, reports)
        else:
            isolation.die_with_parent()
        with suppress(OSError):  # If memory runs out between two checks, the kernel should spare the grader.
            Path("/proc/self/oom_score_adj").write_bytes(b"1000")
        for kind, limit in rlimits.items():
            _, hard = resource.getrlimit(kind)
            limit = limit if hard == resource.RLIM_INFINITY else min(limit, hard)
            resource.setrlimit(kind, (limit, limit))
        os.chdir(program.cwd)
        _execute(program, reports)
    except OSError as error:
        failure = failed_start(error)
        _report(reports, ending=failure.ending, status=failure.status, error=failure.error)
    except BaseException as error:  # The worker adds the lines of source, which may be out of reach here.
        stack = traceback.walk_tb(error.__traceback__)
        frames = [(frame.f_code.co_filename, line, frame.f_code.co_name, None) for frame, line in stack]
        _report(reports, bug=f"{type(error).__name__}: {error}"[:MAX_ERROR_LENGTH], frames=frames[-_MAX_FRAMES:])
    finally:
        os._exit(127)


def _report(reports: int, **fields: object) -> None:
    os.write(reports, json.dumps(fields).encode() + b"\n")


def _drop_privileges(user: str | None) -> None:
    account = pwd.getpwnam(user) if user else None
    if account is not None and account.pw_uid != os.geteuid():
        for fd in range(3):  # Only the owner of a pipe can reopen it as /dev/stdin or /dev/stdout.
            os.fchown(fd, account.pw_uid, account.pw_gid)
        os.setgroups([])
        os.setgid(account.pw_gid)
        os.setuid(account.pw_uid)
        isolation.stay_dumpable()


def _enter_namespaces(view: View, network: bool, limits: Limits, reports: int) -> None:
    """Fork init and the program. Only the program returns."""
    if network:
        isolation.enter_with_network()
    else:
        isolation.enter()
    if init := os.fork():
        _run_gate(init)
    isolation.die_with_parent()
    isolation.mount_proc()
    _report(reports, read_only=enter_private_root(view, limits.memory)[:_MAX_READ_ONLY])
    if program := os.fork():
        _run_init(program, reports)


def _run_gate(init: int) -> NoReturn:
    isolation.die_with_parent()
    _close_streams()
    os._exit(max(0, os.waitstatus_to_exitcode(os.waitpid(init, 0)[1])))


def _run_init(program: int, reports: int) -> NoReturn:
    """Report the program's exit, and reap orphans until the worker kills us."""
    isolation.hide_memory()  # It has the grader's environment.
    _close_streams()
    has_reported = False
    while True:
        pid, status, forked = reap(-1)
        if not has_reported and (has_reported := forked or pid != program):
            _report(reports, forked=True)
        if pid == program:
            _report(reports, ending="ended", status=status, has_leftovers=has_children())
            while has_children(wait=True):
                pass
            signal.pause()


def _close_streams() -> None:
    """Close the standard streams, so that this helper doesn't keep the worker from seeing end of file."""
    os.closerange(0, 3)


def _execute(program: Program, reports: int) -> NoReturn:
    if program.entry_point is None:
        try:
            os.execvpe(program.command[0], list(program.command), program.variables)
        except OSError as error:
            raise OSError(error.errno, _EXEC_ERRORS.get(error.errno or 0, error.strerror)) from error
    kept = {0, 1, 2, reports, *module_output.descriptors()}
    for name in os.listdir("/dev/fd"):
        if int(name) not in kept:
            with suppress(OSError):  # The listing's own descriptor is already closed.
                os.close(int(name))
    os.environ.clear()
    os.environ.update(program.variables)
    for signum in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(signum, signal.SIG_IGN)  # as a new interpreter would
    program.entry_point(program.command[1:])
