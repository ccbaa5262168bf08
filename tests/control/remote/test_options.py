"""Tests that bad options for remote hosts give a one-line error and start nothing."""

import re
import socket
import ssl
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest

from scripts.dev.driver import LIMIT_SECONDS, ROOT, run, wait_until
from scripts.dev.lab import Lab
from scripts.dev.lab_dask import TlsFiles, write_credentials

pytestmark = pytest.mark.long


TLS = ("--engine", "dask:tls://127.0.0.1:1")
TCP = ("--engine", "dask:tcp://127.0.0.1:1")
FILES = ("--tls-ca", "/dev/null", "--tls-cert", "/dev/null", "--tls-key", "/dev/null")


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        (("--engine", "ray:tls://127.0.0.1:1"), "--engine"),
        (("--engine", "tls://127.0.0.1:1"), "--engine"),
        (("--engine", "dask:tls://127.0.0.1"), "--engine"),
        (("--engine", "dask:tls://127.0.0.1:65537"), "--engine"),
        (TLS, "--tls-ca"),
        ((*TLS, *FILES[:4]), "--tls-key"),
        ((*TCP, *FILES, "--insecure-engine"), "--tls-ca"),
        (FILES[:2], "--tls-ca"),
        (("--insecure-engine",), "--insecure-engine"),
        (("--place", "/dev/null"), "--place"),
        (("--host-python", "python3"), "--host-python"),
        (("--hosts", "alpha", *TLS, *FILES), "--hosts"),
        ((*TLS, *FILES, "--host-timeout", "0.5"), "--host-timeout"),
    ],
)
def test_conflicting_options(options: tuple[str, ...], expected: str) -> None:
    result = run("", *options)
    assert (result.stdout, result.status) == (b"", 2)
    assert f": error: argument {expected}: " in result.stderr.splitlines()[-1]


def test_plain_tcp_needs_consent() -> None:
    result = run("", *TCP)
    assert result.status == 2
    assert "--insecure-engine" in result.stderr.splitlines()[-1]


@pytest.mark.parametrize(
    ("hosts", "expected"),
    [
        ("alpha[1", "--hosts: not a host, or a range of hosts: 'alpha[1'"),
        ("./missing.txt", "./missing.txt: No such file or directory"),
        ("alpha..x", "--hosts: not a host: 'alpha..x'"),
        ("/dev/zero", "/dev/zero: the file is larger than the limit of 1 MiB"),
        ("hosts.txt", "hosts.txt: not a range of hosts: [x]"),
    ],
)
def test_bad_host_list(hosts: str, expected: str, tmp_path: Path) -> None:
    (tmp_path / "hosts.txt").write_text("# a comment\nalpha[x]\n")
    result = run("", "--hosts", hosts, cwd=tmp_path)
    assert (result.stderr, result.status) == (f"error: {expected}\n", 2)


def test_missing_certificate_file(tmp_path: Path) -> None:
    missing = str(tmp_path / "ca.pem")
    result = run("", *TLS, "--tls-ca", missing, *FILES[2:])
    assert (result.stderr, result.status) == (f"error: {missing}: No such file or directory\n", 2)


MASTER_WITHOUT_PACKAGE = """
import sys
sys.modules[sys.argv.pop(1)] = None  # an import of it fails
import master
sys.exit(master.main())
"""


@pytest.mark.parametrize("package", ["cryptography", "distributed"])
def test_missing_package(package: str) -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    command = [sys.executable, "-c", MASTER_WITHOUT_PACKAGE, package, *TCP, "--insecure-engine"]
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=LIMIT_SECONDS, cwd=ROOT, check=False
    )
    advice = "`pip install '.[cluster]'` installs it"  # zsh needs the quotes
    expected = f"error: --engine needs the package {package}, which is missing; {advice}\n"
    assert (done.stdout, done.stderr, done.returncode) == ("", expected, 2)


@contextmanager
def listening(handle: Callable[[socket.socket], object]) -> Iterator[int]:
    """Listen on loopback and yield the port. *handle* is called with each connection and must close it."""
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


@pytest.mark.parametrize("expected", ["invalid host name", "Connection refused"])
def test_unreachable_scheduler(expected: str) -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    name = "127.0.0.1" if expected == "Connection refused" else "a..b"
    result = run("joinServer 0\n", "--engine", f"dask:tcp://{name}:{port}", "--insecure-engine")
    assert (result.stdout, result.status) == (b"", 2)
    assert result.stderr == f"error: tcp://{name}:{port}: {expected}\n"


def test_scheduler_closes_connection() -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    with listening(lambda connection: connection.close()) as port:
        result = run("joinServer 0\n", "--engine", f"dask:tcp://127.0.0.1:{port}", "--insecure-engine")
    assert (result.stdout, result.status) == (b"", 2)
    assert re.fullmatch(rf"error: tcp://127.0.0.1:{port}: .*(closed|reset).*\n", result.stderr)


@pytest.mark.parametrize(
    ("scheduler_by", "driver_by", "expected"),
    [
        ("another", "the usual", "its certificate is not valid: unable to get local issuer certificate"),
        ("the usual, expired", "the usual", "its certificate is not valid: certificate has expired"),
        ("the usual", "another", "it does not accept the certificate of --tls-cert: tlsv1 alert unknown ca"),
        ("the usual", "the usual, expired", "it does not accept .* --tls-cert: .* alert certificate expired"),
    ],
)
def test_rejected_certificate(scheduler_by: str, driver_by: str, expected: str, tmp_path: Path) -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    pytest.importorskip("cryptography", reason="needs scripts/requirements-cluster.txt")

    from control.remote.certificates import CertificateAuthority

    authorities = {name: CertificateAuthority(name) for name in ("the usual", "another")}

    def certify(name: str, by: str) -> TlsFiles:
        authority, _, expired = by.partition(", ")
        expires = datetime(2000 if expired else 9000, 1, 1, tzinfo=UTC)
        return write_credentials(authorities[authority].issue(name, expires), str(tmp_path / name))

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
    assert re.fullmatch(rf"error: tls://127.0.0.1:{port}: {expected}\n", result.stderr)


PLAIN_OPENSSL = """
key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
openssl req -x509 $key -subj /CN=ca -keyout ca.key -out ca.pem
openssl req $key -subj /CN=me -keyout me.key | openssl x509 -req -CA ca.pem -CAkey ca.key -set_serial 1 -out me.pem
"""


@pytest.mark.usefixtures("needs_dask_lab")
def test_authority_without_key_usage() -> None:
    """Dask accepts the certificates that plain openssl commands create, although strict X.509 checks don't."""
    with Lab(["head"]) as lab:
        head, address = lab["head"], "tls://127.0.0.1:8786"
        head.do("sh", "-ec", PLAIN_OPENSSL)
        files = ("/tmp/ca.pem", "--tls-cert", "/tmp/me.pem", "--tls-key", "/tmp/me.key")
        for role in (("scheduler", "--host", address), ("worker", address, "--no-nanny")):
            head.start(sys.executable, "-m", "dask", *role, "--tls-ca-file", *files, log="/tmp/log")
        wait_until(lambda: "Registered to:" in head.path("/tmp/log").read_text(), "the worker")
        head.path("/tmp/script").write_text("joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n")
        python = (sys.executable, str(ROOT / "master.py"))
        assert head.do(*python, "--engine", f"dask:{address}", "--tls-ca", *files, "script") == "k:v\n"


def test_bad_placement_file(tmp_path: Path) -> None:
    pytest.importorskip("distributed", reason="needs scripts/requirements-cluster.txt")
    places = tmp_path / "places"
    places.write_text("0: alpha\n1 beta\n")
    result = run("", *TCP, "--insecure-engine", "--place", str(places))
    expected = f"error: {places}: line 2: not of the form `ID: HOST` or `FIRST-LAST: HOST`: 1 beta\n"
    assert (result.stderr, result.status) == (expected, 2)


def test_local_run_refuses_remote_store(tmp_path: Path) -> None:
    (tmp_path / "hosts").write_text("1 beta\n")
    result = run("joinServer 0\njoinServer 1\n", "--data-dir", str(tmp_path))
    expected = "server 1 could not be started: its store is on host beta, so it needs --hosts or --engine"
    assert result.errors == [f"error: line 2: joinServer: {expected}"]
    assert (tmp_path / "server-0").is_dir()
    assert not (tmp_path / "server-1").exists()


EXTRAS = ("dask", "distributed", "cryptography", "asyncio", "cloudpickle")


def test_local_run_imports_no_extras() -> None:
    """This covers both the master and the fork server."""
    program = f"""
import sys
import master
from control import cluster
from control import hosts
hosts.load_roles()
print([name for name in {EXTRAS!r} if name in sys.modules])
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, cwd=ROOT)
    assert done.stdout == "[]\n"
