"""connect: opens a database by address or URL."""

import os
from dataclasses import replace
from typing import Unpack

from velocity._core.errors import ConfigError
from velocity._core.foreign import Default
from velocity.py.api.database import VelocityDB
from velocity.py.api.schemes import ConnectOptions, backend_for_addresses, backend_for_url
from velocity.py.config.settings import Retired, check_retired, flag_setting, seconds_setting
from velocity.py.config.tls import TLSConfig, is_overridden, tls_setting
from velocity.py.wire.addresses import UNIX

TOKEN_MAX = 2048  # bytes; a token must fit in HELLO


def _checked(token: object) -> str | None:
    """Return the token, or raise a ConfigError that does not show it."""
    if token is None:
        return None
    if not isinstance(token, str):
        raise ConfigError(f"token must be a string or None, got {type(token).__name__}")
    if not token.isprintable():
        raise ConfigError("token must have only printable characters. Remove any line break")
    if not 0 < (size := len(token.encode())) <= TOKEN_MAX:
        raise ConfigError(f"token must have 1 to {TOKEN_MAX} bytes, got {size}")
    return token


def _is_url(address: object) -> bool:
    """unix:///a/b is not a URL but the socket /a/b."""
    return isinstance(address, str) and "://" in address and not address.startswith(UNIX)


def _anchored(
    addresses: tuple[str, ...], options: ConnectOptions
) -> tuple[tuple[str, ...], ConnectOptions]:
    """Return equivalents that do not depend on the working directory."""
    if (tls := options.tls) is not None and not is_overridden(tls, server=False):
        ca, cert, key = map(os.path.abspath, tls._paths())
        options = replace(options, tls=TLSConfig(ca, cert, key, tls.check_hostname))
    anchored = [
        UNIX + os.path.abspath(each.removeprefix(UNIX)) if each.startswith(UNIX) else each
        for each in addresses
    ]
    return tuple(anchored), options


def connect(
    *addresses: str,
    tls: TLSConfig | None = None,
    timeout: float = 5.0,
    default: Default | None = None,
    insecure: bool = False,
    tracing: bool = False,
    token: str | None = None,
    **retired: Unpack[Retired],
) -> VelocityDB:
    """Connect to a database server, or open a storage backend by its URL.

    Args:
        *addresses: One or more addresses, each `HOST:PORT` or `unix:PATH`. If one fails, or its
            node cannot reach a majority, the next is used. Alternatively a single URL, such as
            `velocity://HOST:PORT` or `mongodb://HOST/DATABASE`. A MongoDB URL also has the
            credentials and the TLS settings.
        tls: The client's certificates. Required for a non-loopback address, unless `insecure` is
            True.
        timeout: Seconds to wait for a server to respond, and for a node to reach a majority. A call
            that the server is executing may take longer.
        default: A function that converts an unsupported value to a supported one, as in
            `json.dumps`.
        insecure: Allow a non-loopback address without TLS, and so without encryption or
            authentication.
        tracing: Emit an OpenTelemetry span for each call.
        token: An access token to which the server's configuration grants a role.
        **retired: Options of earlier releases, which have no effect.

    Returns:
        The database, with the same methods as one that is opened in this process.

    Raises:
        UnavailableError: No server responded, or a certificate was rejected.
        PermissionDeniedError: The server grants no role to the token or the certificate, or MongoDB
            rejected the credentials.
        ConfigError: An argument is invalid, the URL scheme is unknown, or the addresses belong to
            different clusters.
    """
    options = ConnectOptions(
        tls_setting(tls), seconds_setting("timeout", timeout), default, insecure, _checked(token)
    )
    tracing = flag_setting("tracing", tracing)
    check_retired(retired, "connect")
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
    db._connected_to = _anchored(addresses, options)
    return db
