"""Runs the Dask recipes of docs/cluster.md as written, on lab hosts."""

import os
import re
import shutil
import ssl
import sys
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path

import pytest

from scripts.dev.driver import ROOT, run, wait_until
from scripts.dev.lab import Lab, LabHost
from scripts.dev.lab_ssh import FOLDER, SshCluster, why_no_ssh

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("needs_dask_lab")]

NAMES = ("driver", "head", "alpha", "beta", "gamma")

ENVIRONMENT = ("env", f"PATH={Path(sys.executable).parent}:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin")
"""Puts `dask` and `openssl` on the PATH."""

LAB_SSH = f"""
ssh() {{ command ssh -F {FOLDER}/config "$@"; }}
scp() {{ command scp -F {FOLDER}/config "$@"; }}
"""
"""Makes ssh and scp use the lab's keys."""

SLURM_CONF = """\
ClusterName=lab
SlurmctldHost=head
SlurmUser=root
AuthInfo=socket=/tmp/slurm/munge.socket
StateSaveLocation=/tmp/slurm
SlurmdSpoolDir=/tmp/slurm/spool
SlurmctldPidFile=/tmp/slurm/slurmctld.pid
SlurmdPidFile=/tmp/slurm/slurmd.pid
ProctrackType=proctrack/pgid
SelectType=select/cons_tres
SlurmdParameters=config_overrides
SchedulerParameters=batch_sched_delay=0,sched_interval=1
NodeName=head CPUs=6 RealMemory=16000
PartitionName=all Nodes=head Default=YES
"""
"""One node, which claims to have room for the recipe's three jobs."""

START_SLURM = """
cd /tmp/slurm
export SLURM_CONF=$PWD/slurm.conf
mungekey --create --keyfile munge.key
munged --force --key-file munge.key --socket $PWD/munge.socket --pid-file pid --log-file munge.log --seed-file seed
mount -t tmpfs tmpfs /sys/fs/cgroup # This host's Slurm must leave the machine's control groups alone.
echo CgroupPlugin=cgroup/v1 > cgroup.conf # The plugin for version 2 needs systemd.
slurmctld -D & slurmd -D & wait
"""

CLOSE_ABRUPTLY = """
import socket, ssl, sys

context = ssl.create_default_context(cafile="ca.pem")
context.check_hostname = False
context.options |= ssl.OP_IGNORE_UNEXPECTED_EOF
context.load_cert_chain("me.pem", "me.key")
with context.wrap_socket(socket.create_connection(tuple(sys.argv[1].split(":")), 60)) as sock:
    sock.recv(1)
    socket.socket.shutdown(sock, socket.SHUT_WR)
    while sock.recv(1 << 16):
        pass
"""


def assert_ignores_unexpected_eof(host: LabHost, certificate: str, scheduler: str) -> None:
    """Otherwise the scheduler sends an alert. If that write fails, its error later hits a healthy connection.

    That happens only with OpenSSL 3.4 or later. An earlier one may not even know the recipes' setting.
    """
    if ssl.OPENSSL_VERSION_INFO >= (3, 4):
        host.do("env", "-C", f"/tmp/home/daadkvs-tls/{certificate}", sys.executable, "-c", CLOSE_ABRUPTLY, scheduler)


def section(title: str) -> str:
    text = (ROOT / "docs" / "cluster.md").read_text()
    (found,) = re.findall(rf"^### {title}.*?(?=^##)", text, re.MULTILINE | re.DOTALL)
    return found


def steps() -> list[tuple[str, str]]:
    """Extract the recipe's steps as (host, commands)."""
    return re.findall(r"\bOn ([^.]*):\n\n```sh\n(.*?)```", section("Manual setup"), re.DOTALL)


@pytest.fixture
def lab() -> Iterator[Lab]:
    if shutil.which("openssl") is None:
        pytest.skip("no openssl")
    with Lab(NAMES) as lab:
        yield lab


def in_shell(commands: str) -> tuple[str, ...]:
    return *ENVIRONMENT, "bash", "-euc", commands


def start_dask(host: LabHost, commands: str, until: str) -> None:
    host.start(*in_shell(commands), log="/tmp/log")
    log = host.path("/tmp/log")
    wait_until(lambda: until in log.read_text(), f"{until!r} on {host.name}")


def start_slurm(host: LabHost) -> set[int]:
    """Start Slurm's controller and node on a host, and return their ports."""
    host.path("/tmp/slurm").mkdir()
    host.path("/tmp/slurm/slurm.conf").write_text(SLURM_CONF)
    host.start(*in_shell(START_SLURM), log="/tmp/slurm/log")
    wait_until(lambda: len(host.listening()) == 2, "Slurm")
    return {listener.port for listener in host.listening()}


def follow_the_recipe(lab: Lab) -> tuple[str, ...]:
    """Start the cluster, and return the command that runs the tour on it."""
    driver = lab["driver"]
    certificates, copies, scheduler, workers, master = steps()

    assert certificates[0] == "the driver"
    driver.do(*in_shell(certificates[1]))
    for name in NAMES:
        tls = f"daadkvs-tls/{name}"
        driver.do(*in_shell(f"cd && openssl verify -x509_strict -CAfile {tls}/ca.pem {tls}/me.pem"))

    assert copies[0] == "the driver"
    if reason := why_no_ssh():
        pytest.skip(f"ssh is unavailable: {reason}")
    ssh = SshCluster(lab, (), "driver")
    for name in NAMES[1:]:
        ssh.start_server(lab[name], "Subsystem sftp /usr/lib/openssh/sftp-server\n")
        ssh.on_login(lab[name], "cd /tmp/home")
    driver.do(*in_shell(LAB_SSH + copies[1]))
    driver.do(*in_shell(certificates[1] + LAB_SSH + copies[1]))  # a renewal must replace what the hosts have

    assert scheduler[0] == "head"
    start_dask(lab["head"], scheduler[1], "Scheduler at:")
    assert workers[0] == "alpha, beta and gamma"
    for name in ("alpha", "beta", "gamma"):
        start_dask(lab[name], workers[1], "Registered to:")

    assert master[0] == "the driver, in the checkout"
    return in_shell(f"exec 2>&1; cd {ROOT}\n" + master[1].replace("./master", f"{sys.executable} master.py"))


def test_manual_setup(lab: Lab) -> None:
    printed = lab["driver"].do(*follow_the_recipe(lab))
    assert printed.encode() == run((ROOT / "examples" / "tour.txt").read_bytes()).stdout
    assert printed
    assert_ignores_unexpected_eof(lab["driver"], "driver", "head:8786")


@pytest.mark.skipif(find_spec("dask_jobqueue") is None, reason="needs tests/requirements-slurm.txt")
@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("slurmd"), reason="needs root and Slurm")
def test_slurm_recipe(lab: Lab) -> None:
    """A real Slurm with one node runs the jobs. No dashboard may be exposed."""
    head = lab["head"]
    head.do("ip", "route", "add", "default", "dev", "eth0")  # Dask finds its own address by the default route
    head.do(*in_shell(steps()[0][1].replace(" ".join(NAMES), "all")))
    slurm_ports = start_slurm(head)
    python, recipe = re.findall(r"```\w+\n(.*?)```", section("Slurm"), re.DOTALL)
    program = recipe.replace("/home/me", "/tmp/home") + "import signal; signal.pause()\n"
    head.path("/tmp/recipe.py").write_text(program)
    start_dask(head, f"SLURM_CONF=/tmp/slurm/slurm.conf {python.strip()} -u recipe.py", "tls://")

    def job_output() -> str:
        return "".join(path.read_text() for path in head.path("/tmp").glob("slurm-*.out"))

    wait_until(lambda: job_output().count("Registered to:") == 3, "the workers", 120, 0.2)
    log = job_output()
    tls_ports = {int(port) for port in re.findall(r"tls://[\d.]+:(\d+)", log)}
    assert {listener.port for listener in head.listening()} <= tls_ports | slurm_ports
    assert_ignores_unexpected_eof(head, "all", re.search(r"Registered to: +tls://(\S+)", log)[1])


@pytest.mark.search
def test_worker_restarts_after_outage(lab: Lab) -> None:
    """Dask drops the worker after 30 s. The recipe's loop replaces it, and the next run uses the host."""
    *shell, tour = follow_the_recipe(lab)
    log, scheduler = lab["beta"].path("/tmp/log"), lab["head"].path("/tmp/log")
    lab["beta"].cut()
    wait_until(lambda: "Stopping worker" in log.read_text(), "the end of the worker", 120, 0.2)
    wait_until(lambda: "Remove worker" in scheduler.read_text(), "a scheduler without it", 120, 0.2)
    lab["beta"].reconnect()
    wait_until(lambda: log.read_text().count("Registered to:") > 1, "another worker", 120, 0.2)
    lab["driver"].path("/tmp/places").write_text("0-99: beta\n")
    printed = lab["driver"].do(*shell, f"{tour.rstrip()} --place /tmp/places")
    assert printed.encode() == run((ROOT / "examples" / "tour.txt").read_bytes()).stdout
