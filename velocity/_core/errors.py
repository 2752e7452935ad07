"""The database's exceptions. A message states the problem, its location and the remedy."""

from __future__ import annotations


class VelocityError(Exception):
    """Base class of all database errors."""


class NotFoundError(VelocityError, KeyError):
    """No such collection, document or index."""

    def __str__(self) -> str:  # KeyError would print the repr of the message
        return Exception.__str__(self)


class DuplicateKeyError(VelocityError):
    """An insert found an existing document with the same id."""


class UniqueError(VelocityError):
    """Another document already has this value of a unique field."""


class SchemaError(VelocityError, ValueError):
    """An id, value or document cannot be stored."""


class QueryError(VelocityError, ValueError):
    """A filter, an update or a pipeline is invalid."""


class ConfigError(VelocityError, ValueError):
    """A setting is unknown or invalid."""


class ConsistencyError(VelocityError):
    """An operation requested a consistency level that its collection does not allow."""


class ConflictError(VelocityError):
    """Another writer changed data that a transaction or a filtered write had read. Retry it."""


class HistoryLostError(VelocityError):
    """The requested changes are no longer retained. Read the collection, then watch again.

    `floor` is the lowest valid `since`, or None if it is unknown.
    """

    def __init__(self, message: str, floor: int | None = None) -> None:
        super().__init__(message)
        self.floor = floor


class UnavailableError(VelocityError):
    """No server, quorum or leader responded within the timeout.

    `outcome` is "not-applied" or "unknown".
    """

    def __init__(self, message: str, outcome: str = "unknown") -> None:
        super().__init__(message)
        self.outcome = outcome


class StorageError(VelocityError, OSError):
    """The disk failed: full, I/O error, failed fsync, permission. The write was not applied."""


class CorruptionError(VelocityError):
    """Stored data is corrupt. `path` and `offset` (in bytes) give the location."""

    def __init__(self, message: str, path: str | None = None, offset: int | None = None) -> None:
        super().__init__(message)
        self.path = path
        self.offset = offset


class BackupError(VelocityError, ValueError):
    """A backup cannot be made or restored as requested. Nothing was changed."""


class MemoryLimitError(VelocityError, MemoryError):
    """A write would exceed `max_memory`. Nothing was changed."""


class DatabaseClosedError(VelocityError):
    """The database, or a handle of it, was used after close()."""


class ReadOnlyError(VelocityError):
    """A write was attempted through a handle opened with `read_only=True`."""


class DatabaseLockedError(VelocityError):
    """Another process owns the data directory. `pid` is its process id, or None if unknown."""

    def __init__(self, message: str, pid: int | None = None) -> None:
        super().__init__(message)
        self.pid = pid
