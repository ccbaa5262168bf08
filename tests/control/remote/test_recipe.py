"""The recipe by hand of docs/cluster.md works as it is written, on hosts with these names."""

from __future__ import annotations

import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tools.dev.driver import ROOT, run, wait_until
from tools.dev.lab import Lab, LabHost

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("clusters_can_be_had")]

NAMES = ("driver", "head", "alpha", "beta", "gamma")

ENVIRONMENT = ("env", f"PATH={Path(sys.executable).parent}:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin")
"""`dask` and `openssl` are found."""


def steps() -> list[tuple[str, str]]:
    """What is to be done in the recipe: (where, commands)."""
    text = (ROOT / "docs" / "cluster.md").read_text()
    (section,) = re.findall(r"^### By hand.*?(?=^##)", text, re.MULTILINE | re.DOTALL)
    found = re.findall(r"\bOn ([^.]*):\n\n((?:    .*\n|\n)+)", section)
    return [(where, re.sub("^    ", "", block, flags=re.MULTILINE)) for where, block in found]


@pytest.fixture
def lab() -> Iterator[Lab]:
    with Lab(NAMES) as lab:
        yield lab


def in_shell(commands: str) -> tuple[str, ...]:
    return *ENVIRONMENT, "bash", "-euc", commands


def start_dask(host: LabHost, commands: str, until: str) -> None:
    host.start(*in_shell(commands), log="/tmp/log")
    log = host.path("/tmp/log")
    wait_until(lambda: until in log.read_text(), f"{until!r} on {host.name}")


def follow_the_recipe(lab: Lab) -> tuple[str, ...]:
    """Start the cluster; returns the command that runs the tour there."""
    if shutil.which("openssl") is None:
        pytest.skip("no openssl")
    driver = lab["driver"]
    certificates, copies, scheduler, workers, master = steps()

    assert certificates[0] == "the driver"
    driver.do(*in_shell(certificates[1]))
    for name in NAMES:
        tls = f"daadkvs-tls/{name}"
        driver.do(*in_shell(f"cd && openssl verify -x509_strict -CAfile {tls}/ca.pem {tls}/me.pem"))

    assert copies[0] == "the driver"
    assert re.findall(r"scp \S+ (\S+) (\S+);?\n", copies[1]) == [("~/daadkvs-tls/$name", "$name:daadkvs-tls")]
    for name in NAMES[1:]:
        shutil.copytree(driver.path(f"/tmp/home/daadkvs-tls/{name}"), lab[name].path("/tmp/home/daadkvs-tls"))

    assert scheduler[0] == "head"
    start_dask(lab["head"], scheduler[1], "Scheduler at:")
    assert workers[0] == "alpha, on beta and on gamma"
    for name in ("alpha", "beta", "gamma"):
        start_dask(lab[name], workers[1], "Registered to:")

    assert master[0] == "the driver, in the checkout"
    return in_shell(f"exec 2>&1; cd {ROOT}\n" + master[1].replace("./master", f"{sys.executable} master.py"))


def test_the_recipe_by_hand(lab: Lab) -> None:
    printed = lab["driver"].do(*follow_the_recipe(lab))
    assert printed.encode() == run((ROOT / "examples" / "tour.txt").read_bytes()).stdout
    assert printed


def test_a_host_comes_back_after_dask_has_given_it_up(lab: Lab, request: pytest.FixtureRequest) -> None:
    """Dask does that after half a minute. The next run uses the host, and has no warning about it."""
    if not request.config.getoption("--hosts"):
        pytest.skip("tried with --hosts")
    *shell, tour = follow_the_recipe(lab)
    log, scheduler = lab["beta"].path("/tmp/log"), lab["head"].path("/tmp/log")
    lab["beta"].cut()
    wait_until(lambda: "Stopping worker" in log.read_text(), "the end of the worker", 120, 0.2)
    wait_until(lambda: "Remove worker" in scheduler.read_text(), "a scheduler without it", 120, 0.2)
    lab["beta"].join()
    wait_until(lambda: log.read_text().count("Registered to:") > 1, "another worker", 120, 0.2)
    lab["driver"].path("/tmp/places").write_text("0-99: beta\n")
    printed = lab["driver"].do(*shell, f"{tour.rstrip()} --place /tmp/places")
    assert printed.encode() == run((ROOT / "examples" / "tour.txt").read_bytes()).stdout
