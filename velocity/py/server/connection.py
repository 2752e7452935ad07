"""The server's side of a client connection."""

from __future__ import annotations

import contextlib
import math
import socket
import threading
from collections import deque
from collections.abc import Callable

from velocity._core.waiting import Wait
from velocity.py.wire.frames import BUFFER_SIZE, MESSAGE_MAX, Channel, Message, framed

DEFERRED_MAX = 1024  # requests whose replies are left to other threads


class ClientConnection(Channel):
    """A connection that may be idle indefinitely between calls.

    Its own thread receives, and any thread may reply.
    """

    handshake_done = False
    timeout = math.inf  # seconds that a call may wait, so that the client gets its reply in time
    multiplexed = False  # the client multiplexes: it sends requests without waiting for replies

    def __init__(self, connected: socket.socket, is_stopping: Callable[[], bool]) -> None:
        super().__init__(connected)
        self._is_stopping = is_stopping
        self._send_lock = threading.Lock()
        self._frames: deque[bytes] = deque()  # deferred replies that are not sent yet
        self._buffered = bytearray()  # replies of the connection's own thread
        self._deferred = self._sent = 0  # deferred requests, and replies sent to them
        self._drained: Wait | None = None

    # --- the connection's thread ---

    def receive(self, most: int = MESSAGE_MAX) -> Message:
        """Receive a request.

        Raises EOFError once the server is stopping, so that a busy client cannot delay it. A
        multiplexed connection ends when the client has all its replies.
        """
        message = super().receive(most)
        if self._is_stopping() and not self.multiplexed:
            raise EOFError("the server is shutting down")
        return message

    def check_connected(self) -> None:
        """Raise EOFError if the client has hung up, and so has reported its calls as failed.

        They can wait in a socket for any length of time, such as while this process is paused.
        """
        if self.readiness.has_hung_up():
            raise EOFError("the client has disconnected")

    def _receive_some(self, size: int) -> bytes:
        while True:
            try:
                return super()._receive_some(size)
            except TimeoutError:
                if self.mid_message or not self.handshake_done:
                    raise

    def send(self, request: int, kind: int, payload: bytes) -> None:
        with self._send_lock:
            super().send(request, kind, payload)
        self.flush()

    def buffer_reply(self, request: int, kind: int, payload: bytes) -> None:
        """Buffer a reply until the next `send_buffered`, so that small replies share a write."""
        self._buffered += framed(request, kind, payload)
        if len(self._buffered) >= BUFFER_SIZE:
            self.send_buffered()

    def send_buffered(self) -> None:
        if self._buffered:
            buffered, self._buffered = memoryview(self._buffered), bytearray()
            with self._send_lock:
                self.write(buffered)
            self.flush()

    def defer_reply(self) -> bool:
        """Leave a request's reply to another thread.

        Returns False if too many replies are deferred.
        """
        if self._deferred - self._sent >= DEFERRED_MAX:
            return False
        self._deferred += 1
        return True

    def wait_for_deferred(self, seconds: float) -> bool:
        """Wait for the deferred replies. Returns whether all of them were sent."""
        self._drained = Wait()
        return self._deferred == self._sent or self._drained.wait(seconds)

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)  # unblocks a sending thread
        with self._send_lock:
            super().close()

    # --- any thread ---

    def write(self, frames: bytes | memoryview) -> None:
        """Stop sending after a failure: the client would read the next reply as part of this."""
        try:
            super().write(frames)
        except OSError:
            with contextlib.suppress(OSError):
                self.socket.shutdown(socket.SHUT_WR)
            raise

    def queue_reply(self, request: int, kind: int, payload: bytes) -> None:
        """Queue the reply to a deferred request for the next `flush`."""
        self._frames.append(framed(request, kind, payload))

    def send_notice(self, kind: int, payload: bytes) -> None:
        """Send a message that is not a reply to any request."""
        self._deferred += 1
        self.queue_reply(0, kind, payload)
        self.flush()

    def flush(self) -> None:
        """Send the queued replies without blocking. A new thread sends whatever does not fit."""
        while self._frames and self._send_lock.acquire(blocking=False):
            frames = [self._frames.popleft() for _ in range(len(self._frames))]
            rest = b""
            with contextlib.suppress(OSError):  # the client has disconnected
                rest = self.write_now(b"".join(frames))
            if rest:
                threading.Thread(target=self._finish, args=(rest, len(frames)), daemon=True).start()
                return
            self._mark_sent(len(frames))

    def _finish(self, rest: bytes, count: int) -> None:
        with contextlib.suppress(OSError):
            self.write(rest)
        self._mark_sent(count)
        self.flush()

    def _mark_sent(self, count: int) -> None:
        self._sent += count
        self._send_lock.release()
        if self._drained is not None and self._sent == self._deferred:
            self._drained.end()
