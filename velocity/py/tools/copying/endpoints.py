"""Opens the two databases of a copy, and identifies them."""

import os
import re
import time
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any

from velocity._core.errors import ConfigError, PermissionDeniedError
from velocity.py.api.connect import connect
from velocity.py.api.database import VelocityDB
from velocity.py.api.open import open
from velocity.py.client.remote import RemoteBackend
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.opening import OtherSettingsError
from velocity.py.shared.owner import SOCKET
from velocity.py.wire.addresses import UNIX

TIMEOUT = 60.0  # seconds; a bulk write on a busy server takes longer than a typical call
CACHE_SIZE = 2  # MiB; a pass reads each document once
FORMING, POLL = 5.0, 0.02  # seconds; the first leader of a new cluster chooses its id

# A URL, also a mistyped one, anything with credentials, or HOST:PORT.
_ADDRESS = re.compile(r"unix:|[\w+.-]*:/|mongodb(\+srv)?(:|//)|[^./].*:.*@|[^/]*:\d+$")
_WITHOUT_SCHEME = re.compile(r"[^/]*:\d+(,[^/]*)?/")  # HOST:PORT/DATABASE


def is_address(place: object) -> bool:
    """Whether a source or target is an address or URL, and not the path of a directory."""
    return isinstance(place, str) and bool(_ADDRESS.match(place)) and not os.path.isdir(place)


def same_database() -> ConfigError:
    return ConfigError("the source and the target must be different databases, got the same one")


def check_paths(source: Any, target: Any) -> None:
    """Reject a URL without its scheme, and one directory as both ends."""
    paths = [
        each
        for each in (source, target)
        if isinstance(each, (str, os.PathLike)) and not is_address(each)
    ]
    for path in paths:
        if isinstance(path, str) and _WITHOUT_SCHEME.match(path) and not os.path.isdir(path):
            shown = path.partition("?")[0]  # options may contain a password
            raise ConfigError(
                f"a URL must have a scheme, got {shown!r}. Did you mean mongodb://{shown}? For a "
                f"directory, write ./{shown}"
            )
    if len(set(map(os.path.realpath, paths))) < len(paths):
        raise same_database()


def opened(role: str, place: Any) -> AbstractContextManager[VelocityDB]:
    """Open the source or the target. A database that is already open is left open."""
    if isinstance(place, VelocityDB):
        return nullcontext(place)
    if is_address(place):
        return connect(place, timeout=TIMEOUT)
    if not isinstance(place, (str, os.PathLike)):
        kind = type(place).__name__
        raise ConfigError(f"{role} must be a database, a path or an address, got {kind}")
    is_source = role == "source"
    with suppress(OtherSettingsError):  # this process has it open, and shares its memory
        return open(place, read_only=is_source, storage_mode="persistent", cache_size=CACHE_SIZE)
    return open(place, read_only=True) if is_source else open(place, storage_mode="persistent")


def is_node(db: VelocityDB) -> bool:
    """Whether the database is a node of a cluster, or a client of one."""
    backend = db._backend
    if isinstance(backend, RemoteBackend):
        known = backend.pool._cluster.known
        return known is not None and known.is_node
    return db.config.cluster is not None


def supports_queue_rules(db: VelocityDB) -> bool:
    return bool(getattr(db._backend, "has_queue_rules", False))


def _cluster_id(db: VelocityDB) -> int:
    """Return the id of a node's cluster, or 0 if it has none or the client may not read it."""
    backend = db._backend
    known = backend.pool._cluster.known if isinstance(backend, RemoteBackend) else None
    id, deadline = known.cluster if known else 0, time.monotonic() + FORMING
    with suppress(PermissionDeniedError):
        while not id and not (id := db.cluster._ask("number")) and time.monotonic() < deadline:
            time.sleep(POLL)
    return id


def location(db: VelocityDB) -> str:
    """Return a name that identifies a database across restarts. It has no credentials."""
    backend = db._backend
    if is_node(db) and (cluster := _cluster_id(db)):
        return f"cluster {cluster}"
    if isinstance(backend, EmbeddedBackend):
        directory = backend.config.data_dir
        memory = f"memory {os.getpid()}:{id(backend.engine):x}"
        return os.path.realpath(directory) if directory else memory
    if isinstance(backend, RemoteBackend):
        return ",".join(sorted(_place(address.text) for address in backend.pool.addresses))
    return str(backend).removesuffix(", open").strip("'")


def _place(address: str) -> str:
    """The socket in a shared directory stands for that directory."""
    directory, name = os.path.split(address.removeprefix(UNIX))
    return os.path.realpath(directory) if name == SOCKET else address


def is_node_directory(db: VelocityDB) -> bool:
    """Whether the database is a cluster node's directory that was opened without `cluster`."""
    backend = db._backend
    if not isinstance(backend, EmbeddedBackend) or backend.config.cluster is not None:
        return False
    return len(backend.admin.engines()) > 1
