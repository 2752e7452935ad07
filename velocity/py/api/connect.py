"""connect: opens a database by address or URL."""

from __future__ import annotations

from velocity._core.errors import ConfigError
from velocity._core.foreign import Default
from velocity.py.api.database import VelocityDB
from velocity.py.api.registry import ConnectOptions, backend_for_addresses, backend_for_url
from velocity.py.config.settings import flag_setting, seconds_setting
from velocity.py.config.tls import TLSConfig, tls_setting
from velocity.py.wire.addresses import UNIX


def _is_url(address: object) -> bool:
    """unix:///a/b is not a URL but the socket /a/b."""
    return isinstance(address, str) and "://" in address and not address.startswith(UNIX)


def connect(
    *addresses: str,
    tls: TLSConfig | None = None,
    timeout: float = 5.0,
    default: Default | None = None,
    insecure: bool = False,
    tracing: bool = False,
) -> VelocityDB:
    """Connect to a database that another process serves, or open a backend by its URL.

    addresses: HOST:PORT or unix:PATH, where the next one is tried when one fails; or a single URL,
    such as velocity://HOST:PORT. tls: the client's certificates, required for a non-loopback
    address unless insecure=True. timeout: seconds to wait for a server; a call that it has accepted
    may take longer. default: as in Config. tracing: as in Config. Raises UnavailableError if no
    server responds, and ConfigError for an unknown URL scheme.
    """
    options = ConnectOptions(
        tls_setting(tls), seconds_setting("timeout", timeout), default, insecure
    )
    tracing = flag_setting("tracing", tracing)
    if not any(map(_is_url, addresses)):
        backend = backend_for_addresses(list(addresses), options)
    elif len(addresses) == 1:
        backend = backend_for_url(addresses[0], options)
    else:
        raise ConfigError(f"connect takes one URL, got {len(addresses)} addresses")
    try:
        return VelocityDB(backend=backend, tracing=tracing)
    except BaseException:
        backend.close()
        raise
