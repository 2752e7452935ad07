"""Message framing, in both directions. docs/internals/wire-protocol.md has the layout.

A message that is too large for one frame is split into fragments. All but the last have the flag
MORE.
"""

import os
import socket
import struct
from collections.abc import Callable, Iterator
from typing import Any, ClassVar, NamedTuple, cast

from velocity._core.errors import UnavailableError
from velocity.py.platform.sockets import shut_down
from velocity.py.runtime.forks import closed_on_fork
from velocity.py.wire.readiness import Readiness

HELLO, WELCOME, ERROR, CALL, RESULT, CANCEL, PEER, MAILBOX = range(1, 9)
READ, APPLY = 16, 17  # document requests that the core serves directly
MULTIPLEX = 2  # a request with this id announces concurrent requests on its connection
MORE = 1  # flag: another fragment of this message follows

MAGIC = b"VELWIRE1"
PROTOCOL = 1

HEADER = struct.Struct("<IIBBH")  # size after this field, request ID, kind, flags, zero
HEADER_TAIL = HEADER.size - 4  # header bytes after the size field
FRAME_MAX = (16 << 20) + (64 << 10)  # bytes after the size field
FRAGMENT_SIZE = 1 << 20  # maximum payload bytes in a frame that is sent
MESSAGE_MAX = 1 << 30  # maximum bytes in a reassembled message
BUFFER_SIZE = 64 << 10  # bytes per socket read or buffered write
INVALID_HEADER = (
    "protocol error: invalid frame header. Check that both sides are VelocityDB, and that both or "
    "neither use TLS"
)


class FrameError(UnavailableError):
    """The peer violated the protocol, and the connection is unusable."""


class PeerClosed(EOFError):
    """The peer has closed the connection."""


class Message(NamedTuple):
    """A reassembled message."""

    request: int
    kind: int
    payload: bytes


def framed(request: int, kind: int, payload: bytes) -> bytes:
    """Encode a message as frames."""
    if len(payload) <= FRAGMENT_SIZE:
        return HEADER.pack(HEADER_TAIL + len(payload), request, kind, 0, 0) + payload
    return b"".join(_fragments(request, kind, payload))


def _fragments(request: int, kind: int, payload: bytes) -> Iterator[bytes | memoryview]:
    whole = memoryview(payload)
    for at in range(0, len(payload), FRAGMENT_SIZE):
        fragment = whole[at : at + FRAGMENT_SIZE]
        more = MORE if at + FRAGMENT_SIZE < len(payload) else 0
        yield HEADER.pack(HEADER_TAIL + len(fragment), request, kind, more, 0)
        yield fragment


class FramedSocket:
    """Messages over a connected socket. One thread at a time may send, and one may receive."""

    # Keeps each socket out of garbage cycles. In one, it could be finalized before `__del__` has
    # closed it, which causes a ResourceWarning.
    _owned: ClassVar[set[socket.socket]] = set()

    def __init__(self, connected: socket.socket) -> None:
        self.socket = closed_on_fork(connected)
        self._owned.add(connected)
        self.encrypted = hasattr(connected, "peer_names")
        # For the core: the underlying socket and its TLS filter, or None if it cannot use them.
        self.native = getattr(connected, "native", (connected, None))
        self.readiness: Readiness = getattr(connected, "readiness", None) or Readiness(connected)
        self._send_now: Callable[[bytes], int] | None = getattr(connected, "send_now", None)
        self._recv_now: Callable[[int], bytes] | None = getattr(connected, "recv_now", None)
        self._buffer = bytearray()  # received but not yet parsed
        self._complete = 0  # for `messages_in`: bytes of it that are known to be complete fragments

    def __del__(self) -> None:
        if hasattr(self, "socket"):  # an interrupt may have ended __init__
            self._owned.discard(self.socket)
            self.close()

    def peer_names(self) -> list[str] | None:
        """Return the names that the peer's certificate authenticates, or None without TLS."""
        return cast(Any, self.socket).peer_names() if self.encrypted else None

    def send(self, request: int, kind: int, payload: bytes) -> None:
        if len(payload) <= FRAGMENT_SIZE:
            self.write(framed(request, kind, payload))
            return
        for fragment in _fragments(request, kind, payload):
            self.write(fragment)

    def write(self, frames: bytes | memoryview) -> None:
        self.socket.sendall(frames)

    def write_now(self, frames: bytes) -> bytes:
        """Send without blocking, and return the unsent remainder, which must be sent next."""
        if self._send_now is not None:
            return frames[self._send_now(frames) :]
        try:
            # A socket with a timeout is in non-blocking mode.
            return frames[os.write(self.socket.fileno(), frames) :]
        except BlockingIOError:
            return frames

    def has_next(self) -> bool:
        """Whether a complete frame is already buffered."""
        buffer = self._buffer
        return len(buffer) >= HEADER.size and len(buffer) >= HEADER.unpack_from(buffer)[0] + 4

    def receive(self) -> Message:
        """Return the next message.

        Raises EOFError if the peer has closed the connection, and FrameError for invalid data.
        """
        if not self._buffer:
            received = self._receive_some(BUFFER_SIZE)
            if len(received) >= HEADER.size:
                size, request, kind, flags, zero = HEADER.unpack_from(received)
                if size + 4 == len(received) and not (flags or zero):  # exactly one message
                    return tuple.__new__(Message, (request, kind, received[HEADER.size :]))
            self._buffer += received
        request, kind, flags, payload = self._frame()
        if not flags & MORE:
            return tuple.__new__(Message, (request, kind, payload))  # three times as fast
        fragments, size = [payload], len(payload)
        while flags & MORE:
            next_request, next_kind, flags, payload = self._frame()
            size += len(payload)
            if (next_request, next_kind) != (request, kind) or size > MESSAGE_MAX:
                raise FrameError(
                    "protocol error: the fragments of a message do not match, or exceed 1 GiB"
                )
            fragments.append(payload)
        return Message(request, kind, b"".join(fragments))

    def read_now(self) -> bytes:
        """Read from the socket without blocking, for `messages_in`. Raises EOFError at its end."""
        try:
            if self._recv_now is not None:
                received = self._recv_now(BUFFER_SIZE)
            else:
                received = os.read(self.socket.fileno(), BUFFER_SIZE)
        except BlockingIOError:
            return b""
        if not received:
            raise PeerClosed("connection closed by the peer")
        return received

    def messages_in(self, received: bytes) -> Iterator[Message]:
        """Add data to the buffer, and yield the messages that are complete. Raises FrameError."""
        buffer = self._buffer
        buffer += received
        while len(buffer) >= self._complete + HEADER.size:
            size, _, _, flags, zero = HEADER.unpack_from(buffer, self._complete)
            end = self._complete + size + 4
            if not HEADER_TAIL <= size <= FRAME_MAX or zero or end > 2 * MESSAGE_MAX:
                raise FrameError(INVALID_HEADER)
            if len(buffer) < end:
                return
            if flags & MORE:
                self._complete = end
            else:
                self._complete = 0
                yield self.receive()

    def put_back(self, buffer: bytes) -> None:
        """Buffer data that the caller has read from the socket itself, for the next `receive`."""
        self._buffer += buffer

    def _frame(self) -> tuple[int, int, int, bytes]:
        buffer = self._buffer
        if len(buffer) < HEADER.size:
            self._fill(HEADER.size)
        size, request, kind, flags, zero = HEADER.unpack_from(buffer)
        if not HEADER_TAIL <= size <= FRAME_MAX or flags & ~MORE or zero:
            raise FrameError(INVALID_HEADER)
        end = HEADER.size - HEADER_TAIL + size
        if len(buffer) < end:
            self._fill(end)
        payload = bytes(memoryview(buffer)[HEADER.size : end])
        del buffer[:end]
        return request, kind, flags, payload

    def _fill(self, size: int) -> None:
        """Receive until `size` bytes are buffered."""
        buffer = self._buffer
        while len(buffer) < size:
            buffer += self._receive_some(max(BUFFER_SIZE, min(size - len(buffer), FRAGMENT_SIZE)))

    def _receive_some(self, size: int) -> bytes:
        more = self.socket.recv(size)
        if not more:
            raise PeerClosed("connection closed by the peer")
        return more

    def shut_down(self) -> None:
        """Disconnect, which wakes whoever waits for the socket. Any thread may call this."""
        shut_down(self.socket.shutdown)

    def close(self) -> None:
        self.socket.close()
