"""Creates TLS certificates for cluster nodes and clients by running openssl."""

from __future__ import annotations

import ipaddress
import os
import re
import secrets
import subprocess
import tempfile
from collections.abc import Mapping, Sequence

from velocity.py.cli.common.errors import InputError

DAYS = 3650
_HOST = re.compile(r"[A-Za-z0-9*]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?", re.ASCII)
_SETTINGS = """
[req]
distinguished_name = name
[name]
[ca]
basicConstraints = critical, CA:TRUE
keyUsage = critical, keyCertSign, cRLSign
subjectKeyIdentifier = hash
[node]
basicConstraints = critical, CA:FALSE
keyUsage = critical, digitalSignature
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid
"""


def make_certificates(directory: str, hosts_by_name: Mapping[str, Sequence[str]]) -> list[str]:
    """Create NAME.pem and NAME.key for each name, valid for its hosts. Return the new files.

    ca.pem and ca.key are created unless they exist. If InputError is raised, no file is added.
    """
    for name in hosts_by_name:
        for file in (f"{name}.pem", f"{name}.key"):
            if os.path.lexists(os.path.join(directory, file)):
                raise InputError(f"{directory}: {file} already exists. Remove it to replace it")
    ca_exists = [os.path.exists(os.path.join(directory, file)) for file in ("ca.pem", "ca.key")]
    if any(ca_exists) and not all(ca_exists):
        raise InputError(f"{directory}: ca.pem or ca.key is missing. The CA requires both")
    os.makedirs(directory, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".new-", dir=directory) as staging:
        authority = directory if all(ca_exists) else staging
        if not all(ca_exists):
            _make_authority(staging)
        for name, hosts in hosts_by_name.items():
            _make_certificate(staging, authority, name, hosts)
        created = sorted(each for each in os.listdir(staging) if each.endswith((".pem", ".key")))
        for file in created:
            os.rename(os.path.join(staging, file), os.path.join(directory, file))
    return created


def checked_host(host: str) -> str:
    """Return a host as a subjectAltName entry. Raises InputError if it is invalid."""
    try:
        return f"IP:{ipaddress.ip_address(host)}"
    except ValueError:
        if not _HOST.fullmatch(host):
            raise InputError(f"host must be an IP address or a DNS name, got {host!r}") from None
        return f"DNS:{host}"


def _make_authority(directory: str) -> None:
    settings = _write(directory, "settings", _SETTINGS)
    _openssl(
        "req",
        "-x509",
        *_new_key(directory, "ca"),
        "-out",
        os.path.join(directory, "ca.pem"),
        "-subj",
        "/CN=VelocityDB cluster",
        "-days",
        str(DAYS),
        "-config",
        settings,
        "-extensions",
        "ca",
    )


def _make_certificate(directory: str, authority: str, name: str, hosts: Sequence[str]) -> None:
    alt_names = ", ".join(map(checked_host, hosts))
    settings = _write(
        directory, "settings", _SETTINGS + (f"subjectAltName = {alt_names}\n" if alt_names else "")
    )
    request = os.path.join(directory, "request")
    _openssl(
        "req",
        *_new_key(directory, name),
        "-out",
        request,
        "-subj",
        f"/CN={name}",
        "-config",
        settings,
    )
    _openssl(
        "x509",
        "-req",
        "-in",
        request,
        "-out",
        os.path.join(directory, f"{name}.pem"),
        "-CA",
        os.path.join(authority, "ca.pem"),
        "-CAkey",
        os.path.join(authority, "ca.key"),
        "-set_serial",
        str(secrets.randbits(100) + 1),
        "-days",
        str(DAYS),
        "-extfile",
        settings,
        "-extensions",
        "node",
    )


def _new_key(directory: str, name: str) -> list[str]:
    """Create a key file with mode 0600, and return the openssl arguments that fill it."""
    path = _write(directory, f"{name}.key", "")
    os.chmod(path, 0o600)
    return [
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:prime256v1",
        "-nodes",
        "-keyout",
        path,
    ]


def _write(directory: str, name: str, text: str) -> str:
    path = os.path.join(directory, name)
    with open(path, "w", encoding="ascii") as file:
        file.write(text)
    return path


def _openssl(*arguments: str) -> None:
    try:
        done = subprocess.run(
            ["openssl", *arguments], capture_output=True, text=True, stdin=subprocess.DEVNULL
        )
    except FileNotFoundError:
        raise InputError("openssl was not found. Install it to create certificates") from None
    if done.returncode:
        raise InputError(f"openssl {arguments[0]}: {done.stderr.strip() or 'failed'}")
