"""The options of --engine: what is wrong with them is told in one line, and nothing is started."""

from __future__ import annotations

import re
import socket
import ssl
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tools.dev.driver import LIMIT_SECONDS, ROOT, run

pytestmark = pytest.mark.long

if TYPE_CHECKING:
    from tools.dev.lab_cluster import Files

TLS = ("--engine", "dask:tls://127.0.0.1:1")
TCP = ("--engine", "dask:tcp://127.0.0.1:1")
FILES = ("--tls-ca", "/dev/null", "--tls-cert", "/dev/null", "--tls-key", "/dev/null")


@pytest.mark.parametrize(
    ("options", "told"),
    [
        (
            ("--engine", "ray:tls://127.0.0.1:1"),
            "--engine: not of the form dask:tls://HOST:PORT: 'ray:tls://127.0.0.1:1'",
        ),
        (("--engine", "tls://127.0.0.1:1"), "--engine: not of the form dask:tls://HOST:PORT: 'tls://127.0.0.1:1'"),
        (
            ("--engine", "dask:tls://127.0.0.1"),
            "--engine: not of the form dask:tls://HOST:PORT: 'dask:tls://127.0.0.1'",
        ),
        (TLS, "--tls-ca: needed for this --engine, whose scheduler is reached by TLS"),
        ((*TLS, *FILES[:4]), "--tls-key: needed for this --engine, whose scheduler is reached by TLS"),
        ((*TCP, *FILES, "--insecure-engine"), "--tls-ca: this --engine has a scheduler without TLS"),
        (FILES[:2], "--tls-ca: only with --engine"),
        (("--insecure-engine",), "--insecure-engine: only with --engine"),
        (("--place", "/dev/null"), "--place: only with --hosts or --engine"),
        (("--hosts", "alpha", *TLS, *FILES), "--hosts: not allowed with argument --engine"),
        ((*TLS, *FILES, "--host-timeout", "0.5"), "--host-timeout: must be at least 1"),
    ],
)
def test_options_that_do_not_fit_together(options: tuple[str, ...], told: str) -> None:
    result = run("", *options)
    assert (result.stdout, result.status) == (b"", 2)
    assert result.stderr.endswith(f": error: argument {told}\n")


def test_a_scheduler_without_tls_takes_an_option_that_says_so() -> None:
    result = run("", *TCP)
    assert result.status == 2
    assert "anybody in the network can use a scheduler without TLS" in result.stderr
    assert "--insecure-engine allows that" in result.stderr


@pytest.mark.parametrize(
    ("hosts", "told"),
    [
        ("alpha[1", "--hosts: not a host, or a range of hosts: 'alpha[1'"),
        ("hosts.txt", "hosts.txt: not a range of hosts: [x]"),
    ],
)
def test_hosts_that_are_none(hosts: str, told: str, tmp_path: Path) -> None:
    (tmp_path / "hosts.txt").write_text("# a comment\nalpha[x]\n")
    result = run("", "--hosts", hosts, cwd=tmp_path)
    assert (result.stderr, result.status) == (f"error: {told}\n", 2)


def test_a_file_that_is_missing(tmp_path: Path) -> None:
    missing = str(tmp_path / "ca.pem")
    result = run("", *TLS, "--tls-ca", missing, *FILES[2:])
    assert (result.stderr, result.status) == (f"error: {missing}: No such file or directory\n", 2)


WITHOUT = """
import sys
sys.modules[sys.argv.pop(1)] = None  # an import of it fails
import master
sys.exit(master.main())
"""


@pytest.mark.parametrize("package", ["cryptography", "distributed"])
def test_a_package_that_is_missing(package: str) -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    command = [sys.executable, "-c", WITHOUT, package, *TCP, "--insecure-engine"]
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=LIMIT_SECONDS, cwd=ROOT, check=False
    )
    told = f"error: --engine needs the package {package}, which is missing; `pip install .[cluster]` installs it\n"
    assert (done.stdout, done.stderr, done.returncode) == ("", told, 2)


@contextmanager
def listening(handle: Callable[[socket.socket], object]) -> Iterator[int]:
    """A port of this machine where *handle* is called with each connection, which it closes."""
    listener = socket.create_server(("127.0.0.1", 0))

    def accept() -> None:
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            handle(connection)

    thread = threading.Thread(target=accept)
    thread.start()
    try:
        yield listener.getsockname()[1]
    finally:
        listener.shutdown(socket.SHUT_RDWR)
        thread.join()
        listener.close()


@pytest.mark.parametrize("told", ["no host can have this name", "Connection refused"])
def test_a_scheduler_that_is_not_there(told: str) -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    name = "127.0.0.1" if told == "Connection refused" else "a..b"
    result = run("joinServer 0\n", "--engine", f"dask:tcp://{name}:{port}", "--insecure-engine")
    assert (result.stdout, result.status) == (b"", 2)
    assert result.stderr == f"error: tcp://{name}:{port}: {told}\n"


def test_a_scheduler_that_closes_connections() -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    with listening(lambda connection: connection.close()) as port:
        result = run("joinServer 0\n", "--engine", f"dask:tcp://127.0.0.1:{port}", "--insecure-engine")
    assert (result.stdout, result.status) == (b"", 2)
    assert re.fullmatch(rf"error: tcp://127.0.0.1:{port}: .*(closed|reset).*\n", result.stderr)


@pytest.mark.parametrize(
    ("scheduler_by", "driver_by", "told"),
    [
        ("another", "the usual", "its certificate is not valid: unable to get local issuer certificate"),
        ("the usual, expired", "the usual", "its certificate is not valid: certificate has expired"),
        ("the usual", "another", "it does not accept the certificate of --tls-cert: tlsv1 alert unknown ca"),
        ("the usual", "the usual, expired", "it does not accept .* --tls-cert: sslv3 alert certificate expired"),
    ],
)
def test_a_certificate_that_is_not_accepted(scheduler_by: str, driver_by: str, told: str, tmp_path: Path) -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    pytest.importorskip("cryptography", reason="needs scripts/requirements-cluster.txt")
    from tools.dev.lab_cluster import Authority

    authorities = {"the usual": Authority("the usual"), "another": Authority("another")}

    def certify(name: str, by: str) -> Files:
        folder = tmp_path / name
        folder.mkdir()
        authority, _, state = by.partition(", ")
        return authorities[authority].certify(name, "127.0.0.1", folder, str(folder), state == "expired")

    trusted = certify("trusted", "the usual").authority
    scheduler, driver = certify("scheduler", scheduler_by), certify("driver", driver_by)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=trusted)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_cert_chain(scheduler.certificate, scheduler.key)

    def handle(connection: socket.socket) -> None:
        with connection.dup() as same, suppress(OSError):
            with suppress(OSError):
                context.wrap_socket(connection, server_side=True).close()
            while same.recv(1 << 16):  # until the other side has read why
                pass

    with listening(handle) as port:
        files = ("--tls-ca", trusted, "--tls-cert", driver.certificate, "--tls-key", driver.key)
        result = run("joinServer 0\n", "--engine", f"dask:tls://127.0.0.1:{port}", *files)
    assert (result.stdout, result.status) == (b"", 2)
    assert re.fullmatch(rf"error: tls://127.0.0.1:{port}: {told}\n", result.stderr)


def test_a_file_of_places_that_says_nothing(tmp_path: Path) -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    places = tmp_path / "places"
    places.write_text("0: alpha\n1 beta\n")
    result = run("", *TCP, "--insecure-engine", "--place", str(places))
    told = f"error: {places}: line 2: not of the form `ID: HOST` or `FIRST-LAST: HOST`: 1 beta\n"
    assert (result.stderr, result.status) == (told, 2)


def test_a_server_whose_store_is_on_another_machine_does_not_start_here(tmp_path: Path) -> None:
    """A run without an engine, in the data directory of one with an engine."""
    (tmp_path / "hosts").write_text("1 beta\n")
    result = run("joinServer 0\njoinServer 1\n", "--data-dir", str(tmp_path))
    told = "server 1 could not be started: its store is on host beta, which takes --hosts or --engine"
    assert result.errors == [f"error: line 2: joinServer: {told}"]
    assert (tmp_path / "server-0").is_dir()
    assert not (tmp_path / "server-1").exists()


FOREIGN = ("dask", "distributed", "cryptography", "asyncio", "control.remote", "cloudpickle")


def test_nothing_of_it_is_imported_without_an_engine() -> None:
    """Neither by the master, nor by the process that starts all others."""
    program = f"""
import sys
import master
from control import cluster
from control import hosts
hosts.load_roles()
print([name for name in {FOREIGN!r} if name in sys.modules])
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, cwd=ROOT)
    assert done.stdout == "[]\n"
