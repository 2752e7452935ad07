"""Creates and renews the TLS certificates of cluster nodes and clients in a directory.

Importing this module requires the extra `tls`.
"""

import os
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from velocity.py.runtime.files import sync_directory, sync_file
from velocity.py.tools.cli.admin.authority import KeyPair, issue, load_pair, make_authority
from velocity.py.tools.formats.errors import InputError

CA = "ca"


def make_certificates(directory: str, hosts_by_name: Mapping[str, Sequence[str]]) -> list[str]:
    """Create NAME.pem and NAME.key for each name, valid for its hosts. Return the new files.

    ca.pem and ca.key are created unless they exist. If InputError is raised, no file is added.
    """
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
    pairs = {} if all(ca_exists) else {CA: make_authority()}
    authority = pairs.get(CA) or _unexpired(directory, _load(directory, CA))
    for name, hosts in hosts_by_name.items():
        pairs[name] = issue(authority, name, hosts)
    files = {f"{name}.key": pair.key_pem for name, pair in pairs.items()}
    files |= {f"{name}.pem": pair.certificate_pem for name, pair in pairs.items()}
    return _install(directory, files)


def renew_certificates(directory: str, hosts_by_name: Mapping[str, Sequence[str]]) -> list[str]:
    """Replace NAME.pem for each name, which may be "ca". Return the replaced files.

    Keys are kept, so a running server never sees a mismatched pair. A name without hosts keeps
    its previous ones. If InputError is raised, no file is changed.
    """
    authority, files = _load(directory, CA), {}
    if CA in hosts_by_name:
        others = authority.others_in(Path(directory, "ca.pem").read_bytes())
        authority = make_authority(authority)
        files["ca.pem"] = authority.certificate_pem + others
    _unexpired(directory, authority)
    for name, hosts in hosts_by_name.items():
        if name != CA:
            previous = _load(directory, name)
            renewed = issue(authority, name, hosts or previous.hosts, previous.key)
            files[f"{name}.pem"] = renewed.certificate_pem
    return _install(directory, files)


def _load(directory: str, name: str) -> KeyPair:
    try:
        contents = [Path(directory, f"{name}.{kind}").read_bytes() for kind in ("pem", "key")]
        return load_pair(*contents)
    except OSError as error:
        raise InputError(f"cannot read {error.filename}: {error.strerror}") from None
    except ValueError as error:
        raise InputError(f"{directory}: cannot use {name}.pem and {name}.key: {error}") from None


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
