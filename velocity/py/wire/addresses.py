"""Addresses: HOST:PORT, [IPV6]:PORT and unix:PATH."""

from __future__ import annotations

import ipaddress
import os
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from velocity._core.errors import ConfigError

UNIX = "unix:"
PATH_MAX = 107 if sys.platform == "linux" else 103  # bytes of a socket's path that the kernel takes


class Address(NamedTuple):
    """text: as it was given. path: of a unix socket; else host and port."""

    text: str
    path: str | None = None
    host: str = ""
    port: int = 0

    @property
    def stays_here(self) -> bool:
        """Whether what is sent there surely does not leave this machine."""
        if self.path is not None or self.host == "localhost":
            return True
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:  # a name, which may come to mean another machine
            return False

    def anchored(self) -> Address:
        """The same address, whatever the working directory becomes."""
        return self if self.path is None else self._replace(path=os.path.abspath(self.path))

    def refuse_open(self, tls: object, insecure: bool) -> None:
        """Raise ConfigError when others could read along."""
        if not (self.stays_here or tls or insecure):
            raise ConfigError(
                f"{self.text}: is beyond this machine, so it needs tls=TLSConfig(...); "
                "insecure=True does without, and everybody on the way can read and change all"
            )

    @property
    def family(self) -> socket.AddressFamily:
        if self.path is not None:
            return socket.AF_UNIX
        return socket.AF_INET6 if ":" in self.host else socket.AF_INET


def address_of(text: str) -> Address:
    """Read an address. Raises ConfigError that says what is allowed."""
    if not isinstance(text, str):
        raise ConfigError(f"address: wants a str, not {type(text).__name__}")
    if text.startswith(UNIX):
        path = text.removeprefix(UNIX)
        if not path or "\0" in path:
            raise ConfigError(f"address {text!r}: the path of a socket follows unix:")
        return Address(text, path)
    host, colon, port = text.rpartition(":")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    elif ":" in host:
        colon = ""
    if not colon or not host or not (port.isascii() and port.isdigit()) or int(port) > 65535:
        raise ConfigError(
            f"address {text!r}: allowed are HOST:PORT, such as 127.0.0.1:7101, and unix:PATH"
        )
    return Address(text, None, host, int(port))


@contextmanager
def reachable(path: str) -> Iterator[str]:
    """The path in a form that the kernel takes, however long it is."""
    if len(os.fsencode(path)) <= PATH_MAX:
        yield path
        return
    directory, name = os.path.split(path)
    if sys.platform != "linux" or len(os.fsencode(name)) > PATH_MAX - 24:
        raise ConfigError(
            f"unix:{path}: is too long for a socket ({len(os.fsencode(path))} bytes, at most "
            f"{PATH_MAX}): use a shorter path"
        )
    held = os.open(directory or ".", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{held}/{name}"
    finally:
        os.close(held)
