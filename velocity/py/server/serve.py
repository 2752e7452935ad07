"""serve: lets other processes use a database that is open in this one."""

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
    """Let other processes use an open database: they call `velocity.connect` with an address.

    addresses: HOST:PORT (port 0: any that is free) or unix:PATH. The server that is returned has
    `addresses` and `close`. Closing the database ends it, too. Whoever reaches an address may read
    and write everything. A unix socket has the owner and the mode of its directory. tls: for
    HOST:PORT, both sides show certificates; beyond this machine it is needed, unless insecure=True
    is said. Raises ConfigError, and StorageError when an address is taken.
    """
    from velocity.py.server.serving import Server  # it needs much that others do without

    if not isinstance(db, VelocityDB) or not isinstance(db._backend, EmbeddedBackend):
        raise ConfigError("serve: wants a database that is open in this process")
    if db.config.cluster is not None:
        raise ConfigError(f"serve: a node serves at {db.config.cluster.listen}, and there only")
    return Server(db, checked_addresses(addresses, tls, insecure), tls)


def checked_addresses(
    addresses: Sequence[str], tls: TLSConfig | None, insecure: bool
) -> list[Address]:
    """Addresses that may be served. Raises ConfigError."""
    tls_setting(tls)
    if not addresses:
        raise ConfigError("serve: wants an address, such as 127.0.0.1:7101 or unix:PATH")
    wanted = [address_of(each) for each in addresses]
    for address in wanted:
        address.require_tls(tls, insecure)
    return wanted
