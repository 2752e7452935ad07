"""Addresses: HOST:PORT, [IPV6]:PORT and unix:PATH."""

import ipaddress
import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from velocity._core.errors import ConfigError
from velocity.py.platform.sockets import NAME_MAX, PATH_MAX, short_path

UNIX = "unix:"


class Address(NamedTuple):
    """A parsed address: `path` for a Unix socket, else `host` and `port`. `text` is the input."""

    text: str
    path: str | None = None
    host: str = ""
    port: int = 0

    @property
    def is_local(self) -> bool:
        """Whether traffic to this address is guaranteed to stay on this machine."""
        if self.path is not None or self.host == "localhost":
            return True
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:  # a host name may resolve to another machine
            return False

    @property
    def is_wildcard(self) -> bool:
        """Whether this address stands for all interfaces, such as 0.0.0.0."""
        try:
            return ipaddress.ip_address(self.host).is_unspecified
        except ValueError:
            return False

    def anchored(self) -> Address:
        """Return an equivalent address that does not depend on the working directory."""
        return self if self.path is None else self._replace(path=os.path.abspath(self.path))

    def require_tls(self, tls: object, insecure: bool) -> None:
        """Raise ConfigError for a non-loopback address without TLS, unless `insecure` is set."""
        if not (self.is_local or tls or insecure):
            raise ConfigError(
                f"{self.text} is not a loopback address and requires TLS",
                code="tls_required",
                remedy="Pass tls=TLSConfig(...), or insecure=True to disable encryption and "
                "authentication",
            )

    @property
    def family(self) -> socket.AddressFamily:
        if self.path is not None:
            return socket.AF_UNIX
        return socket.AF_INET6 if ":" in self.host else socket.AF_INET


def address_of(text: str) -> Address:
    """Parse an address. Raises ConfigError if it is invalid."""
    if not isinstance(text, str):
        raise ConfigError(f"address must be a string, got {type(text).__name__}")
    if text.startswith(UNIX):
        path = text.removeprefix(UNIX)
        if not path or "\0" in path:
            raise ConfigError(f"address must have a valid socket path after unix:, got {text!r}")
        return Address(text, path)
    host, colon, port = text.rpartition(":")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    elif ":" in host:
        colon = ""
    if not colon or not host or not (port.isascii() and port.isdigit()) or int(port) > 65535:
        raise ConfigError(
            f"address must be HOST:PORT (such as 127.0.0.1:7101) or unix:PATH, got {text!r}"
        )
    return Address(text, None, host, int(port))


def host_and_port(address: tuple[Any, ...]) -> str:
    """Format the address of a TCP socket as HOST:PORT or [IPV6]:PORT."""
    host, port = address[:2]
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


@contextmanager
def reachable(path: str) -> Iterator[str]:
    """Yield an equivalent socket path that is within the kernel's length limit."""
    if len(os.fsencode(path)) <= PATH_MAX:
        yield path
        return
    directory, name = os.path.split(path)
    if len(os.fsencode(name)) > NAME_MAX:
        raise ConfigError(
            f"unix:{path}: socket path must be at most {PATH_MAX} bytes, got "
            f"{len(os.fsencode(path))}. Use a shorter path"
        )
    with short_path(directory or ".", name) as short:
        yield short
