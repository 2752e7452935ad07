"""TLS over a socket that one thread can read while another writes, and that can write without
blocking. `ssl.SSLSocket` supports neither, and batching and multiplexing need both.

OpenSSL works on memory buffers under a lock, and all socket I/O happens outside of that lock.
"""

from __future__ import annotations

import contextlib
import os
import socket
import ssl
import threading
import time
from typing import Any

from velocity.py.wire.readiness import Readiness

RECORD_SIZE = 16 << 10  # maximum plaintext bytes in a TLS record
READ_SIZE = 64 << 10  # minimum bytes to request from the socket
CHUNK_SIZE = 256 << 10  # maximum plaintext bytes that are encrypted at once
LINGER = 1.0  # seconds that a rejected client gets to read the alert


class TLSSocket:
    """A connected socket with TLS. One thread at a time may send, and one may receive.

    As with OpenSSL's own writes, data that was not reported as sent may already be encrypted, so
    the next send must begin with it. Closing sends no close_notify: frames carry their length, so
    the peer detects a truncation without it.

    It has no `fileno`, so code that uses descriptors fails instead of sending plaintext.
    """

    def __init__(
        self,
        context: ssl.SSLContext,
        connected: socket.socket,
        server_side: bool,
        server_hostname: str | None,
    ) -> None:
        """Perform the handshake within the socket's timeout. Closes the socket if that fails."""
        self._socket = connected
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._lock = threading.Lock()  # guards the TLS state and both buffers
        self._received = b""  # decrypted but not yet returned
        self._end: ssl.SSLError | None = None  # why no more data follows
        self._unsent = memoryview(b"")  # the remaining records of the current chunk
        self._chunk_size = 0  # its plaintext bytes
        try:
            if context.check_hostname and not server_hostname:  # wrap_bio would skip the check
                raise ValueError("check_hostname requires server_hostname")
            self._tls = context.wrap_bio(
                self._incoming, self._outgoing, server_side, server_hostname
            )
            self._handshake(server_side)
        except BaseException:
            connected.close()
            raise
        self.family, self.readiness = connected.family, Readiness(connected)
        self.settimeout, self.gettimeout = connected.settimeout, connected.gettimeout
        self.setsockopt, self.getsockopt = connected.setsockopt, connected.getsockopt
        self.getsockname, self.getpeername = connected.getsockname, connected.getpeername
        self.shutdown = connected.shutdown

    def _handshake(self, server_side: bool) -> None:
        timeout = self._socket.gettimeout()
        end = None if timeout is None else time.monotonic() + timeout
        try:
            while not self._advance_handshake():
                if end is not None:
                    self._socket.settimeout(max(end - time.monotonic(), 0.001))
                if not self._incoming.write(self._socket.recv(READ_SIZE)):
                    raise ConnectionResetError("connection closed during the TLS handshake")
        except ssl.SSLError:
            with contextlib.suppress(OSError):
                self._socket.sendall(self._outgoing.read())  # the alert
                if server_side:
                    self._linger()
            raise
        self._socket.settimeout(timeout)
        self._decrypt(b"")  # data may have arrived with the last message of the handshake

    def _advance_handshake(self) -> bool:
        """Process the received messages, send the replies, and return whether it is complete."""
        complete = False
        with contextlib.suppress(ssl.SSLWantReadError):
            self._tls.do_handshake()
            complete = True
        if self._outgoing.pending:
            self._socket.sendall(self._outgoing.read())
        return complete

    def _linger(self) -> None:
        """Wait until the client closes. Closing with unread input would reset the connection, and
        the reset can overtake the alert.
        """
        end = time.monotonic() + LINGER
        self._socket.shutdown(socket.SHUT_WR)
        self._socket.settimeout(LINGER)
        while self._socket.recv(READ_SIZE) and time.monotonic() < end:
            pass

    def getpeercert(self) -> Any:
        """Return the peer's verified certificate, as `ssl.SSLSocket` does."""
        with self._lock:
            return self._tls.getpeercert()

    def recv(self, size: int) -> bytes:
        """Return at most `size` bytes, or none once the peer has closed the connection."""
        while not self._received:
            if isinstance(self._end, ssl.SSLZeroReturnError):
                return b""
            if self._end is not None:
                raise self._end
            records = self._socket.recv(max(size, READ_SIZE))
            if not records:  # not passed to OpenSSL, which would refuse to write afterwards
                return b""
            self._decrypt(records)
        received = self._received
        self._received = received[size:]
        return received[:size]

    def recv_now(self, size: int) -> bytes:
        """Like `recv`, but return all that is decrypted, and raise BlockingIOError instead of
        waiting. Requires a timeout.
        """
        if not self._received and self._end is None:
            if not (records := os.read(self._socket.fileno(), size)):
                return b""
            self._decrypt(records)
        received, self._received = self._received, b""
        if received or isinstance(self._end, ssl.SSLZeroReturnError):
            return received
        raise self._end or BlockingIOError()

    def _decrypt(self, records: bytes) -> None:
        """Decrypt all complete records. A reply to a key update goes out with the next chunk."""
        parts = []
        with self._lock:
            self._incoming.write(records)
            try:
                while self._incoming.pending:
                    if not (part := self._tls.read(RECORD_SIZE)):
                        raise ssl.SSLZeroReturnError("the peer sent close_notify")
                    parts.append(part)
            except ssl.SSLWantReadError:
                pass
            except ssl.SSLError as error:  # reported after the data that precedes it
                self._end = error
        self._received = b"".join(parts)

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
            with self._lock:
                self._chunk_size = self._tls.write(data[:CHUNK_SIZE])
                self._unsent = memoryview(self._outgoing.read())
        try:
            # A socket with a timeout is in non-blocking mode.
            self._unsent = self._unsent[os.write(self._socket.fileno(), self._unsent) :]
        except BlockingIOError:
            return False
        return not self._unsent

    def close(self) -> None:
        self._socket.close()
