"""Make sure that a program runs in an interpreter that has Daadkvs's dependencies.

Every entry point calls `enter` before its other imports:

    sys.path.insert(0, os.path.dirname(os.path.realpath(__file__)))  # python -P omits it

    from base import environment

    environment.enter(__name__)

This module and the entry points must parse in Python 3.8, so that they can tell users that their `python3` is too old.
This module imports only `os` and `sys` until it knows that PYTHONPATH can't shadow the standard library.
"""

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from types import TracebackType
    from typing import NoReturn

OLDEST = (3, 14)
"""The oldest supported Python."""

OPTIONAL = {"setproctitle": "process titles", "prompt_toolkit": "line editing", "tqdm": "the progress bar"}
"""The packages that the master can do without, and what they provide."""

PACKAGES = ("rpyc", "msgpack", *OPTIONAL)
"""The packages that an installation brings."""

_OLDEST_VERSIONS = {"rpyc": (6, 0), "msgpack": (1, 0)}
"""Older versions can be imported, but fail in use."""

_EXTRAS = (
    "chardet",
    "cryptography",
    "dask",
    "distributed",
    "hypothesis",
    "junitparser",
    "matplotlib",
    "mkdocs",
    "playwright",
)
"""The packages that only some options and tools import."""

_SETTINGS = ("MSGPACK_", "RPYC_", "SPT_", "TQDM_")
"""Prefixes of the environment variables that configure dependencies (SPT_ is setproctitle)."""

removed_variables: "dict[str, str]" = {}
"""Those that `enter` has removed from the environment. A user's own program may need them."""

_OUT_OF_MEMORY = "could not be started: out of memory"

_MAKE = "run `make` to set up .venv and ./master"

ROOT = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
"""The folder that contains master.py: the checkout, or daadkvs/app/ in an installation."""

_VENV = os.path.join(ROOT, ".venv")
_VENV_PYTHON = os.path.join(_VENV, "bin", "python")

_LIBRARIES = ("lib", "lib64")
"""Fedora, RHEL and SUSE keep compiled packages in the second."""

_RESTARTED = "DAADKVS_RESTARTED"
"""An environment variable that tells a program that it has just been restarted into .venv."""

IS_CHECKOUT = os.path.exists(os.path.join(ROOT, "daadkvs.py"))
"""False in an installation, where this code is in daadkvs/app/ (see pyproject.toml)."""


def enter(name: str, packages: "Iterable[str]" = PACKAGES, pause_gc: bool = False) -> None:
    """Restart the program, if necessary, so that it has *packages* and ignores Python's environment variables.

    A virtual environment that has the packages is used as it is. Otherwise the checkout's .venv is preferred if it has
    the required ones, since a system Python may have other versions. If this Python can't run the program, a .venv
    that make has set up is tried in any case. Exits with an error if a package that is not `OPTIONAL` can't be found,
    or if memory is low.

    *name* is the caller's `__name__`. Neither a module that was merely imported nor one that `is_hosted` is restarted.
    *pause_gc* turns the garbage collector off, since imports create no garbage. The program must turn it on again.
    """
    install_directory = os.path.dirname(os.path.dirname(ROOT))
    if not IS_CHECKOUT and install_directory not in map(os.path.realpath, sys.path):
        sys.path.insert(1, install_directory)  # `pip install --target` puts the dependencies there
    if name != "__main__":
        return
    may_restart = not os.environ.pop(_RESTARTED, "") and not is_hosted() and _has_other_venv()
    if sys.version_info < OLDEST:
        if may_restart and (venv_has(packages) or _is_stamped()):
            _restart_in_venv()
        remedy = _MAKE if IS_CHECKOUT else advice()
        _fail("Daadkvs needs Python {}.{} or later, not {}.{}; {}".format(*OLDEST, *sys.version_info[:2], remedy))
    if is_hosted():
        _join_host(packages)
        return
    if may_restart and packages and sys.prefix == sys.base_prefix and venv_has(packages):
        _restart_in_venv()  # first, because whatever is imported here must be imported again
    if not sys.flags.ignore_environment and any(variable.startswith("PYTHON") for variable in os.environ):
        _restart(sys.executable)
    for variable in [variable for variable in os.environ if variable.startswith(_SETTINGS)]:
        removed_variables[variable] = os.environ.pop(variable)
    if _memory_is_low():  # if it runs out during an import, Python may print fragments of errors, or never return
        _fail(_OUT_OF_MEMORY)
    sys.excepthook = _report_startup_error
    import gc
    import signal

    if pause_gc:
        gc.disable()
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # a Ctrl-C must not show a traceback
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])  # deliver a Ctrl-C that arrived during start-up
    missing = set(_missing(packages))
    if missing:
        if may_restart and (venv_has(packages) or (missing.difference(OPTIONAL) and _is_stamped())):
            _restart_in_venv()
        _require(packages)


def _missing(packages: "Iterable[str]") -> "list[str]":
    from importlib.machinery import PathFinder  # lighter than importlib.util

    return [package for package in packages if not PathFinder.find_spec(package)]


def _require(packages: "Iterable[str]") -> None:
    missing = _missing(package for package in packages if package not in OPTIONAL)
    if missing:
        _fail(f"required packages are missing: {', '.join(missing)}; {advice(missing)}")


def require_versions(*packages: str) -> None:
    """Exit with an error if one of these packages is too old. Pass only packages that the program imports anyway."""
    for package in packages:
        module, oldest = __import__(package), _OLDEST_VERSIONS[package]
        version = getattr(module, "__version__", None) or module.version  # a string or a tuple
        parts = version.split(".") if isinstance(version, str) else [str(part) for part in version]
        if all(map(str.isdecimal, parts[:2])) and tuple(map(int, parts[:2])) < oldest:
            found = f"{'.'.join(parts)} (in {module.__path__[0]})"
            _fail("Daadkvs needs {} {}.{} or later, not {}; {}".format(package, *oldest, found, advice()))


def describe_missing_optional() -> str:
    """Say which `OPTIONAL` packages are missing, or return "" if none is."""
    missing = [f"{package} for {OPTIONAL[package]}" for package in _missing(OPTIONAL)]
    return f"optional packages are missing: {', '.join(missing)}; {advice()}" if missing else ""


def is_hosted() -> bool:
    """Return whether another program, such as pdb or Jupyter, runs this one in its own process."""
    frame = sys._getframe()
    while frame.f_back is not None and frame.f_code.co_name != "<module>":
        frame = frame.f_back
    while frame.f_back is not None and frame.f_back.f_globals.get("__name__") == "runpy":  # python -m
        frame = frame.f_back
    return frame.f_back is not None


def _join_host(packages: "Iterable[str]") -> None:
    """Use the host's packages, or else those in .venv, if they are for the same version of Python."""
    if _missing(packages):
        version = "python{}.{}".format(*sys.version_info)
        sys.path[1:1] = [os.path.join(_VENV, library, version, "site-packages") for library in _LIBRARIES]
    _require(packages)


def _report_startup_error(kind: "type[BaseException]", error: BaseException, traceback: "TracebackType | None") -> None:
    """Report a failed import of a dependency, or too little memory, in one line instead of a traceback."""
    if isinstance(error, MemoryError) or _memory_is_low():
        _fail(_OUT_OF_MEMORY)
    if isinstance(error, ImportError) and is_about_dependency(error):
        _fail(culprit(error))
    owner = str(getattr(getattr(error, "obj", None), "__name__", "")).partition(".")[0]
    if isinstance(error, AttributeError) and owner in PACKAGES:  # `import package` worked, but it is another version
        _fail(culprit(ImportError(str(error), name=owner)))
    sys.__excepthook__(kind, error, traceback)


def _memory_is_low() -> bool:
    """Check for a lack of memory, which can also surface as an ImportError, an OSError or a SystemError."""
    try:
        bytes(32 << 20)  # more than the master's imports need; the pages are never touched
    except MemoryError:
        return True
    return False


def _has_other_venv() -> bool:
    """Check whether .venv has a Python that is not the running one."""
    here, there = (os.path.realpath(os.path.dirname(path)) for path in (sys.executable, _VENV_PYTHON))
    return here != there and os.access(_VENV_PYTHON, os.X_OK)


def _is_stamped() -> bool:
    """Check whether make has completed .venv."""
    return os.path.exists(os.path.join(_VENV, "ready"))


def _restart_in_venv() -> "NoReturn":
    os.environ[_RESTARTED] = "1"  # so that a Python that leads out of .venv again can't cause a loop
    _restart(_VENV_PYTHON)


def venv_has(packages: "Iterable[str]") -> bool:
    """Guess, without starting it, whether .venv's Python is new enough and has the required ones of *packages*."""
    folders = _venv_package_folders()
    found = {name.partition("-")[0] for folder in folders for name in _names_in(folder)}  # or NAME-1.0.dist-info
    return bool(folders) and all(package in found or package in OPTIONAL for package in packages)


def _venv_package_folders() -> "list[str]":
    """Find where .venv's Python looks for packages. Return [] if it is too old."""
    real_python = os.path.realpath(_VENV_PYTHON)
    minor = _minor_version(os.path.basename(real_python))  # after an upgrade, lib/ has the previous version's folder
    folders = [
        os.path.join(_VENV, library, name, "site-packages")
        for library in _LIBRARIES
        for name in _names_in(os.path.join(_VENV, library))
        if _minor_version(name) >= OLDEST[1] and minor in (0, _minor_version(name))
    ]
    if folders and sys.prefix == sys.base_prefix and real_python == os.path.realpath(sys.executable):
        try:
            with open(os.path.join(_VENV, "pyvenv.cfg"), "rb") as settings:
                if b"include-system-site-packages = true" in settings.read():
                    folders += sys.path
        except OSError:
            return []  # without this file, Python ignores .venv/lib
    return folders


def _minor_version(name: str) -> int:
    """Return 15 for a name such as python3.15 or python3.15t, and 0 for one without a version."""
    return int("".join(filter(str.isdecimal, name.partition("3.")[2][:2])) or 0)


def _names_in(folder: str) -> "list[str]":
    try:
        return os.listdir(folder)
    except OSError:
        return []


def is_about_dependency(error: ImportError) -> bool:
    """Return whether an import failed because of the installation or the machine, and not of a slip in this code."""
    modules, traceback = [error.name or ""], error.__traceback__
    while traceback is not None:  # a dependency may be missing one of its own
        modules.append(traceback.tb_frame.f_globals.get("__name__", ""))
        traceback = traceback.tb_next
    is_not_built = isinstance(error, ModuleNotFoundError) and error.name in sys.stdlib_module_names  # such as _ssl
    return is_not_built or _memory_is_low() or any(name.partition(".")[0] in PACKAGES + _EXTRAS for name in modules)


def culprit(error: ImportError) -> str:
    """Explain an import error: the package is missing, an incompatible one was found, or memory ran out."""
    if _memory_is_low():
        return _OUT_OF_MEMORY
    from importlib.util import find_spec

    package = (error.name or "").partition(".")[0]
    spec = find_spec(package) if package else None
    if spec is None:
        problem = f"the package {package} is missing"
    else:
        where = spec.origin or ", ".join(spec.submodule_search_locations or ["?"])
        problem = f"the package {package} in {where} is incompatible: {error}"
    return f"{problem}; {advice()}"


def advice(missing: "Iterable[str]" = ()) -> str:
    """Return the remedy for missing packages. Pass their names if some may not be in `PACKAGES`."""
    if not IS_CHECKOUT:
        return "reinstall Daadkvs"
    if all(package in PACKAGES for package in missing):
        return f"{_MAKE}, or `pip install -r requirements.txt` in a virtual environment"
    return "run `make check` to add them to .venv"


def python_command(python: "str | None" = None) -> "list[str]":
    """Return the start of a command that runs one of our programs, by default with this interpreter.

    -E ignores Python's environment variables. PYTHONNOUSERSITE is among them, so -s keeps the user's packages hidden.
    """
    return [python or sys.executable, "-E", *(["-s"] if sys.flags.no_user_site else [])]


def _restart(python: str) -> "NoReturn":
    """Restart the program with `python -E`, blocking Ctrl-C until it calls `enter` again."""
    import _signal  # type: ignore[import-not-found]  # PYTHONPATH may still shadow `signal`

    _signal.pthread_sigmask(_signal.SIG_BLOCK, [_signal.SIGINT])
    arguments = sys.orig_argv[1:] if hasattr(sys, "orig_argv") else sys.argv  # new in Python 3.10
    try:
        os.execv(python, [*python_command(python), *arguments])
    except OSError as error:
        _fail(f"{python}: {error.strerror}; {advice()}")


def _fail(message: str) -> "NoReturn":
    try:
        os.write(2, f"error: {message}\n".encode("utf-8", "surrogateescape"))
    except OSError:
        pass  # stderr is closed
    sys.exit(2)
