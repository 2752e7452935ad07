"""connect: opens a database that another process serves."""

from __future__ import annotations

from velocity._core.foreign import Default
from velocity.py.api.database import VelocityDB
from velocity.py.config.tls import TLSConfig


def connect(
    *addresses: str,
    tls: TLSConfig | None = None,
    timeout: float = 5.0,
    default: Default | None = None,
    insecure: bool = False,
) -> VelocityDB:
    """Connect to a database that another process serves. It has the methods of VelocityDB.

    addresses: HOST:PORT or unix:PATH; with several, the next is taken when one fails. tls: this
    side's certificates, needed beyond this machine unless insecure=True. timeout: seconds that a
    call waits for a server; work on it may take longer. default: as in Config. Raises
    UnavailableError when no server is there.
    """
    from velocity.py.client.database import open_remote  # it needs much that others do without

    return open_remote(addresses, tls, timeout, default, insecure)
