"""The hosts of a run as users name them, and what can be done with them.

May live here: the list of `--hosts`, and what the two ways to start agents have in common. May not: those ways
(remote_hosts/ssh_hosts.py, remote_hosts/dask_cluster.py), and where a process runs (remote_hosts/placement.py).
"""

from __future__ import annotations

import re
from itertools import product
from typing import Any, NamedTuple, Protocol


class Found(NamedTuple):
    """A host: what it is called, and the address of the Dask worker there, if it has one."""

    name: str
    worker: str = ""

    @property
    def ip(self) -> str:
        """The IP address of that worker; empty without one."""
        return self.worker.rpartition("://")[2].rpartition(":")[0].strip("[]")


class Way(Protocol):
    """How agents get to hosts. Every method may block; several threads may call them at the same time."""

    def hosts(self) -> list[Found]:
        """The hosts that there are now. Raises EngineError."""

    def start_agent(self, host: Found, parcel: bytes) -> dict[str, Any]:
        """Start an agent (`agent_start.deliver`); returns what it says of itself. Raises EngineError."""

    def end_agent(self, host: Found) -> None:
        """Have the agent that was started last on a host killed, also if it is still being started. Raises nothing."""

    def end(self) -> None:
        """End what is here of all this: the agents have ended, as far as they can be reached. Raises nothing."""


def natural(name: str) -> list[str | int]:
    """A key by which hosts are sorted, so that worker-2 comes before worker-10."""
    return [int(part) if part.isdigit() else part for part in re.split("([0-9]+)", name)]


MOST_IN_RANGE = 10_000
"""How many hosts a range may stand for."""


def host_names(text: str) -> list[str]:
    """The hosts in a list such as `alpha,me@beta` or, as Slurm writes it, `node[01-03,07],gpu1`; each once.

    Commas, blanks and line ends separate them. Raises ValueError.
    """
    names: dict[str, None] = {}
    for word in re.split(r"[,\s]+(?![^\[\]]*\])", text):
        literals = re.split(r"\[([^\[\]]*)\]", word)  # what is in brackets has the odd places
        if re.search(r"[\[\]]", "".join(literals[::2])):
            raise ValueError(f"not a host, or a range of hosts: {word!r}")
        parts = [_numbers(part) if place % 2 else [part] for place, part in enumerate(literals)]
        names |= dict.fromkeys(map("".join, product(*parts)))
    names.pop("", None)
    for name in names:
        if name.startswith("-"):
            raise ValueError(f"not a host: {name!r}")
    if not names:
        raise ValueError("no host is named")
    return list(names)


def _numbers(ranges: str) -> list[str]:
    """The numbers in `01-03,07`, with their leading zeros. Raises ValueError."""
    numbers = []
    for part in ranges.split(","):
        match = re.fullmatch(r"([0-9]{1,18})(?:-([0-9]{1,18}))?", part)
        first, last = (int(match[1]), int(match[2] or match[1])) if match else (0, -1)
        if match is None or not 0 <= last - first < MOST_IN_RANGE:
            raise ValueError(f"not a range of hosts: [{ranges}]")
        numbers += [f"{number:0{len(match[1])}}" for number in range(first, last + 1)]
    return numbers
