"""Frames: what goes over a connection, in both directions. docs/formats.md has the bytes.

A message that is too large for one frame goes in pieces, which have MORE but for the last.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Iterator
from typing import NamedTuple

from velocity._core.errors import UnavailableError
from velocity.py.runtime.threads import closed_on_fork

HELLO, WELCOME, ERROR, CALL, RESULT, CANCEL, PEER, MAILBOX = range(1, 9)
READ, APPLY = 16, 17  # of documents; the core answers them
MULTIPLEX = 2  # a request with this id announces concurrent requests on its connection
MORE = 1  # flag: another piece of this message follows

MAGIC = b"VELWIRE1"
PROTOCOL = 1

HEADER = struct.Struct("<IIBBH")  # size of what follows this field, request, kind, flags, zero
REST = HEADER.size - 4  # of the header, after the size
FRAME_MAX = (16 << 20) + (64 << 10)  # bytes after the size
PIECE = 1 << 20  # bytes of a message in one frame
MESSAGE_MAX = 1 << 30  # bytes of a message in all its pieces
AT_ONCE = 64 << 10  # bytes that are asked of a socket


class FrameError(UnavailableError):
    """What came is no frame: the connection is of no more use."""


class Message(NamedTuple):
    """All pieces of a message together."""

    request: int
    kind: int
    payload: bytes


def framed(request: int, kind: int, payload: bytes) -> bytes:
    """The frames of a message."""
    if len(payload) <= PIECE:
        return HEADER.pack(REST + len(payload), request, kind, 0, 0) + payload
    return b"".join(_pieces(request, kind, payload))


def _pieces(request: int, kind: int, payload: bytes) -> Iterator[bytes | memoryview]:
    whole = memoryview(payload)
    for at in range(0, len(payload), PIECE):
        piece = whole[at : at + PIECE]
        more = MORE if at + PIECE < len(payload) else 0
        yield HEADER.pack(REST + len(piece), request, kind, more, 0)
        yield piece


class Channel:
    """Messages over a connected socket. One thread at a time sends, and one receives."""

    def __init__(self, connected: socket.socket) -> None:
        self.socket = closed_on_fork(connected)
        self.plain = type(connected) is socket.socket  # no TLS
        self._come = bytearray()  # and not looked at yet
        self.begun = False  # a message has come in part

    def __del__(self) -> None:
        self.close()

    def send(self, request: int, kind: int, payload: bytes) -> None:
        if len(payload) <= PIECE:
            self.write(framed(request, kind, payload))
            return
        for piece in _pieces(request, kind, payload):
            self.write(piece)

    def write(self, frames: bytes | memoryview) -> None:
        self.socket.sendall(frames)

    def write_now(self, frames: bytes) -> bytes:
        """Send what goes without waiting; what is left. Not for TLS."""
        try:
            return frames[os.write(self.socket.fileno(), frames) :]  # a timeout has it not block
        except BlockingIOError:
            return frames

    def has_next(self) -> bool:
        """Whether a frame has come already that `receive` will look at."""
        come = self._come
        return len(come) >= HEADER.size and len(come) >= HEADER.unpack_from(come)[0] + 4

    def receive(self, most: int = MESSAGE_MAX) -> Message:
        """The next message, of at most so many bytes. Raises EOFError when the other side has
        ended, FrameError for what is no message."""
        self.begun = bool(self._come)
        request, kind, flags, payload = self._frame(most)
        if not flags & MORE:
            return tuple.__new__(Message, (request, kind, payload))  # in a third of the time
        pieces, size = [payload], len(payload)
        while flags & MORE:
            again, same, flags, payload = self._frame(most)
            size += len(payload)
            if (again, same) != (request, kind) or size > most:
                raise FrameError("pieces of a message that do not go together, or too many")
            pieces.append(payload)
        return Message(request, kind, b"".join(pieces))

    def put_back(self, come: bytes) -> None:
        """What another has received from the socket, which `receive` looks at first."""
        self._come += come

    def _frame(self, most: int) -> tuple[int, int, int, bytes]:
        come = self._come
        if len(come) < HEADER.size:
            self._gather(HEADER.size)
        size, request, kind, flags, zero = HEADER.unpack_from(come)
        if not REST <= size <= FRAME_MAX or size > REST + most or flags & ~MORE or zero:
            raise FrameError("what came is no frame of VelocityDB")
        end = HEADER.size - REST + size
        if len(come) < end:
            self._gather(end)
        payload = bytes(memoryview(come)[HEADER.size : end])
        del come[:end]
        return request, kind, flags, payload

    def _gather(self, size: int) -> None:
        """Receive until so many bytes are there."""
        come = self._come
        while len(come) < size:
            come += self._receive_some(max(AT_ONCE, min(size - len(come), PIECE)))
            self.begun = True

    def _receive_some(self, size: int) -> bytes:
        more = self.socket.recv(size)
        if not more:
            raise EOFError("the connection has ended")
        return more

    def close(self) -> None:
        self.socket.close()
