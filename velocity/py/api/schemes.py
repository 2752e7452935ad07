"""Finds the backend for a URL or a server's address."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from importlib.util import find_spec
from typing import TYPE_CHECKING

from velocity._core.errors import ConfigError
from velocity._core.foreign import Default
from velocity._core.suggestions import similar
from velocity.py.api import registry
from velocity.py.api.backend import Backend
from velocity.py.runtime.extras import missing_extra

if TYPE_CHECKING:
    from importlib.metadata import EntryPoints

    from velocity.py.config.tls import TLSConfig

ENTRY_POINTS = "velocity.backends"  # the group in which other packages register URL schemes

_SCHEME = re.compile(r"(?!unix$)[a-z][a-z0-9+.-]*", re.IGNORECASE | re.ASCII)
_MISTYPED_URL = re.compile(r"(?!unix:).*[@?]", re.DOTALL)


@dataclass(frozen=True)
class ConnectOptions:
    """The keyword arguments of `velocity.connect` that are passed to a backend's factory.

    Attributes:
        tls: The client's certificates, or None.
        timeout: Seconds to wait for a server to respond.
        default: A function that converts an unsupported value to a supported one, or None.
        insecure: Whether a non-loopback address may be used without TLS.
        token: The client's access token, or None.
    """

    tls: TLSConfig | None = None
    timeout: float = 5.0
    default: Default | None = None
    insecure: bool = False
    token: str | None = field(default=None, repr=False)


Factory = Callable[[str, ConnectOptions], Backend]


def reject_url(data_dir: str) -> None:
    """A URL is also a valid relative path, which would silently create an empty database."""
    scheme, separator, rest = data_dir.partition(":/")  # pathlib removes the second slash
    if not separator or not _SCHEME.fullmatch(scheme.strip()) or os.path.exists(data_dir):
        return
    has_password = re.search(r"^/?[^/]*:.*@|\?.*password=", rest, re.IGNORECASE)
    if has_password or scheme.strip().lower() in _schemes():
        raise ConfigError(
            f"data_dir must be a path, got a {scheme}:// URL. Pass it to velocity.from_url or "
            "velocity.connect, or to --connect on the command line"
        )


def backend_for_addresses(addresses: list[str], options: ConnectOptions) -> Backend:
    """Connect to the first of these servers that responds."""
    # Reject these first: errors quote an address, which would show a password.
    if any(isinstance(each, str) and _MISTYPED_URL.match(each) for each in addresses):
        raise ConfigError(
            "an address must be HOST:PORT or unix:PATH, without credentials or parameters. A URL "
            "must start with its scheme and ://, as in mongodb://host/database"
        )
    backend: Backend = registry.load(registry.REMOTE_BACKEND)(addresses, options)
    return backend


def _velocity_url(url: str, options: ConnectOptions) -> Backend:
    """velocity://HOST:PORT[,HOST:PORT...]"""
    addresses = url.partition("://")[2].removesuffix("/")
    # Reject these first: errors quote an address, which would show a password.
    if "@" in addresses:
        raise ConfigError(
            "a velocity:// URL must not have credentials",
            code="credentials_in_url",
            remedy="Pass tls=TLSConfig(...) to authenticate, or a token",
        )
    if "?" in addresses:
        raise ConfigError(
            "a velocity:// URL must not have parameters here. Use velocity.from_url, or pass them "
            "to velocity.connect as keyword arguments"
        )
    return backend_for_addresses(addresses.split(","), options)


def _mongodb_url(url: str, options: ConnectOptions) -> Backend:
    if find_spec("pymongo") is None:
        raise ConfigError(missing_extra("the MongoDB backend", "pymongo", "mongodb"))
    backend: Backend = registry.load(registry.MONGODB_BACKEND)(url, options)
    return backend


def is_mongodb(backend: Backend) -> bool:
    """Whether a backend is the MongoDB backend, which this does not import."""
    return f"{type(backend).__module__}:{type(backend).__name__}" == registry.MONGODB_BACKEND


_factories: dict[str, Factory] = {
    "velocity": _velocity_url,
    "mongodb": _mongodb_url,
    "mongodb+srv": _mongodb_url,
}


def register_backend(scheme: str, factory: Factory) -> None:
    """Register a backend, so that `velocity.connect` can open URLs with its scheme.

    An installed package can declare an entry point in the group `velocity.backends` instead.

    Args:
        scheme: The URL scheme, without `://`. It is case-insensitive.
        factory: A function that takes the URL and a `ConnectOptions`, and returns an open backend.

    Raises:
        ConfigError: An argument is invalid, or the scheme is registered with a different factory.
    """
    if not isinstance(scheme, str) or not _SCHEME.fullmatch(scheme):
        raise ConfigError(f"scheme must be a URL scheme other than 'unix', got {scheme!r}")
    if not callable(factory):
        raise ConfigError(f"factory must be callable, got {type(factory).__name__}")
    if _factories.setdefault(scheme.lower(), factory) != factory:
        raise ConfigError(f"the URL scheme {scheme!r} is already registered")


def backend_for_url(url: str, options: ConnectOptions) -> Backend:
    """Open the backend that is registered for the URL's scheme."""
    scheme = url.partition("://")[0].lower()
    if re.search("[:@?]", scheme):  # not quoted, because it may contain a password
        raise ConfigError("a URL must start with its scheme, as in mongodb://host/database")
    backend = (_factories.get(scheme) or _installed(scheme))(url, options)
    if backend is None:  # VelocityDB would open a database in memory instead
        raise ConfigError(f"the factory of the {scheme!r} backend must return a backend, got None")
    return backend


def _entry_points() -> EntryPoints:
    from importlib.metadata import entry_points  # slow to import

    return entry_points(group=ENTRY_POINTS)


def _schemes() -> set[str]:
    return {*_factories, *(name.lower() for name in _entry_points().names)}


def _installed(scheme: str) -> Factory:
    """Errors name only the scheme: the rest of a URL may contain a password."""
    found = {point.value: point for point in _entry_points() if point.name.lower() == scheme}
    if not found:
        known = sorted(_schemes())
        near = similar(scheme, known)
        remedy = None if near else "Install the package that provides its backend"
        if scheme in ("http", "https"):
            remedy = (
                "HTTP serves only the web console. Use the server's --listen address, as HOST:PORT"
            )
        problem = f"unknown URL scheme {scheme!r}: expected {' or '.join(map(repr, known))}"
        raise ConfigError(problem, suggestions=near, remedy=remedy)
    if len(found) > 1:
        raise ConfigError(
            f"several packages provide the URL scheme {scheme!r}: {', '.join(sorted(found))}. "
            "Choose one with velocity.backend.register_backend"
        )
    [point] = found.values()
    try:
        factory: Factory = point.load()
    except Exception as error:  # importing runs the provider's code
        raise ConfigError(f"cannot load the {scheme!r} backend {point.value}: {error}") from error
    if not callable(factory):
        kind = type(factory).__name__
        raise ConfigError(f"the {scheme!r} backend {point.value} must be callable, got {kind}")
    return factory
