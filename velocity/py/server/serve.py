"""serve: gives other processes access to a database that is open in this one."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from velocity._core.errors import ConfigError
from velocity.py.api.database import VelocityDB
from velocity.py.config.tls import TLSConfig, tls_setting
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.wire.addresses import Address, address_of

if TYPE_CHECKING:
    from velocity.py.server.serving import Server


def serve(
    db: VelocityDB, *addresses: str, tls: TLSConfig | None = None, insecure: bool = False
) -> Server:
    """Serve an open database to other processes, which connect with `velocity.connect`.

    The server runs in background threads, so this function returns as soon as it is listening.
    Every client that can connect may read and write all data, unless the database has the `access`
    setting. A Unix socket gets the owner and the permissions of its directory.

    Args:
        db: An embedded database that this process owns. Closing it also closes the server.
        *addresses: One or more addresses to listen on, each `HOST:PORT` or `unix:PATH`. Port 0
            selects a free port.
        tls: The certificates for mutual TLS on the `HOST:PORT` addresses. Required for a
            non-loopback address, unless `insecure` is set.
        insecure: Allow non-loopback addresses without encryption or authentication.

    Returns:
        The running server. `addresses` lists its addresses, `clients` counts its connections, and
            `close()` stops it. It is also a context manager.

    Raises:
        ConfigError: An address is missing, is invalid or requires TLS, or `db` is a client or a
            cluster node.
        StorageError: The server cannot listen on an address, for example because it is in use.
    """
    from velocity.py.server.serving import Server  # imported lazily, to speed up startup

    if (backend := owned_backend(db)) is not db._backend:
        db = VelocityDB(backend=backend)
    if db.config.cluster is not None:
        raise ConfigError(
            "cannot serve a cluster node on additional addresses. Connect to its listen address, "
            f"{db.config.cluster.listen}"
        )
    return Server(db, checked_addresses(addresses, tls, insecure), tls)


def owned_backend(db: VelocityDB) -> EmbeddedBackend:
    """Return the backend that the servers of a database use. Raises ConfigError for a client."""
    backend = db._backend.for_serving() if isinstance(db, VelocityDB) else None
    if not isinstance(backend, EmbeddedBackend):
        raise ConfigError(f"db must be an embedded database that this process owns, got {db!r:.80}")
    return backend


def checked_addresses(
    addresses: Sequence[str], tls: TLSConfig | None, insecure: bool
) -> list[Address]:
    """Parse the addresses and check that they may be served. Raises ConfigError."""
    tls_setting(tls)
    if not addresses:
        raise ConfigError(
            "serve requires at least one address, such as 127.0.0.1:7101 or unix:PATH"
        )
    parsed = [address_of(each) for each in addresses]
    for address in parsed:
        address.require_tls(tls, insecure)
    return parsed
