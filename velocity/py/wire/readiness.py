"""Polls a socket without exposing its descriptor, which would let a caller bypass TLS."""

from __future__ import annotations

import select
import socket
from collections.abc import Callable
from typing import TYPE_CHECKING

from velocity._core.engine import has_input

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop

HUNG_UP = getattr(select, "POLLRDHUP", select.POLLHUP)  # macOS has only the latter


class Readiness:
    """Detects when a connected socket is readable, writable or disconnected."""

    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected
        self._key = connected.fileno()  # identifies it to a loop, also after a fork has closed it

    def has_input(self) -> bool:
        """Whether the peer has sent something, or has closed the connection."""
        return has_input(self._socket.fileno())

    def has_hung_up(self) -> bool:
        """Whether the peer has closed the connection, even if its input is still unread."""
        poller = select.poll()
        poller.register(self._socket, HUNG_UP)
        return bool(poller.poll(0))

    def add_reader(self, loop: AbstractEventLoop, callback: Callable[[], object]) -> None:
        loop.add_reader(self._key, callback)

    def add_writer(self, loop: AbstractEventLoop, callback: Callable[[], object]) -> None:
        loop.add_writer(self._key, callback)

    def remove_reader(self, loop: AbstractEventLoop) -> None:
        loop.remove_reader(self._key)

    def remove_writer(self, loop: AbstractEventLoop) -> None:
        loop.remove_writer(self._key)
