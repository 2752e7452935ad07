"""BackupStream: a backup on its way to a client, which writes it to a file of its own."""

from __future__ import annotations

import _socket
from contextlib import AbstractContextManager, closing
from typing import Any

from velocity._core.engine import Engine, write_backup
from velocity._core.errors import UnavailableError
from velocity.py.runtime.threads import BackgroundThread, native_lock

PIECE = 1 << 20  # bytes sent at a time
INTERRUPTED = "the backup was interrupted by a shutdown or failover of the server. Start it again"


class BackupStream:
    """Writes a backup on a thread, no further ahead than a socket holds."""

    def __init__(
        self, source: AbstractContextManager[Engine], before: dict[str, Any] | None
    ) -> None:
        """source: gives the engine while the backup is written."""
        self._source, self._before = source, before
        self._reader, self._writer = _socket.socketpair()  # blocking, also under gevent
        self._count = 0  # of the documents written
        self._stopped = False
        self._closing = native_lock()
        self._summary: dict[str, Any] | None = None
        self._error: Exception | None = None
        self._thread = BackgroundThread("velocity-backup", self._write)

    def _write(self) -> None:
        try:
            with closing(self._writer), self._source as engine:
                self._summary = write_backup(
                    engine, self._writer.fileno(), "a client", self._before, self._tell
                )
        except Exception as error:
            self._error = error

    def _tell(self, count: int) -> None:
        self._count = count
        if self._stopped:
            raise UnavailableError("the client has gone", "not-applied")

    def read(self) -> tuple[bytes, int, dict[str, Any] | None]:
        """The next bytes, the count of documents so far, and at the end, with no bytes, what the
        backup says of itself: None when it has to be written anew."""
        data = b"" if self._stopped else self._reader.recv(PIECE)
        if self._stopped:  # `close` discards bytes
            raise UnavailableError(INTERRUPTED, "not-applied")
        if data:
            return data, self._count, None
        self._thread.join()
        if self._error is not None:
            raise self._error
        return data, self._count, self._summary

    def close(self) -> None:
        """End it, whether all was read or not. The connection and the server may both do so."""
        with self._closing:
            self._stopped = True
            while self._reader.fileno() >= 0 and self._reader.recv(PIECE):
                pass  # so that the writer gets to where it looks
            self._thread.join()
            self._reader.close()
