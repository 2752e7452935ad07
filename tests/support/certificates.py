"""Certificates for tests that need particular names or expiry times."""

import ipaddress
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from velocity import TLSConfig
from velocity.py.tools.cli.admin.certificates import make_certificates

HOST = "127.0.0.1"


class Authority:
    """A directory of `velocity cluster init-certs`, with certificates for the given names."""

    def __init__(self, directory, *names):
        self.directory = directory
        make_certificates(str(directory), dict.fromkeys(names, [HOST]))

    def tls(self, name):
        return TLSConfig(*(self.directory / f for f in ("ca.pem", f"{name}.pem", f"{name}.key")))

    def sign(self, name, *, days=365, common_name=True, dns_names=()):
        """Write NAME.pem and NAME.key, as another issuer would. Return their TLSConfig."""
        issuer = x509.load_pem_x509_certificate((self.directory / "ca.pem").read_bytes())
        signer = serialization.load_pem_private_key((self.directory / "ca.key").read_bytes(), None)
        key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
        attribute = NameOID.COMMON_NAME if common_name else NameOID.ORGANIZATION_NAME
        names = [x509.IPAddress(ipaddress.ip_address(HOST)), *map(x509.DNSName, dns_names)]
        certificate = (
            x509.CertificateBuilder(
                issuer.subject,
                x509.Name([x509.NameAttribute(attribute, name)]),
                key.public_key(),
                x509.random_serial_number(),
                now - timedelta(days=30),
                now + timedelta(days=days),
            )
            .add_extension(x509.SubjectAlternativeName(names), critical=False)
            .sign(signer, hashes.SHA256())
        )
        pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
        (self.directory / f"{name}.pem").write_bytes(certificate.public_bytes(pem))
        (self.directory / f"{name}.key").write_bytes(
            key.private_bytes(pem, form, serialization.NoEncryption())
        )
        return self.tls(name)
