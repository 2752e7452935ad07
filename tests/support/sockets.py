"""Inspects the sockets of this process, including those of the core."""

import contextlib
import os
import socket

from velocity.py.wire.addresses import address_of


def sockets_at(address, inspect=socket.socket.getsockname):
    """Return `inspect` of the TCP listener at an address, and of each connection it has accepted."""
    where, found = address_of(address), []
    for descriptor in map(int, os.listdir("/dev/fd")):
        with contextlib.suppress(OSError):  # not a socket, or closed
            borrowed = socket.socket(fileno=descriptor)
            try:
                if borrowed.getsockname() == (where.host, where.port):
                    found.append(inspect(borrowed))
            finally:
                borrowed.detach()
    return found
