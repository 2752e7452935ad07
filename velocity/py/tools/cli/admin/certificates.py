"""Creates and renews the TLS certificates of cluster nodes and clients in a directory."""

from __future__ import annotations

import ipaddress
import os
import re
import shutil
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

from velocity.py.runtime.extras import missing_extra
from velocity.py.runtime.files import sync_directory, sync_file
from velocity.py.tools.cli.admin import openssl_authority
from velocity.py.tools.formats.errors import InputError

if TYPE_CHECKING:
    from velocity.py.tools.cli.admin.authority import KeyPair

CA = "ca"
_HOST = re.compile(r"[A-Za-z0-9*]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?", re.ASCII)


def make_certificates(directory: str, hosts_by_name: Mapping[str, Sequence[str]]) -> list[str]:
    """Create NAME.pem and NAME.key for each name, valid for its hosts. Return the new files.

    ca.pem and ca.key are created unless they exist. If InputError is raised, no file is added.
    """
    signing = _signing()
    for name in hosts_by_name:
        for file in (f"{name}.pem", f"{name}.key"):
            if os.path.lexists(os.path.join(directory, file)):
                raise InputError(
                    f"{directory}: {file} already exists. Use --renew to renew the certificate, or "
                    "remove both files to replace its key too"
                )
    ca_exists = [os.path.exists(os.path.join(directory, file)) for file in ("ca.pem", "ca.key")]
    if any(ca_exists) and not all(ca_exists):
        raise InputError(f"{directory}: ca.pem or ca.key is missing. The CA requires both")
    pairs = {} if all(ca_exists) else {CA: signing.make_authority()}
    authority = pairs.get(CA) or _unexpired(directory, _load(directory, CA))
    for name, hosts in hosts_by_name.items():
        pairs[name] = signing.issue(authority, name, hosts)
    files = {f"{name}.key": pair.key_pem for name, pair in pairs.items()}
    files |= {f"{name}.pem": pair.certificate_pem for name, pair in pairs.items()}
    return _install(directory, files)


def renew_certificates(directory: str, hosts_by_name: Mapping[str, Sequence[str]]) -> list[str]:
    """Replace NAME.pem for each name, which may be "ca". Return the replaced files.

    Keys are kept, so a running server never sees a mismatched pair. A name without hosts keeps
    its previous ones. If InputError is raised, no file is changed.
    """
    signing, authority, files = _signing(), _load(directory, CA), {}
    if CA in hosts_by_name:
        others = authority.others_in(Path(directory, "ca.pem").read_bytes())
        authority = signing.make_authority(authority)
        files["ca.pem"] = authority.certificate_pem + others
    _unexpired(directory, authority)
    for name, hosts in hosts_by_name.items():
        if name != CA:
            previous = _load(directory, name)
            renewed = signing.issue(authority, name, hosts or previous.hosts, previous.key)
            files[f"{name}.pem"] = renewed.certificate_pem
    return _install(directory, files)


def checked_host(host: str) -> str:
    """Return the host. Raises InputError unless it is an IP address or a DNS name."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        if not _HOST.fullmatch(host):
            raise InputError(f"host must be an IP address or a DNS name, got {host!r}") from None
    return host


def _signing() -> ModuleType:
    """Return the module that signs: with cryptography if possible, else with openssl."""
    try:
        from velocity.py.tools.cli.admin import authority
    except ImportError:
        if shutil.which("openssl"):
            return openssl_authority
        required = "the openssl program or cryptography"
        raise InputError(missing_extra("init-certs", required, "tls")) from None
    return authority


def _load(directory: str, name: str) -> KeyPair:
    try:
        contents = [Path(directory, f"{name}.{kind}").read_bytes() for kind in ("pem", "key")]
        pair: KeyPair = _signing().load_pair(*contents)
    except OSError as error:
        raise InputError(f"cannot read {error.filename}: {error.strerror}") from None
    except ValueError as error:
        raise InputError(f"{directory}: cannot use {name}.pem and {name}.key: {error}") from None
    return pair


def _unexpired(directory: str, authority: KeyPair) -> KeyPair:
    if authority.has_expired:
        raise InputError(f"{directory}: ca.pem has expired. Renew it with --renew ca")
    return authority


def _install(directory: str, files: Mapping[str, bytes]) -> list[str]:
    """Write all files, then give each its name atomically. Only the owner can read a key."""
    os.makedirs(directory, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".new-", dir=directory) as staging:
        for name, contents in files.items():
            path, mode = os.path.join(staging, name), 0o600 if name.endswith(".key") else 0o644
            with open(os.open(path, os.O_WRONLY | os.O_CREAT, mode), "wb") as file:
                file.write(contents)
                file.flush()
                sync_file(file.fileno(), path)
        for name in files:
            os.replace(os.path.join(staging, name), os.path.join(directory, name))
    sync_directory(directory)
    return sorted(files)
