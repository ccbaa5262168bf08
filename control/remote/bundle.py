"""What the master provides an agent with before it starts: certificates, and the code.

May live here: making certificates, with the package `cryptography`; which files an agent is made of, and how they are
packed. May not: how certificates are used (rpc/tls.py); how all of this gets to a host (control/remote/bootstrap.py,
which also unpacks the code); what else an agent is told (`control.remote.agent.Terms`).

Each run has an authority of its own. Its key is never written anywhere, and is forgotten with the object: nobody can
make another certificate for the run. The certificates are valid at any time, since the clocks of machines may be wrong.

Nothing has to be installed on a host but Python itself: the packages that an agent uses travel with the code. Nearly
all of it is in one zip archive, from which Python imports modules by itself (`zipimport`): to write and to find 100
files takes longer than to read them. It has each module as source, for any Python, and besides as what this Python has
compiled, which Python skips where it is another one. Packages with extension modules can't be imported from an archive.
They are unpacked on the host, where Python uses an extension module if it fits, and else the package does without.
"""

from __future__ import annotations

import io
import marshal
import zipfile
from collections.abc import Iterator
from datetime import UTC, datetime
from importlib.machinery import EXTENSION_SUFFIXES, SourceFileLoader
from importlib.util import MAGIC_NUMBER, find_spec
from pathlib import Path
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from rpc.tls import Credentials

# -- certificates ------------------------------------------------------------------------------------------

_BEGIN, _END = datetime(1970, 1, 2, tzinfo=UTC), datetime(9999, 12, 31, tzinfo=UTC)


class Authority:
    """Makes the certificates of one run (P-256)."""

    def __init__(self) -> None:
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = _name("the authority of a run")
        made = _certificate(self._name, self._name, self._key.public_key(), self._key.public_key(), None)
        self._certificate = made.sign(self._key, hashes.SHA256()).public_bytes(Encoding.PEM)

    def issue(self, name: str) -> Credentials:
        """New credentials; *name* is for whoever reads the certificate."""
        key = ec.generate_private_key(ec.SECP256R1())
        purposes = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
        made = _certificate(_name(name), self._name, key.public_key(), self._key.public_key(), purposes)
        return Credentials(
            self._certificate,
            made.sign(self._key, hashes.SHA256()).public_bytes(Encoding.PEM),
            key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
        )


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"Daadkvs: {text}"[:64])])


def _certificate(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePublicKey,
    authority: ec.EllipticCurvePublicKey,
    purposes: list[x509.ObjectIdentifier] | None,
) -> x509.CertificateBuilder:
    """A certificate that is to be signed; that of the authority itself has no *purposes*."""
    is_authority = purposes is None
    usage = x509.KeyUsage(
        digital_signature=not is_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        encipher_only=False,
        decipher_only=False,
    )
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(_BEGIN)
        .not_valid_after(_END)
        .add_extension(x509.BasicConstraints(is_authority, 0 if is_authority else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(authority), critical=False)
    )
    return builder if purposes is None else builder.add_extension(x509.ExtendedKeyUsage(purposes), critical=False)


# -- the code ----------------------------------------------------------------------------------------------

ROOT = Path(__file__).resolve().parents[2]

PATTERNS = (
    "*.py",
    "formats/*.py",
    "protocol/*.py",
    "rpc/*.py",
    "control/__init__.py",
    "control/run_directory.py",
    "control/remote/__init__.py",
    "control/remote/agent.py",
)
"""What an agent is made of, and the processes that it starts, except for `NOT_FOR_AGENTS`."""

NOT_FOR_AGENTS = ("master.py", "daadkvs.py")

PURE_PACKAGES = ("rpyc",)
PACKAGES_WITH_EXTENSIONS = ("msgpack", "setproctitle")
"""What the processes of a run import besides. Those with extension modules can do without them."""

HEADER = MAGIC_NUMBER + (1).to_bytes(4, "little") + bytes(8)
"""How a compiled file begins that Python takes as it is, without a look at its source (PEP 552)."""


class Code(NamedTuple):
    """What an agent consists of: two zip archives."""

    modules: bytes
    """Modules that are imported from the archive."""
    packages: bytes
    """Packages that have to be unpacked."""


def packed_code() -> Code:
    """Pack what an agent and its processes import. Raises OSError."""
    modules: dict[str, bytes] = {}
    for name, path in _modules():
        modules[name] = path.read_bytes()
        code = SourceFileLoader(name, str(path)).get_code(name)
        modules[f"{name}c"] = HEADER + marshal.dumps(code)
    packages = {
        name: path.read_bytes()
        for package in PACKAGES_WITH_EXTENSIONS
        for name, path in _files_of(package, ".py", *EXTENSION_SUFFIXES)
    }
    return Code(_archive(modules), _archive(packages))


def _modules() -> Iterator[tuple[str, Path]]:
    """What is imported from the archive: the name of each file there, and where it is here."""
    for pattern in PATTERNS:
        for path in ROOT.glob(pattern):
            if path.name not in NOT_FOR_AGENTS:
                yield str(path.relative_to(ROOT)), path
    for package in PURE_PACKAGES:
        yield from _files_of(package, ".py")


def _files_of(package: str, *suffixes: str) -> Iterator[tuple[str, Path]]:
    spec = find_spec(package)
    assert spec is not None and spec.submodule_search_locations
    folder = Path(spec.submodule_search_locations[0])
    for path in folder.rglob("*"):
        if path.name.endswith(suffixes):
            yield str(path.relative_to(folder.parent)), path


def _archive(files: dict[str, bytes]) -> bytes:
    made = io.BytesIO()
    with zipfile.ZipFile(made, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
        for name, content in files.items():
            archive.writestr(zipfile.ZipInfo(name), content, zipfile.ZIP_DEFLATED, 1)
    return made.getvalue()
