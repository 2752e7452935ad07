"""BackupStream: streams a backup to a client, which writes it to a local file."""

import _socket
from contextlib import AbstractContextManager, closing
from typing import Any

from velocity._core.engine import Engine, write_backup
from velocity._core.errors import UnavailableError
from velocity.py.runtime.threads import BackgroundThread, native_lock

CHUNK_SIZE = 1 << 20  # bytes sent at a time
INTERRUPTED = "the backup was interrupted by a shutdown or failover of the server. Start it again"


class BackupStream:
    """Writes a backup on a thread, at most one socket buffer ahead of the reader."""

    def __init__(
        self, source: AbstractContextManager[Engine], before: dict[str, Any] | None
    ) -> None:
        """`source` provides the engine for the duration of the backup."""
        self._source, self._before = source, before
        self._reader, self._writer = _socket.socketpair()  # blocking, also under gevent
        self._count = 0  # documents written
        self._stopped = False
        self._closing = native_lock()
        self._summary: dict[str, Any] | None = None
        self._error: Exception | None = None
        self._thread = BackgroundThread("velocity-backup", self._write)

    def _write(self) -> None:
        try:
            with closing(self._writer), self._source as engine:
                self._summary = write_backup(
                    engine, self._writer.fileno(), "a client", self._before, self._on_progress
                )
        except Exception as error:
            self._error = error

    def _on_progress(self, count: int) -> None:
        self._count = count
        if self._stopped:
            raise UnavailableError(
                "the backup was cancelled because its connection was closed", "not-applied"
            )

    def read(self) -> tuple[bytes, int, dict[str, Any] | None]:
        """Return (next bytes, documents so far, summary). At the end the bytes are empty and the
        summary is set, unless the backup must be restarted.
        """
        data = b"" if self._stopped else self._reader.recv(CHUNK_SIZE)
        if self._stopped:  # `close` discards bytes
            raise UnavailableError(INTERRUPTED, "not-applied")
        if data:
            return data, self._count, None
        self._thread.join()
        if self._error is not None:
            raise self._error
        return data, self._count, self._summary

    def close(self) -> None:
        """End the backup, complete or not. Both the connection and the server may call this."""
        with self._closing:
            self._stopped = True
            while self._reader.fileno() >= 0 and self._reader.recv(CHUNK_SIZE):
                pass  # drain, so that the writer reaches its next check of _stopped
            self._thread.join()
            self._reader.close()
