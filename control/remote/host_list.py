"""Parsers for the host list of `--hosts` and the placement file of `--place`."""

import math
import os
import re
from collections.abc import Callable, Iterable
from itertools import product
from pathlib import Path

from base.system.display import shown
from base.system.text import NotTextError, clean, read_file

MAX_HOSTS = 10_000
MAX_FILE_BYTES = 1 << 20


def _parse_file[T](path: str | Path, parse: Callable[[str], T]) -> T:
    """Read and parse a text file or pipe. Raises ValueError with the path in the message."""
    try:
        return parse(clean(read_file(path, MAX_FILE_BYTES)).decode("utf-8", "replace"))
    except OSError as error:
        raise ValueError(f"{path}: {error.strerror}") from error
    except (ValueError, NotTextError) as error:
        raise ValueError(f"{path}: {error}") from error


# -- --hosts -----------------------------------------------------------------------------------------------

_WORD = re.compile(r"(?:\[[^\[\]]*\]|[^,\s])+")
"""A host or a range of hosts. Commas inside brackets don't end it."""

_MPI_OPTION = re.compile(r"\s(?:slots|max[-_]slots|cpu|count)\s*=\s*[0-9]+")
"""A process count in an MPI host file. Daadkvs ignores it."""


def read_hosts(argument: str) -> list[str]:
    """Return the hosts named by the argument of `--hosts`: a list, a file or a pipe. Raises ValueError."""
    path = os.path.expanduser(argument)
    looks_like_path = "/" in argument and "ssh://" not in argument
    if looks_like_path or (os.path.exists(path) and not os.path.isdir(path)):
        return _parse_file(path, parse_hosts)
    try:
        return parse_hosts(argument)
    except ValueError as error:
        raise ValueError(f"--hosts: {error}") from error


def parse_hosts(text: str) -> list[str]:
    """Return the distinct hosts in a list such as `alpha,me@beta` or Slurm's `node[01-03,07],gpu1`.

    Commas and whitespace separate hosts, and `#` starts a comment. Raises ValueError.
    """
    names: dict[str, None] = {}
    for line in text.splitlines():
        words = _WORD.findall(_MPI_OPTION.sub("", line.partition("#")[0]))
        if len(words) > 1 and words[1].isdecimal() and not words[0].isdecimal():
            # ssh would take the 4 of `alpha 4` for the address 0.0.0.4.
            raise ValueError(f"not a host: {words[1]!r}; leave out the process count after {words[0]!r}")
        for word in words:
            names |= dict.fromkeys(_expand(word))
            _check_count(len(names))
    for name in names:
        _check_name(name)
    if not names:
        raise ValueError("the list of hosts is empty")
    return list(names)


def _check_name(name: str) -> None:
    host = name.rpartition("@")[2]
    if name.startswith("-") or not name.isprintable() or "" in host.removesuffix(".").split("."):
        raise ValueError(f"not a host: {name!r}")
    if "=" in host:
        raise ValueError(f"not a host: {name!r}; put the settings for a host in ~/.ssh/config")
    if host.count(":") == 1 and not name.startswith("ssh://"):
        bare = name.rpartition(":")[0]
        raise ValueError(
            f"not a host: {name!r}; write {bare} without a process count, or ssh://{bare}:PORT for another port"
        )


def _check_count(count: int) -> None:
    if count > MAX_HOSTS:
        raise ValueError(f"more than {MAX_HOSTS:,} hosts")


def _expand(word: str) -> Iterable[str]:
    """Expand the bracketed ranges in a word. Raises ValueError."""
    parts = re.split(r"\[([^\[\]]*)\]", word)  # the contents of brackets are at odd indexes
    if re.search(r"[\[\]]", "".join(parts[::2])):
        raise ValueError(f"not a host, or a range of hosts: {word!r}")
    choices = []
    for index, part in enumerate(parts):
        choices.append(_numbers(part) if index % 2 else [part])
        _check_count(math.prod(map(len, choices)))
    return map("".join, product(*choices))


def _numbers(ranges: str) -> list[str]:
    """Expand `01-03,07`, keeping leading zeros. Raises ValueError."""
    numbers: list[str] = []
    for part in ranges.split(","):
        match = re.fullmatch(r"([0-9]{1,18})(?:-([0-9]{1,18}))?", part)
        span = range(int(match[1]), int(match[2] or match[1]) + 1) if match else range(0)
        if not match or not span:
            raise ValueError(f"not a range of hosts: [{ranges}]")
        _check_count(len(numbers) + len(span))
        numbers += [f"{number:0{len(match[1])}}" for number in span]
    return numbers


def natural_key(name: str) -> list[str | int]:
    """Return a sort key that puts worker-2 before worker-10."""
    return [int(part) if index % 2 else part for index, part in enumerate(re.split("([0-9]+)", name))]


# -- --place -----------------------------------------------------------------------------------------------

_RULE = re.compile(r"(\d{1,18})\s*(?:-\s*(\d{1,18})\s*)?:\s*(\S.*)", re.ASCII)


class PlacementRules:
    """The hosts that the user has chosen for particular ids. Later rules override earlier ones."""

    def __init__(self, text: str = "") -> None:
        """Parse lines `ID: HOST` and `FIRST-LAST: HOST`. Raises ValueError with the line number in the message."""
        self._rules: list[tuple[range, str]] = []
        for number, line in enumerate(text.splitlines(), 1):
            rule = re.sub(r"(^|\s)#.*", "", line).strip()  # a Dask worker may be named `node#1`
            if not rule:
                continue
            match = _RULE.fullmatch(rule)
            if match is None:
                expected = "`ID: HOST` or `FIRST-LAST: HOST`"
                raise ValueError(f"line {number}: not of the form {expected}: {shown(rule.encode())}")
            first, last = int(match[1]), int(match[2] or match[1])
            if last < first:
                raise ValueError(f"line {number}: the range {first}-{last} is empty")
            self._rules.append((range(first, last + 1), match[3]))

    @classmethod
    def read(cls, path: Path) -> PlacementRules:
        """Read a placement file. Raises ValueError."""
        return _parse_file(path, cls)

    def host_of(self, node_id: int) -> str | None:
        """Return the host chosen for a server or client, if any."""
        return next((host for ids, host in reversed(self._rules) if node_id in ids), None)
