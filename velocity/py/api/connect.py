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
    """Connect to a database server, or open a storage backend by its URL.

    Args:
        *addresses: One or more addresses, each `HOST:PORT` or `unix:PATH`. If one fails, the next
            is tried. Alternatively a single URL, such as `velocity://HOST:PORT`.
        tls: The client's certificates. Required for a non-loopback address, unless `insecure` is
            True.
        timeout: Seconds to wait for a server to respond. A call that the server has accepted may
            take longer.
        default: A function that converts an unsupported value to a supported one, as in
            `json.dumps`.
        insecure: Allow a non-loopback address without TLS, and so without encryption or
            authentication.
        tracing: Emit an OpenTelemetry span for each call.

    Returns:
        The database, with the same methods as one that is opened in this process.

    Raises:
        UnavailableError: No server responded.
        ConfigError: An argument is invalid, or the URL scheme is unknown.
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
        raise ConfigError(f"a URL must be the only address, got {len(addresses)} addresses")
    try:
        db = VelocityDB(backend=backend, tracing=tracing)
    except BaseException:
        backend.close()
        raise
    db._suggests_names = True
    return db
