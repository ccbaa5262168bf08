"""Chooses the interpreter and the packages for a program, and explains why a file can't be executed."""

import os
import platform
import re
import shutil
import sys
from collections.abc import Collection
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path

from tools.grading.running.software import shebang

_IMPORT = re.compile(rb"^[ \t]*(?:from[ \t]+(\w+)|import[ \t]+([\w., \t]+))", re.MULTILINE)

_QUOTED = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\$`])*\"""", re.DOTALL)
"""Quoted text in which a shell expands nothing."""

_INLINE_SCRIPT = re.compile(
    r'''(?<![\w.-])(\w{0,2}sh|python[\d.]*|perl|ruby|node)(\s+-\S+)*\s+-[a-zA-Z]*[ce]\s+"(?:\\.|[^"\\])*"''', re.DOTALL
)
"""The `$` in `sh -c "..."` is meant for that interpreter."""

_CLASS_PATH = re.compile(r"(?<=\s)(-cp|-classpath|--class-path)\s+[^\s$`~|&;<>()]+")
"""Java expands the wildcards in its class path itself."""

_SHELL_SYNTAX = re.compile(r"[|&;<>()$`*?\n]|(^|\s)~|^\w+=|^(cd|source|\.|exec|export|time|ulimit)\s")

_UNSPLIT_ENV = re.compile(r"\s*(?:\S*/)?env[ \t]+(?!-\w*S|--s)(\S+[ \t]+\S.*)")
"""Linux passes the rest of a `#!` line as one argument, which env splits only with -S or --split-string."""

_MACH_O = (b"\xcf\xfa\xed\xfe", b"\xca\xfe\xba\xbe")


def base_python() -> str:
    """Return the Python from which our virtual environment was created, or our own if there is none."""
    python = Path(sys.base_prefix, "bin", f"python{sys.version_info.major}.{sys.version_info.minor}")
    return str(python) if python.exists() else sys.executable


def shell_command(command: str) -> tuple[str, ...]:
    """Return the arguments that run a command in a shell, or () if it has no shell syntax other than quotes."""
    syntax = command.strip()
    for literal in (_INLINE_SCRIPT, _QUOTED, _CLASS_PATH):
        syntax = literal.sub("_", syntax)
    if not _SHELL_SYNTAX.search(syntax):
        return ()
    return shutil.which("bash") or "/bin/sh", "-c", command


def own_packages() -> tuple[str, ...]:
    """Return the folders in which the dependencies of Daadkvs are installed."""
    specs = map(find_spec, ("rpyc", "msgpack"))
    return tuple(sorted({str(Path(spec.origin).parents[1]) for spec in specs if spec and spec.origin}))


def imported_packages(sources: Collection[Path], packages: Collection[str]) -> list[str]:
    """List the packages in the folders *packages* that Python files import and don't bring along themselves."""
    names: set[str] = set()
    for source in sources:
        with suppress(OSError):  # a dangling link, or a folder
            for module, modules in _IMPORT.findall(source.read_bytes()):
                names.update(re.findall(r"(?:^|,)\s*(\w+)", (module or modules).decode()))
    names -= {source.parent.name if source.stem == "__init__" else source.stem for source in sources}
    names -= sys.stdlib_module_names
    return sorted(name for name in names if any(os.path.isdir(Path(folder, name)) for folder in packages))


def interpreter_of(script: Path) -> str:
    """Return the program that a script's `#!` line runs, or "" if it has no such line."""
    first, *arguments = (shebang(script) or "").split() or [""]
    if Path(first).name == "env":
        return next((argument for argument in arguments if argument[0] != "-" and "=" not in argument), first)
    return first


def execution_problem(program: Path) -> str:
    """Explain why a file can't be executed even with permission, or return "" if its first bytes look fine."""
    if (line := shebang(program)) is not None:
        interpreter = interpreter_of(program)
        if line.endswith("\r"):
            return f"its #! line has a Windows line ending (CR LF), so the CR becomes part of {interpreter!r}"
        if platform.system() == "Linux" and (unsplit := _UNSPLIT_ENV.match(line.rstrip())):
            return f"its #! line passes {unsplit[1]!r} to env as one argument on Linux; use env -S"
        if shutil.which(interpreter) or ("/" in interpreter and os.path.exists(program.parent / interpreter)):
            return ""
        return f"its #! line names {interpreter!r}, which is not on this machine"
    with program.open("rb") as file:
        start = file.read(512)
    if start.startswith(_MACH_O) and platform.system() != "Darwin":
        return "it was built for macOS"
    return "" if b"\0" in start else "it is not a binary, and has no first line such as #!/bin/sh"
