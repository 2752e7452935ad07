"""A certificate authority. Importing this module requires the extra `tls`.

It uses `cryptography`, because Python's `ssl` module cannot create certificates.
"""

import ipaddress
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import NameOID

VALIDITY = timedelta(days=3650)
CLOCK_SKEW = timedelta(hours=1)  # a new certificate is valid on a machine that is this far behind
CA_NAME = "VelocityDB cluster"

_PEM = serialization.Encoding.PEM
_USES = (
    "digital_signature content_commitment key_encipherment data_encipherment key_agreement "
    "key_cert_sign crl_sign encipher_only decipher_only"
).split()


class KeyPair(NamedTuple):
    """A private key and its certificate."""

    key: Any
    certificate: x509.Certificate

    @property
    def key_pem(self) -> bytes:
        form, plain = serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        return bytes(self.key.private_bytes(_PEM, form, plain))

    @property
    def certificate_pem(self) -> bytes:
        return self.certificate.public_bytes(_PEM)

    @property
    def hosts(self) -> list[str]:
        """The host names and IP addresses that the certificate is valid for."""
        names = _extension(self.certificate, x509.SubjectAlternativeName) or ()
        return [str(each.value) for each in names if type(each) in (x509.DNSName, x509.IPAddress)]

    @property
    def has_expired(self) -> bool:
        return self.certificate.not_valid_after_utc < datetime.now(UTC)

    def others_in(self, bundle: bytes) -> bytes:
        """Return the other certificates of a PEM bundle."""
        found = x509.load_pem_x509_certificates(bundle)
        return b"".join(each.public_bytes(_PEM) for each in found if each != self.certificate)


def load_pair(bundle: bytes, key_pem: bytes) -> KeyPair:
    """Return the key with its certificate from a PEM bundle. Raises ValueError."""
    try:
        key = serialization.load_pem_private_key(key_pem, None)
        for certificate in x509.load_pem_x509_certificates(bundle):
            if certificate.public_key() == key.public_key():
                return KeyPair(key, certificate)
    except TypeError, ValueError, UnsupportedAlgorithm:
        raise ValueError("they must be a PEM certificate and an unencrypted PEM key") from None
    raise ValueError("the key does not belong to the certificate")


def make_authority(previous: KeyPair | None = None) -> KeyPair:
    """Create a CA. With the key and name of `previous`, its certificates stay valid."""
    key = previous.key if previous else _new_key()
    subject = previous.certificate.subject if previous else _name(CA_NAME)
    builder = (
        _builder(subject, subject, key)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(_key_usage("key_cert_sign", "crl_sign"), critical=True)
        .add_extension(_key_id(key, previous), critical=False)
    )
    return KeyPair(key, _signed(builder, key))


def issue(authority: KeyPair, name: str, hosts: Sequence[str], key: Any = None) -> KeyPair:
    """Issue a certificate for `key`, or for a new key."""
    key = key or _new_key()
    issuer = x509.AuthorityKeyIdentifier(_key_id(authority.key, authority).digest, None, None)
    builder = (
        _builder(_name(name), authority.certificate.subject, key)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage("digital_signature"), critical=True)
        .add_extension(_key_id(key), critical=False)
        .add_extension(issuer, critical=False)
    )
    if hosts:
        names = x509.SubjectAlternativeName(map(_general_name, hosts))
        builder = builder.add_extension(names, critical=False)
    return KeyPair(key, _signed(builder, authority.key))


def _new_key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _key_usage(*uses: str) -> x509.KeyUsage:
    return x509.KeyUsage(**{use: use in uses for use in _USES})


def _key_id(key: Any, existing: KeyPair | None = None) -> x509.SubjectKeyIdentifier:
    """Return the key's identifier. An existing certificate may have computed it differently."""
    found = existing and _extension(existing.certificate, x509.SubjectKeyIdentifier)
    return found or x509.SubjectKeyIdentifier.from_public_key(key.public_key())


def _extension(certificate: x509.Certificate, kind: type[x509.ExtensionType]) -> Any:
    return next((each.value for each in certificate.extensions if type(each.value) is kind), None)


def _builder(subject: x509.Name, issuer: x509.Name, key: Any) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - CLOCK_SKEW)
        .not_valid_after(now + VALIDITY)
    )


def _signed(builder: x509.CertificateBuilder, key: Any) -> x509.Certificate:
    needs_hash = isinstance(key, (ec.EllipticCurvePrivateKey, rsa.RSAPrivateKey))  # not EdDSA
    return builder.sign(key, hashes.SHA256() if needs_hash else None)
