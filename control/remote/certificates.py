"""A certificate authority that exists only in memory. Needs the optional package `cryptography`.

Each run creates its own authority. Its key is never written anywhere, so nobody else can issue a certificate for the
run. Certificates are valid at all times by default, because the hosts' clocks may be wrong.
"""

from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from base.rpc.tls import Credentials

_VALID_FROM = datetime(1970, 1, 2, tzinfo=UTC)
_NEVER = datetime(9999, 12, 31, tzinfo=UTC)


class CertificateAuthority:
    """Issues P-256 certificates that are valid for both ends of a connection."""

    def __init__(self, name: str = "run authority") -> None:
        self._name = name
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._certificate = self._sign(name, self._key.public_key(), _NEVER, is_authority=True)

    def issue(self, name: str, expires: datetime = _NEVER) -> Credentials:
        """Create a key and its certificate. *name* is only a label: peers don't check it."""
        key = ec.generate_private_key(ec.SECP256R1())
        return Credentials(
            authority=self._certificate,
            certificate=self._sign(name, key.public_key(), expires, is_authority=False),
            key=key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
        )

    def _sign(self, name: str, key: ec.EllipticCurvePublicKey, expires: datetime, is_authority: bool) -> bytes:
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
            .subject_name(_common_name(name))
            .issuer_name(_common_name(self._name))
            .public_key(key)
            .serial_number(x509.random_serial_number())
            .not_valid_before(_VALID_FROM)
            .not_valid_after(expires)
            .add_extension(x509.BasicConstraints(is_authority, 0 if is_authority else None), critical=True)
            .add_extension(usage, critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )
        if not is_authority:
            purposes = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
            builder = builder.add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
        return bytes(builder.sign(self._key, hashes.SHA256()).public_bytes(Encoding.PEM))


def _common_name(name: str) -> x509.Name:
    label = f"Daadkvs: {name}".encode("ascii", "replace")[:64]  # the limit is in bytes
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, label.decode())])
