"""The interface of `authority`, implemented with the openssl program.

It uses only options that OpenSSL and LibreSSL share. Private keys pass through pipes, not files.
"""

import ipaddress
import re
import secrets
import subprocess
import tempfile
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from velocity.py.platform.temporary import temporary_directory
from velocity.py.tools.cli.admin.certificate_profile import CA_NAME, CLOCK_SKEW, VALIDITY
from velocity.py.tools.formats.errors import InputError

_TIMEOUT = 120  # seconds
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)
_REQUEST = """
[req]
prompt = no
string_mask = utf8only
distinguished_name = subject
[subject]
"""
_SIGNING = """
[ca]
default_ca = authority
[authority]
database = index
serial = serial
new_certs_dir = .
default_md = sha256
policy = policy
x509_extensions = extensions
[policy]
commonName = optional
[extensions]
"""


class KeyPair(NamedTuple):
    """A private key and its certificate, in PEM format."""

    key: bytes
    certificate_pem: bytes

    @property
    def key_pem(self) -> bytes:
        return self.key

    @property
    def hosts(self) -> list[str]:
        """The host names and IP addresses that the certificate is valid for."""
        names = (each.partition(":") for each in _extension(self, "Alternative Name").split(", "))
        return [host for kind, _, host in names if kind in ("DNS", "IP Address")]

    @property
    def has_expired(self) -> bool:
        from ssl import cert_time_to_seconds

        end = _openssl("x509 -noout -enddate", self.certificate_pem).decode().partition("=")[2]
        return cert_time_to_seconds(end.strip()) < datetime.now(UTC).timestamp()

    def others_in(self, bundle: bytes) -> bytes:
        """Return the other certificates of a PEM bundle."""
        return b"".join(each for each in _certificates(bundle) if each != self.certificate_pem)


def load_pair(bundle: bytes, key_pem: bytes) -> KeyPair:
    """Return the key with its certificate from a PEM bundle. Raises ValueError."""
    required = "they must be a PEM certificate and an unencrypted PEM key"
    try:
        public = _openssl("pkey -pubout -passin pass:", key_pem)  # never prompts
        for certificate in (found := _certificates(bundle)):
            if _openssl("x509 -noout -pubkey", certificate) == public:
                return KeyPair(key_pem, certificate)
    except InputError as error:
        raise ValueError(f"{required} ({error})") from None
    raise ValueError("the key does not belong to the certificate" if found else required)


def make_authority(previous: KeyPair | None = None) -> KeyPair:
    """Create a CA. With the key and name of `previous`, its certificates stay valid."""
    if previous:
        key, key_id = previous.key, _extension(previous, "Key Identifier")
        command = "x509 -x509toreq -in previous -signkey /dev/stdin"
        request = _openssl(command, key, previous=previous.certificate_pem)
    else:
        key, key_id = _new_key(), ""
        request = _request(CA_NAME, key)
    extensions = [
        "basicConstraints = critical, CA:TRUE",
        "keyUsage = critical, keyCertSign, cRLSign",
        f"subjectKeyIdentifier = {_escaped(key_id) or 'hash'}",
    ]
    return KeyPair(key, _signed(request, extensions, key))


def issue(authority: KeyPair, name: str, hosts: Sequence[str], key: bytes | None = None) -> KeyPair:
    """Issue a certificate for `key`, or for a new key."""
    key = key or _new_key()
    extensions = [
        "basicConstraints = critical, CA:FALSE",
        "keyUsage = critical, digitalSignature",
        "subjectKeyIdentifier = hash",
    ]
    if _extension(authority, "Key Identifier"):
        extensions.append("authorityKeyIdentifier = keyid")
    if hosts:
        extensions += ["subjectAltName = @hosts", "[hosts]"]
        extensions += (_host_setting(number, host) for number, host in enumerate(hosts))
    request = _request(name, key)
    return KeyPair(key, _signed(request, extensions, authority.key, authority.certificate_pem))


def _new_key() -> bytes:
    """`req -newkey` of LibreSSL would write explicit curve parameters, which TLS rejects."""
    return _openssl("pkey", _openssl("ecparam -name prime256v1 -genkey -noout", b""))


def _request(name: str, key: bytes) -> bytes:
    settings = f"{_REQUEST}CN = {_escaped(name)}\n"
    return _openssl("req -new -config settings -key /dev/stdin", key, settings=settings.encode())


def _signed(request: bytes, extensions: list[str], key: bytes, issuer: bytes = b"") -> bytes:
    """Sign with `ca`, the only subcommand that can backdate a certificate in all versions."""
    start = datetime.now(UTC) - CLOCK_SKEW
    signer = "-cert issuer" if issuer else "-selfsign"
    return _openssl(
        "ca -batch -notext -preserveDN -config settings -in request -keyfile /dev/stdin "
        f"-days {VALIDITY.days} -startdate {start:%y%m%d%H%M%SZ} {signer}",
        key,
        settings=(_SIGNING + "\n".join(extensions) + "\n").encode(),
        request=request,
        issuer=issuer,
        serial=f"01{secrets.token_hex(19).upper()}\n".encode(),
        index=b"",
    )


def _host_setting(number: int, host: str) -> str:
    try:
        return f"IP.{number} = {ipaddress.ip_address(host.partition('%')[0])}"  # without a zone
    except ValueError:
        return f"DNS.{number} = {_escaped(host)}"


def _escaped(value: str) -> str:
    """Escape the characters that begin variables, comments and quotes in a settings file."""
    return re.sub(r"\W", r"\\\g<0>", value)


def _certificates(bundle: bytes) -> list[bytes]:
    return [_openssl("x509", each + b"\n") for each in _CERTIFICATE.findall(bundle)]


def _extension(pair: KeyPair, name: str) -> str:
    """Return the text of the extension "Subject NAME", or "" if the certificate has none."""
    text = _openssl("x509 -noout -text", pair.certificate_pem).decode(errors="replace")
    found = re.search(rf"^ +X509v3 Subject {name}:.*\n(.*)", text, re.MULTILINE)
    return found[1].strip() if found else ""


def _openssl(command: str, stdin: bytes, **files: bytes) -> bytes:
    """Run a subcommand in a temporary directory with these files, and return its output."""
    arguments = ["openssl", *command.split()]
    with tempfile.TemporaryDirectory(dir=temporary_directory()) as directory:
        for name, contents in files.items():
            Path(directory, name).write_bytes(contents)
        try:
            done = subprocess.run(
                arguments, input=stdin, capture_output=True, cwd=directory, timeout=_TIMEOUT
            )
        except (OSError, subprocess.TimeoutExpired) as error:
            raise InputError(f"cannot run openssl: {error}") from None
    if done.returncode or not done.stdout:
        reason = " ".join(done.stderr.decode(errors="replace").split()) or "no output"
        raise InputError(f"openssl {arguments[1]} failed: {reason:.300}")
    return done.stdout
