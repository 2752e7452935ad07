"""A minimal Redis client. With redis-py, most of a call's time would be the client's."""

import socket
import ssl
from contextlib import ExitStack
from typing import Any

import hiredis


class Client:
    """Connects to a Unix socket's path, or to a host and port."""

    def __init__(self, address: str | tuple[str, int], tls: ssl.SSLContext | None = None) -> None:
        is_unix = isinstance(address, str)
        with ExitStack() as on_error:
            plain = on_error.enter_context(
                socket.socket(socket.AF_UNIX if is_unix else socket.AF_INET)
            )
            plain.connect(address)
            if not is_unix:
                plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._socket = tls.wrap_socket(plain, server_hostname=address[0]) if tls else plain
            on_error.pop_all()
        self._reader, self._buffer = hiredis.Reader(), bytearray(1 << 16)

    def call(self, *command: str | bytes | int) -> Any:
        """Send a command and return its reply. Raise hiredis.ReplyError for an error reply."""
        self._socket.sendall(hiredis.pack_command(command))
        reply = False
        while reply is False:
            if not (size := self._socket.recv_into(self._buffer)):
                raise ConnectionError("Redis closed the connection")
            self._reader.feed(self._buffer, 0, size)
            reply = self._reader.gets()
        if isinstance(reply, hiredis.ReplyError):
            raise reply
        return reply

    def close(self) -> None:
        self._socket.close()
