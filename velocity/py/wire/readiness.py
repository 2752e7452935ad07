"""Polls a socket without exposing its descriptor, which would let a caller bypass TLS."""

from __future__ import annotations

import _socket
import select
import socket
from collections.abc import Callable
from typing import TYPE_CHECKING

from velocity._core.engine import has_input
from velocity.py.platform.sockets import has_hung_up

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop


class Readiness:
    """Detects when a connected socket is readable, writable or disconnected."""

    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected
        self._key = connected.fileno()  # identifies it to a loop, also after a fork has closed it

    def has_input(self) -> bool:
        """Whether the peer has sent something, or has closed the connection."""
        return has_input(self._socket.fileno())

    def stays_silent(self) -> bool:
        """Wait for input, and return whether the socket's timeout has expired without any.

        Returns False at once for a closed socket, and for one of gevent or eventlet.
        """
        timeout, descriptor = self._socket.gettimeout(), self._socket.fileno()
        if timeout is None or descriptor < 0 or not isinstance(self._socket, _socket.socket):
            return False
        poller = select.poll()
        poller.register(descriptor, select.POLLIN)
        return not poller.poll(1000 * timeout)

    def has_hung_up(self) -> bool:
        """Whether the peer has closed the connection, even if its input is still unread."""
        return has_hung_up(self._socket)

    def add_reader(self, loop: AbstractEventLoop, callback: Callable[[], object]) -> None:
        loop.add_reader(self._key, callback)

    def add_writer(self, loop: AbstractEventLoop, callback: Callable[[], object]) -> None:
        loop.add_writer(self._key, callback)

    def remove_reader(self, loop: AbstractEventLoop) -> None:
        loop.remove_reader(self._key)

    def remove_writer(self, loop: AbstractEventLoop) -> None:
        loop.remove_writer(self._key)
