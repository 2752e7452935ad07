"""The server id of a new site, and the file with its private key.

A new key is synced under a temporary name before its id is stored, so no crash leaves an id without
its key. It gets its final name once that id has won, and is removed if another id has.
"""

import os
import re
import secrets
from contextlib import suppress
from pathlib import Path

from velocity._core.errors import ConfigError, DuplicateKeyError, NotFoundError
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.server.protocol.keys import id_of_key
from velocity.py.runtime.files import sync_directory, sync_file

KEY_FILE = "colonyos-server.key"
CANDIDATE_FILE = f"{KEY_FILE}.new"


def establish_server_id(
    adapter: ColonyOSAdapter, directory: Path, proposed: str | None
) -> tuple[str, bool]:
    """Store a server id unless there is one: `proposed`, else that of KEY_FILE or of a new key.

    The caller must own the directory. Safe to repeat after any failure.

    Returns:
        The stored id, and whether this call has created KEY_FILE.
    """
    key, candidate = directory / KEY_FILE, directory / CANDIDATE_FILE
    try:
        stored = adapter.get_server_id()
    except NotFoundError:
        with suppress(DuplicateKeyError):  # another node was first
            adapter.set_server_id("", proposed or _own_id(key, candidate))
        stored = adapter.get_server_id()
    if _id_in(candidate) != stored:
        candidate.unlink(missing_ok=True)
        return stored, False
    if os.path.lexists(key):
        return stored, False
    candidate.rename(key)
    sync_directory(directory)
    return stored, True


def _own_id(key: Path, candidate: Path) -> str:
    if os.path.lexists(key):
        if (id := _id_in(key)) is None:
            raise ConfigError(f"{key} must contain a private key of 64 hexadecimal ASCII digits")
        return id
    if (id := _id_in(candidate)) is None:
        candidate.unlink(missing_ok=True)  # a crash has left it incomplete
        new = secrets.token_bytes(32)
        with open(os.open(candidate, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(f"{new.hex()}\n")
        id = id_of_key(new)
    with candidate.open("rb") as written:
        sync_file(written.fileno(), candidate)
    sync_directory(candidate.parent)
    return id


def _id_in(path: Path) -> str | None:
    """Return the id of the key in a file, or None if the file is absent or has no valid key."""
    with suppress(FileNotFoundError, ValueError):
        if re.fullmatch(r"[0-9a-fA-F]{64}", text := path.read_text("utf-8-sig").strip()):
            return id_of_key(bytes.fromhex(text))
    return None
