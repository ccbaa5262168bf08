"""Detect a bug in Python's `ssl` that makes Dask drop healthy connections at random.

A failed operation can leave its error in OpenSSL's per-thread queue, and another connection then raises it:
https://github.com/python/cpython/issues/148594
"""

import socket
import ssl
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import cache

from tools.dev.lab_dask import write_credentials


@cache
def has_stale_ssl_errors():
    """Return whether this Python has the bug. Needs cryptography."""
    with ThreadPoolExecutor(1) as pool:  # so that no error is left in this thread's queue
        return pool.submit(_read_after_failure).result()


def _read_after_failure():
    with _connection() as healthy, _connection() as broken:
        socket.socket.shutdown(broken, socket.SHUT_WR)
        with suppress(OSError):
            broken.send(b"x")
        healthy.setblocking(False)
        try:
            with suppress(ssl.SSLWantReadError):
                healthy.recv(1)
        except OSError:
            return True
        return False


@contextmanager
def _connection():
    """Provide one end of an idle TLS connection."""
    from control.remote.certificates import CertificateAuthority

    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    server.num_tickets = 0  # reading a ticket would clear the queue
    client.check_hostname = False
    with tempfile.TemporaryDirectory() as folder:
        files = write_credentials(CertificateAuthority().issue("probe"), folder)
        server.load_cert_chain(files.certificate, files.key)
        client.load_verify_locations(files.authority)
    ours, theirs = socket.socketpair()
    with ThreadPoolExecutor(1) as pool:
        accepted = pool.submit(server.wrap_socket, theirs, server_side=True)
        with client.wrap_socket(ours) as connection, accepted.result():
            yield connection
