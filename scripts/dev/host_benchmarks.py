"""Benchmarks on several hosts.

The lab's hosts share this machine's cores, so these measure the cost of TLS, TCP and agents, not of a real network.
"""

import statistics
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from importlib.util import find_spec
from typing import NamedTuple

from scripts.dev.lab import why_no_lab
from scripts.dev.lab_ssh import ssh_lab, why_no_ssh
from scripts.dev.measure import Row, TimedMaster, cluster, compare_times, median, prints, puts, run_script, timed_master


class Place(NamedTuple):
    """Where a master runs: its wrapper command and its options."""

    prefix: tuple[str, ...]
    options: tuple[str, ...]


LOCAL = Place((), ())


def _unavailable() -> str | None:
    missing = [name for name in ("distributed", "cryptography") if find_spec(name) is None]
    return f"{' and '.join(missing)} are not installed" if missing else why_no_ssh() or why_no_lab()


@contextmanager
def _hosts(count: int, with_dask: bool = False) -> Iterator[Place]:
    """Create *count* lab hosts, reached over ssh or Dask."""
    from scripts.dev.lab_dask import dask_lab

    names = [f"host{number}" for number in range(count)]
    with dask_lab(names) if with_dask else ssh_lab(names) as made:
        yield Place(made.prefix, tuple(made.options))


def _ratio_row(name: str, lab: Place, measure: Callable[[Place], float], goal: float | None, times: int = 5) -> Row:
    return compare_times(f"{name}, against one machine", partial(measure, lab), partial(measure, LOCAL), goal, times)


@contextmanager
def _five_servers(place: Place, *options: str) -> Iterator[TimedMaster]:
    with timed_master(*options, *place.options, prefix=place.prefix) as master:
        master.do(cluster(5, 5) + "joinClient 99 0")
        yield master


def _first_answer(place: Place) -> float:
    start = time.perf_counter()
    with _five_servers(place):
        return time.perf_counter() - start


def _get(place: Place) -> float:
    with _five_servers(place) as master:
        return median(lambda: master.do(""), 500)


def _batched_puts(place: Place) -> float:
    with _five_servers(place) as master:
        return master.do(puts(20000, 1000, 16, 5))


def _stabilize(place: Place) -> float:
    with _five_servers(place, "--gossip-interval=0") as master:
        master.do(puts(4000, 4000, 800, 5))
        return master.do("stabilize")


def _few_new(place: Place) -> float:
    with _five_servers(place, "--gossip-interval=0") as master:
        master.do(puts(1000, 1000, 16, 5) + "stabilize")
        measured = []
        for _ in range(21):
            master.do(puts(10, 10, 16, 5))
            measured.append(master.do("stabilize") - master.do(""))
        return statistics.median(measured)


def hosts() -> list[Row]:
    """Measure 5 servers and 5 clients on 3 hosts, over ssh and Dask."""
    if reason := _unavailable():
        print(f"several hosts are not measured: {reason}", file=sys.stderr)
        return []
    return [*_three_hosts("3 hosts over ssh", False), *_three_hosts("3 hosts with Dask", True)]


def _three_hosts(name: str, with_dask: bool) -> Iterator[Row]:
    with _hosts(3, with_dask) as lab:
        yield _ratio_row(f"{name}: first answer of 5 servers", lab, _first_answer, None)
        yield _ratio_row(f"{name}: one get", lab, _get, 2.5)
        yield _ratio_row(f"{name}: 20,000 puts of 16 bytes, batched", lab, _batched_puts, 2)
        yield _ratio_row(f"{name}: stabilize of 5 with 4,000 new writes of 800 bytes", lab, _stabilize, 2)
        yield _ratio_row(f"{name}: stabilize of 5 with 10 new writes", lab, _few_new, 2)


def hosts_100() -> list[Row]:
    """Measure a full mesh of 100 servers and 100 clients on 4 hosts."""
    if reason := _unavailable():
        print(f"several hosts are not measured: {reason}", file=sys.stderr)
        return []
    script = cluster(100, 100) + puts(5000, 1000, 16, 100) + "stabilize\n" + prints(100)
    name = "4 hosts over ssh: 100 servers, 100 clients, fully connected, 5,000 puts, stabilize, print"
    with _hosts(4) as lab:
        return [_ratio_row(name, lab, lambda place: run_script(script, *place.options, prefix=place.prefix), 5, 1)]
