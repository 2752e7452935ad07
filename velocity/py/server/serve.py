"""serve: gives other processes access to a database that is open in this one."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from velocity._core.errors import ConfigError
from velocity.py.api.database import VelocityDB
from velocity.py.backends.embedded import EmbeddedBackend
from velocity.py.config.tls import TLSConfig, tls_setting
from velocity.py.wire.addresses import Address, address_of

if TYPE_CHECKING:
    from velocity.py.server.serving import Server


def serve(
    db: VelocityDB, *addresses: str, tls: TLSConfig | None = None, insecure: bool = False
) -> Server:
    """Serve an open database to other processes, which call `velocity.connect` with an address.

    Any client that can reach an address may read and write everything. A Unix socket has the owner
    and the mode of its directory.

    Args:
        db: The database. Closing it also closes the server.
        *addresses: HOST:PORT (port 0 picks a free one) or unix:PATH.
        tls: Enables mutual TLS on HOST:PORT addresses. Required on non-loopback addresses.
        insecure: Allows non-loopback addresses without TLS.

    Returns:
        The server, which has `addresses` and `close`.

    Raises:
        ConfigError: An argument is invalid.
        StorageError: An address is in use.
    """
    from velocity.py.server.serving import Server  # imported lazily, to speed up startup

    if not isinstance(db, VelocityDB) or not isinstance(db._backend, EmbeddedBackend):
        raise ConfigError("serve: wants a database that is open in this process")
    if db.config.cluster is not None:
        raise ConfigError(f"serve: a node serves at {db.config.cluster.listen}, and there only")
    return Server(db, checked_addresses(addresses, tls, insecure), tls)


def checked_addresses(
    addresses: Sequence[str], tls: TLSConfig | None, insecure: bool
) -> list[Address]:
    """Parse the addresses and check that they may be served. Raises ConfigError."""
    tls_setting(tls)
    if not addresses:
        raise ConfigError("serve: wants an address, such as 127.0.0.1:7101 or unix:PATH")
    parsed = [address_of(each) for each in addresses]
    for address in parsed:
        address.require_tls(tls, insecure)
    return parsed
