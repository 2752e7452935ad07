"""The database's exceptions. A message states the problem, its location and the remedy."""

from collections.abc import Sequence
from typing import Any, cast

NOTHING_CHANGED = "Nothing was changed"
HANDLES_KEEP_OPEN = (
    "A process keeps a directory open until it has closed every handle, and each call of open "
    "returns another one"
)
_PARTS = ("code", "effect", "remedy", "suggestions", "position", "position_noun")


class _Message:
    """The default of `problem`. A subclass may bypass `__init__`, or use that name itself."""

    def __get__(self, error: Exception | None, owner: type | None = None) -> str:
        if isinstance(error, OSError) and error.strerror:
            return str(error.strerror)
        return "" if error is None else Exception.__str__(error)


class VelocityError(Exception):
    """Base class of all VelocityDB errors.

    Attributes:
        code: A stable name for the cause, such as `"collection_not_found"`.
        problem: The message without the position, the suggestions and the remedy.
        remedy: A sentence that describes what to do, or `None`.
        suggestions: Valid names that resemble a misspelt one, as a tuple.
        position: The index of the failed operation of a batch or item of a bulk write, or `None`.
        ticket: A string with which `Cluster.settle` makes the outcome of a write final, or `None`.
    """

    code: str = "error"
    problem: str = cast(str, _Message())
    effect: str | None = None  # a sentence that states whether the call has changed anything
    remedy: str | None = None
    suggestions: tuple[str, ...] = ()
    position: int | None = None
    position_noun: str = "operation"
    ticket: str | None = None

    def __init__(self, *args: Any, **attributes: Any) -> None:
        super().__init__(*args)
        if attributes:
            self.amend(**attributes)

    def amend[E: VelocityError](self: E, **attributes: Any) -> E:
        """Set attributes, compose the message from them, and return the error.

        Args:
            **attributes: The new values, by name.
        """
        vars(self)["problem"] = self.problem  # before the message changes
        for name, value in attributes.items():
            if not hasattr(self, name):
                raise TypeError(f"{type(self).__name__} has no attribute {name!r}")
            setattr(self, name, value)
        text = f"{self.problem}. {self.effect}" if self.effect else self.problem
        if self.position is not None:
            text = f"{self.position_noun} {self.position}: {text}"
        text += advice_text(self.suggestions, self.remedy)
        # Pickle, copy and clients rebuild the message from `args`.
        self.args = (text,)
        if isinstance(error := self, OSError) and error.strerror:
            error.args, error.strerror = (error.errno, text), text
        return self

    @classmethod
    def from_error[E: VelocityError](cls: type[E], error: Exception | str, prefix: str = "") -> E:
        """Return an error of this class with the attributes of another.

        Args:
            error: The other error, or a message.
            prefix: Text to put before its problem.
        """
        if not isinstance(error, VelocityError):
            return cls(f"{prefix}{error}")
        parts = {name: getattr(error, name) for name in _PARTS}
        if error.code == type(error).code:
            del parts["code"]
        return cls(prefix + error.problem, **parts)


def advice_text(suggestions: Sequence[str], remedy: str | None = None) -> str:
    """Return the end of a message, such as ". Did you mean 'x'? Otherwise, create it"."""
    if not suggestions:
        return f". {remedy}" if remedy else ""
    question = f". Did you mean {' or '.join(map(repr, suggestions))}?"
    return f"{question} Otherwise, {remedy[0].lower()}{remedy[1:]}" if remedy else question


class NotFoundError(VelocityError, KeyError):
    """A database, collection, document or index does not exist. Also a `KeyError`."""

    code = "not_found"

    def __str__(self) -> str:  # KeyError would print the repr of the message
        return Exception.__str__(self)


class DuplicateKeyError(VelocityError):
    """A document with this id, or a collection with this name, already exists."""

    code = "duplicate_key"


class UniqueError(VelocityError):
    """A write or a new unique index would leave two documents with the same unique key."""

    code = "unique_violation"


class SchemaError(VelocityError, ValueError):
    """An id, value or document cannot be stored or violates the schema. Also a `ValueError`."""

    code = "invalid_data"
    _needs_default = False  # set by the encoder for a value that `default` could have converted


class QueryError(VelocityError, ValueError):
    """A filter, sort, update or pipeline is invalid. Also a `ValueError`."""

    code = "invalid_query"


class QueryTimeoutError(VelocityError):
    """A query or a bulk write exceeded its `timeout` or the server's `query_timeout`.

    Nothing was changed.
    """

    code = "query_timeout"


class ConfigError(VelocityError, ValueError):
    """A setting is unknown or invalid. Also a `ValueError`."""

    code = "invalid_config"


class ConsistencyError(VelocityError):
    """An operation is not allowed at the requested or the collection's consistency level."""

    code = "consistency_not_allowed"


class ConflictError(VelocityError):
    """A concurrent write changed data that the operation had read. Retry the operation."""

    code = "conflict"


class HistoryLostError(VelocityError):
    """The changes that a change stream requested are not in the log, or a snapshot was revoked.

    Each cursor, query, DataFrame and export reads a snapshot too. Repeat the read, or read the
    collection again and start a new change stream.

    Attributes:
        floor: The lowest valid `since`, or `None` if it is unknown.
    """

    code = "history_lost"

    def __init__(self, message: str, floor: int | None = None, **attributes: Any) -> None:
        super().__init__(message, **attributes)
        self.floor = floor


class UnavailableError(VelocityError):
    """No server, owner, quorum or leader responded within the timeout.

    Attributes:
        outcome: `"not-applied"` if the operation had no effect and is safe to retry, or
            `"unknown"` if it may have been applied.
    """

    code = "unavailable"
    _is_early = False  # a node without a leader did not wait for the timeout

    def __init__(self, message: str, outcome: str = "unknown", **attributes: Any) -> None:
        super().__init__(message, **attributes)
        self.outcome = outcome


class StorageError(VelocityError, OSError):
    """An I/O operation failed. Also an `OSError`, with `errno` set.

    Typical causes are a full disk, an I/O error, a failed fsync and missing permissions. The write
    was not applied.
    """

    code = "storage_failure"


class CorruptionError(VelocityError):
    """Stored data is corrupt.

    Attributes:
        path: The corrupt file, the data directory if no single file is at fault, or `None`.
        offset: The byte offset in that file, or `None` if it is unknown.
    """

    code = "corruption"

    def __init__(
        self, message: str, path: str | None = None, offset: int | None = None, **attributes: Any
    ) -> None:
        super().__init__(message, **attributes)
        self.path = path
        self.offset = offset


class BackupError(VelocityError, ValueError):
    """A backup cannot be made or restored as requested. Nothing was changed.

    Also a `ValueError`.
    """

    code = "invalid_backup"


class MemoryLimitError(VelocityError, MemoryError):
    """An operation would exceed `max_memory`, a server's `query_memory` or a container's limit.

    Nothing was changed. Also a `MemoryError`.
    """

    code = "memory_limit"


class DatabaseClosedError(VelocityError):
    """The database, or one of its collections, was used after `close()`."""

    code = "closed"


class ReadOnlyError(VelocityError):
    """A write was attempted on a database opened with `read_only=True`."""

    code = "read_only"


class PermissionDeniedError(VelocityError):
    """The server does not know the client, or the client's role does not allow the operation.

    Nothing was changed.
    """

    code = "permission_denied"


class DatabaseLockedError(VelocityError):
    """Another process owns the data directory.

    Use `share=True` in every process, or `read_only=True` to read without the lock.

    Attributes:
        pid: The process id of the owner, or `None` if it is unknown.
    """

    code = "locked"
    _is_explained = False  # whether the message states why the owner cannot be joined

    def __init__(self, message: str, pid: int | None = None, **attributes: Any) -> None:
        super().__init__(message, **attributes)
        self.pid = pid


class UsageWarning(UserWarning):
    """An export has not kept a value as it was, or a memoized result could not be stored."""


class PerformanceWarning(UserWarning):
    """A call has transferred far more data than it returned, or `shard=False` had no effect."""


# The errors that several backends raise.


def database_closed() -> DatabaseClosedError:
    return DatabaseClosedError("the database is closed")


def snapshot_revoked(cause: str) -> HistoryLostError:
    return HistoryLostError(
        f"the snapshot was revoked because {cause}",
        remedy="Repeat the read with a new snapshot or cursor. If it exceeded a limit, raise that, "
        "or use scan, which reads live data",
    )


def collection_not_found(name: object) -> NotFoundError:
    return NotFoundError(
        f"collection {name!r} does not exist",
        code="collection_not_found",
        remedy=f"Create it with create_collection({name!r})",
    )


def collection_dropped_error(name: str, how: str = "dropped or renamed") -> NotFoundError:
    return NotFoundError(
        f"collection {name!r} was {how}",
        code="collection_dropped",
        remedy="If migrate_types() has replaced it, get a new handle",
    )


def lease_lost(queue: str, id: str) -> ConflictError:
    return ConflictError(
        f"job {id!r} in {queue!r} is no longer held: its lease has ended, or it is settled. "
        "Nothing was written",
        code="lease_lost",
        remedy="Do not retry the transaction",
    )


def document_not_found(collection: str, id: str) -> NotFoundError:
    return NotFoundError(
        f"collection {collection!r} has no document {id!r}", code="document_not_found"
    )


def document_exists(collection: str, id: str) -> DuplicateKeyError:
    return DuplicateKeyError(
        f"document {id!r} already exists in collection {collection!r}",
        code="document_exists",
        remedy="Use put() or update() to change it",
    )
