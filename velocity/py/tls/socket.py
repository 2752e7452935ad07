"""TLS over a socket that one thread can read while another writes, and that can write without
blocking. `ssl.SSLSocket` supports neither, and batching and multiplexing need both.
"""

import os
import socket
import time

from velocity._core.engine import TLSFilter
from velocity.py.runtime.threads import in_greenlet
from velocity.py.tls.filter import Filter
from velocity.py.wire.readiness import Readiness

READ_SIZE = 64 << 10  # minimum bytes to request from the socket
CHUNK_SIZE = 256 << 10  # maximum plaintext bytes that are encrypted at once


class TLSSocket:
    """A connected socket with TLS. One thread at a time may send, and one may receive.

    As with OpenSSL's own writes, data that was not reported as sent may already be encrypted, so
    the next send must begin with it. Closing sends no close_notify: frames carry their length, so
    the peer detects a truncation without it.

    It has no `fileno`, so code that uses descriptors fails instead of sending plaintext.
    """

    def __init__(self, connected: socket.socket, filter: Filter) -> None:
        self._socket, self._filter, self.peer_names = connected, filter, filter.peer_names
        self._early = b""  # data that arrived with the last message of the handshake
        self._unsent = memoryview(b"")  # the remaining records of the current chunk
        self._chunk_size = 0  # its plaintext bytes
        # Waiting for a remote server in the core would block the other greenlets.
        in_core = isinstance(filter, TLSFilter) and not in_greenlet()
        self.native = (connected, filter) if in_core else None
        self.family, self.readiness = connected.family, Readiness(connected)
        self.settimeout, self.gettimeout = connected.settimeout, connected.gettimeout
        self.setsockopt, self.getsockopt = connected.setsockopt, connected.getsockopt
        self.getsockname, self.getpeername = connected.getsockname, connected.getpeername
        self.shutdown = connected.shutdown

    def handshake(self) -> None:
        """Complete the handshake within the socket's timeout. Raises OSError."""
        timeout, start, records = self._socket.gettimeout(), time.monotonic(), b""
        while True:
            self._early = self._filter.decrypt(records)
            try:
                if messages := self._filter.encrypt(b""):  # or an alert
                    self._socket.sendall(messages)
            finally:
                is_open = self._filter.established or self._filter.is_open()
            if self._filter.established:
                break
            if timeout is not None:
                self._socket.settimeout(max(start + timeout - time.monotonic(), 0.001))
            if not (is_open and (records := self._socket.recv(READ_SIZE))):
                raise ConnectionResetError("connection closed during the TLS handshake")
        self._socket.settimeout(timeout)

    def recv(self, size: int) -> bytes:
        """Return data, or none once the peer has closed the connection. `size` is only a hint."""
        received, self._early = self._early, b""
        while not received and self._filter.is_open():
            if not (records := self._socket.recv(max(size, READ_SIZE))):
                break
            received = self._filter.decrypt(records)
        return received

    def recv_now(self, size: int) -> bytes:
        """Like `recv`, but raise BlockingIOError instead of waiting. Requires a timeout."""
        received, self._early = self._early, b""
        while not received and self._filter.is_open():
            if not (records := os.read(self._socket.fileno(), size)):
                break
            received = self._filter.decrypt(records)
        return received

    def send(self, data: bytes | memoryview) -> int:
        """Send the first chunk of the data, and return its size."""
        if not self._send_chunk_now(data):
            while self._unsent:
                self._unsent = self._unsent[self._socket.send(self._unsent) :]
        return self._chunk_size

    def sendall(self, data: bytes | memoryview) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self.send(rest) :]

    def send_now(self, data: bytes) -> int:
        """Send without blocking, and return the number of bytes sent. Requires a timeout."""
        if len(data) <= CHUNK_SIZE:
            return self._chunk_size if self._send_chunk_now(data) else 0
        sent, whole = 0, memoryview(data)
        while sent < len(data) and self._send_chunk_now(whole[sent:]):
            sent += self._chunk_size
        return sent

    def _send_chunk_now(self, data: bytes | memoryview) -> bool:
        """Continue the current chunk or begin the next. Return whether it was sent completely."""
        if not self._unsent:
            chunk = bytes(data[:CHUNK_SIZE])
            self._chunk_size, self._unsent = len(chunk), memoryview(self._filter.encrypt(chunk))
        try:
            # A socket with a timeout is in non-blocking mode.
            self._unsent = self._unsent[os.write(self._socket.fileno(), self._unsent) :]
        except BlockingIOError:
            return False
        return not self._unsent

    def close(self) -> None:
        self._socket.close()
