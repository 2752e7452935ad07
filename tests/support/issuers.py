"""An organization's own CAs: intermediates, usages, validity periods and revocation lists."""

import ipaddress
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from support.certificates import HOST
from velocity import TLSConfig

SERVER, CLIENT = ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH
PEM = serialization.Encoding.PEM
DAY = 86_400
CA_USAGE = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=True,
    encipher_only=False,
    decipher_only=False,
)


def after(seconds: float) -> datetime:
    return datetime.now(UTC) + timedelta(seconds=seconds)


class Issued:
    """A certificate and its key. Without `issuer`, it is self-signed.

    `valid` has the seconds from now to its start and its end. `chain` omits the root.
    """

    def __init__(
        self,
        name: str,
        issuer: Issued | None = None,
        *,
        is_ca: bool = False,
        hosts: Sequence[str] = (HOST,),
        usages: Sequence[x509.ObjectIdentifier] = (SERVER, CLIENT),
        valid: tuple[float, float] = (-DAY, 90 * DAY),
    ) -> None:
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        self.serial, signer = x509.random_serial_number(), issuer or self
        builder = x509.CertificateBuilder(
            signer.subject, self.subject, self.key.public_key(), self.serial, *map(after, valid)
        ).add_extension(x509.BasicConstraints(is_ca, None), critical=True)
        # Default contexts require the key identifiers and a CA's key usage.
        own = x509.SubjectKeyIdentifier.from_public_key(self.key.public_key())
        issuers = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.key.public_key())
        builder = builder.add_extension(own, critical=False).add_extension(issuers, critical=False)
        if is_ca:
            builder = builder.add_extension(CA_USAGE, critical=True)
        else:
            names = x509.SubjectAlternativeName(map(_host, hosts))
            builder = builder.add_extension(names, critical=False)
            builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        self.pem = builder.sign(signer.key, hashes.SHA256()).public_bytes(PEM)
        self.chain = self.pem + issuer.chain if issuer else b""

    def without_chain(self) -> Issued:
        self.chain = self.pem
        return self

    def revoking(self, *issued: Issued, until: float = DAY) -> bytes:
        """Return this CA's revocation list."""
        builder = x509.CertificateRevocationListBuilder(self.subject, after(-2 * DAY), after(until))
        for each in issued:
            entry = x509.RevokedCertificateBuilder(each.serial, after(-2 * DAY)).build()
            builder = builder.add_revoked_certificate(entry)
        return builder.sign(self.key, hashes.SHA256()).public_bytes(PEM)

    def install(self, directory: Path, ca: bytes | None = None, password: bytes = b"") -> TLSConfig:
        """Write or replace the files of a machine. Without `ca`, that file stays as it is."""
        directory.mkdir(exist_ok=True)
        paths = [directory / name for name in ("ca.pem", "own.pem", "own.key")]
        encryption = serialization.NoEncryption()
        if password:
            encryption = serialization.BestAvailableEncryption(password)
        key = self.key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, encryption)
        for path, contents in zip(paths, (ca, self.chain or self.pem, key)):
            if contents is not None:
                (directory / "staged").write_bytes(contents)
                (directory / "staged").replace(path)
        return TLSConfig(*paths)


def authority(name: str, issuer: Issued | None = None, **options) -> Issued:
    return Issued(name, issuer, is_ca=True, **options)


def _host(text: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(text))
    except ValueError:
        return x509.DNSName(text)
