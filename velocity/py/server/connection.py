"""A client's connection, as a thread of the server has it."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections import deque
from collections.abc import Callable

from velocity._core.waiting import Wait
from velocity.py.wire.frames import AT_ONCE, MESSAGE_MAX, Channel, Message, framed

OWED_MAX = 1024  # requests that wait for other threads' answers


class Served(Channel):
    """Between two calls it may rest for ever. Its own thread receives. Any thread may answer."""

    greeted = False
    shared = False  # by threads of the client: it asks again before it is answered

    def __init__(self, connected: socket.socket, stops: Callable[[], bool]) -> None:
        super().__init__(connected)
        self._stops = stops
        self._sending = threading.Lock()
        self._frames: deque[bytes] = deque()  # of answers that wait for who sends
        self._held = bytearray()  # answers of its own thread
        self._left = self._sent = 0  # requests that were left to other threads, and their answers
        self._settled: Wait | None = None

    # --- the connection's thread ---

    def receive(self, most: int = MESSAGE_MAX) -> Message:
        """Raises EOFError also when the server stops: who sends without a pause would keep it. One
        that is shared ends when the client has all its answers."""
        message = super().receive(most)
        if self._stops() and not self.shared:
            raise EOFError("the server stops")
        return message

    def _receive_some(self, size: int) -> bytes:
        while True:
            try:
                return super()._receive_some(size)
            except TimeoutError:
                if self.begun or not self.greeted:
                    raise

    def send(self, request: int, kind: int, payload: bytes) -> None:
        with self._sending:
            super().send(request, kind, payload)
        self.flush()

    def send_soon(self, request: int, kind: int, payload: bytes) -> None:
        """Answer with the next `send_held`: small answers go together."""
        self._held += framed(request, kind, payload)
        if len(self._held) >= AT_ONCE:
            self.send_held()

    def send_held(self) -> None:
        if self._held:
            held, self._held = self._held, bytearray()
            with self._sending:
                self.socket.sendall(held)
            self.flush()

    def leave(self) -> bool:
        """Leave a request to another thread. False: there are too many, or it has TLS."""
        if not self.plain or self._left - self._sent >= OWED_MAX:
            return False
        self._left += 1
        return True

    def settle(self, seconds: float) -> bool:
        """Wait for the answers of other threads; whether all have gone."""
        self._settled = Wait()
        return self._left == self._sent or self._settled.wait(seconds)

    def close(self) -> None:
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self.socket, socket.SHUT_RDWR)  # who sends comes to an end
        with self._sending:
            super().close()

    # --- any thread ---

    def owe(self, request: int, kind: int, payload: bytes) -> None:
        """Answer a request that was left to this thread, with the next `flush`."""
        self._frames.append(framed(request, kind, payload))

    def say(self, kind: int, payload: bytes) -> None:
        """Say something that answers no request."""
        self._left += 1
        self.owe(0, kind, payload)
        self.flush()

    def flush(self) -> None:
        """Send what is owed. It never waits: what does not go at once gets a thread."""
        while self._frames and self._sending.acquire(blocking=False):
            frames = [self._frames.popleft() for _ in range(len(self._frames))]
            rest = b""
            with contextlib.suppress(OSError):  # the client has gone
                rest = self.write_now(b"".join(frames))
            if rest:
                threading.Thread(target=self._finish, args=(rest, len(frames)), daemon=True).start()
                return
            self._end(len(frames))

    def _finish(self, rest: bytes, count: int) -> None:
        with contextlib.suppress(OSError):
            self.socket.sendall(rest)
        self._end(count)
        self.flush()

    def _end(self, count: int) -> None:
        self._sent += count
        self._sending.release()
        if self._settled is not None and self._sent == self._left:
            self._settled.end()
