"""Certificates for the nodes of a cluster and for its clients, made with the program openssl."""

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


def make_certificates(directory: str, wanted: Mapping[str, Sequence[str]]) -> list[str]:
    """Make NAME.pem and NAME.key for each name and its hosts, and first ca.pem and ca.key unless
    they are there. Returns the new files. Raises InputError, and changes nothing then."""
    for name in wanted:
        for file in (f"{name}.pem", f"{name}.key"):
            if os.path.lexists(os.path.join(directory, file)):
                raise InputError(f"{directory}: {file} is there already: remove it for a new one")
    has = [os.path.exists(os.path.join(directory, file)) for file in ("ca.pem", "ca.key")]
    if any(has) and not all(has):
        raise InputError(f"{directory}: ca.pem and ca.key belong together, and one is missing")
    os.makedirs(directory, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".new-", dir=directory) as fresh:
        authority = directory if all(has) else fresh
        if not all(has):
            _make_authority(fresh)
        for name, hosts in wanted.items():
            _make_certificate(fresh, authority, name, hosts)
        made = sorted(each for each in os.listdir(fresh) if each.endswith((".pem", ".key")))
        for file in made:
            os.rename(os.path.join(fresh, file), os.path.join(directory, file))
    return made


def checked_host(host: str) -> str:
    """As a certificate names it. Raises InputError."""
    try:
        return f"IP:{ipaddress.ip_address(host)}"
    except ValueError:
        if not _HOST.fullmatch(host):
            raise InputError(f"{host!r} is no host: give an IP address or a name") from None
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
    named = ", ".join(map(checked_host, hosts))
    settings = _write(
        directory, "settings", _SETTINGS + (f"subjectAltName = {named}\n" if named else "")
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
    """For the owner alone to read."""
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
        raise InputError("certificates are made with the program openssl: install it") from None
    if done.returncode:
        raise InputError(f"openssl {arguments[0]}: {done.stderr.strip() or 'failed'}")
