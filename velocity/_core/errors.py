"""The database's exceptions. A message states the problem, its location and the remedy."""

from __future__ import annotations


class VelocityError(Exception):
    """Base class of all VelocityDB errors."""


class NotFoundError(VelocityError, KeyError):
    """A database, collection, document or index does not exist. Also a `KeyError`."""

    def __str__(self) -> str:  # KeyError would print the repr of the message
        return Exception.__str__(self)


class DuplicateKeyError(VelocityError):
    """A document with this id, or a collection with this name, already exists."""


class UniqueError(VelocityError):
    """A write or a new unique index would leave two documents with the same unique key."""


class SchemaError(VelocityError, ValueError):
    """An id, value or document cannot be stored or violates the schema. Also a `ValueError`."""


class QueryError(VelocityError, ValueError):
    """A filter, sort, update or pipeline is invalid. Also a `ValueError`."""


class QueryTimeoutError(VelocityError):
    """A query or a bulk write exceeded its `timeout` or the server's `query_timeout`.

    Nothing was changed.
    """


class ConfigError(VelocityError, ValueError):
    """A setting is unknown or invalid. Also a `ValueError`."""


class ConsistencyError(VelocityError):
    """An operation is not allowed at the requested or the collection's consistency level."""


class ConflictError(VelocityError):
    """A concurrent write changed data that the operation had read. Retry the operation."""


class HistoryLostError(VelocityError):
    """The changes that a change stream requested are not in the log.

    Read the collection again, then start a new change stream.

    Attributes:
        floor: The lowest valid `since`, or `None` if it is unknown.
    """

    def __init__(self, message: str, floor: int | None = None) -> None:
        super().__init__(message)
        self.floor = floor


class UnavailableError(VelocityError):
    """No server, owner, quorum or leader responded within the timeout.

    Attributes:
        outcome: `"not-applied"` if the operation had no effect and is safe to retry, or
            `"unknown"` if it may have been applied.
    """

    def __init__(self, message: str, outcome: str = "unknown") -> None:
        super().__init__(message)
        self.outcome = outcome


class StorageError(VelocityError, OSError):
    """An I/O operation failed. Also an `OSError`, with `errno` set.

    Typical causes are a full disk, an I/O error, a failed fsync and missing permissions. The write
    was not applied.
    """


class CorruptionError(VelocityError):
    """Stored data is corrupt.

    Attributes:
        path: The corrupt file, the data directory if no single file is at fault, or `None`.
        offset: The byte offset in that file, or `None` if it is unknown.
    """

    def __init__(self, message: str, path: str | None = None, offset: int | None = None) -> None:
        super().__init__(message)
        self.path = path
        self.offset = offset


class BackupError(VelocityError, ValueError):
    """A backup cannot be made or restored as requested. Nothing was changed.

    Also a `ValueError`.
    """


class MemoryLimitError(VelocityError, MemoryError):
    """An operation would exceed `max_memory`, or a server's `query_memory`.

    Nothing was changed. Also a `MemoryError`.
    """


class DatabaseClosedError(VelocityError):
    """The database, or one of its collections, was used after `close()`."""


class ReadOnlyError(VelocityError):
    """A write was attempted on a database opened with `read_only=True`."""


class PermissionDeniedError(VelocityError):
    """The server does not know the client, or the client's role does not allow the operation.

    Nothing was changed.
    """


class DatabaseLockedError(VelocityError):
    """Another process owns the data directory.

    Use `share=True` in every process, or `read_only=True` to read without the lock.

    Attributes:
        pid: The process id of the owner, or `None` if it is unknown.
    """

    def __init__(self, message: str, pid: int | None = None) -> None:
        super().__init__(message)
        self.pid = pid


class UsageWarning(UserWarning):
    """A call is valid, but probably does not do what was intended. The message names another."""
