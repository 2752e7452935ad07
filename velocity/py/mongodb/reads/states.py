"""The committed state that several commands read, and what follows when MongoDB discards it.

A state is only a cluster time. It holds nothing on the server, which keeps all history for
minSnapshotHistoryWindowInSeconds.
"""

import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from weakref import WeakSet

from velocity._core.errors import (
    DatabaseClosedError,
    HistoryLostError,
    NotFoundError,
    PermissionDeniedError,
    UnavailableError,
)
from velocity._core.limits import check
from velocity._core.loggers import logger
from velocity.py.mongodb.client.commits import await_commits, router_time
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.client.errors import (
    CURSOR_NOT_FOUND,
    SNAPSHOT_LOST,
    SNAPSHOT_TOO_OLD,
    server_code,
)
from velocity.py.mongodb.client.read_time import ReadTime, in_use
from velocity.py.mongodb.definitions.catalog import Catalog
from velocity.py.mongodb.definitions.definition import Definition

# After the first batch, a router reports only that the cursor is gone.
_EXPIRED = {CURSOR_NOT_FOUND, *SNAPSHOT_LOST}

_unprivileged: WeakSet[Connection] = WeakSet()  # they may not list running commits


def has_expired(error: BaseException) -> bool:
    return server_code(error) in _EXPIRED


class ExpiredError(UnavailableError):
    """A query has lost its cursor, or a snapshot that no other command has read. Repeat it."""


class ReadState:
    """The state of one call or cursor, whose reads raise HistoryLostError if it is lost."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self.concern, self.is_settled = ReadTime(), False
        self.visited: set[str] = set()  # the collections whose shards have reported their times

    def may_lack_writes(self, stored_name: str) -> bool:
        """Whether the time is yet to be selected, and could precede writes to a collection."""
        return self.concern.time is None and stored_name not in self.visited

    def now(self) -> int:
        """Return the time that determines which documents have expired."""
        return time.time_ns()

    def check_open(self) -> None:
        """Raise DatabaseClosedError if the application has closed the state."""

    def confirm(self, definition: Definition) -> None:
        """Raise if the replies so far may lack documents, because their collection was dropped."""

    def has_current_indexes(self, definition: Definition) -> bool:
        """Whether MongoDB's present indexes describe the documents of this state."""
        return True

    def settle(self, connection: Connection) -> None:
        """Select the time, and wait for the commits before it (client/commits.py)."""
        if connection in _unprivileged:
            return
        self.concern.time = self.concern.time or self.concern.proposed or router_time(connection)
        try:
            await_commits(connection)
        except PermissionDeniedError as error:
            _unprivileged.add(connection)
            logger.warning("reads can see part of a batch that is committing: %s", error)
        except UnavailableError as error:  # the read may not need the shard that is down
            check()
            logger.warning("a read can see part of a batch that is committing: %s", error)
        self.is_settled = True

    @contextmanager
    def reading(
        self, definition: Definition, call: AbstractContextManager[object]
    ) -> Iterator[None]:
        """Enter a call whose commands have this state's read concern."""
        token = in_use.set(self.concern)
        try:
            with call:
                yield
        except UnavailableError as error:
            if not has_expired(error):
                raise
            if (code := server_code(error)) != CURSOR_NOT_FOUND:
                self._catalog.current(definition.number)  # a router reports a drop in the same way
                if code == SNAPSHOT_TOO_OLD or self.concern.time is not None:
                    raise _discarded(definition) from error
                self.concern.proposed = None  # the repetition selects a later time
            raise ExpiredError(str(error), "not-applied") from error.__cause__
        finally:
            in_use.reset(token)


class SnapshotState(ReadState):
    """The state of `VelocityDB.snapshot`."""

    def __init__(self, catalog: Catalog) -> None:
        super().__init__(catalog)
        self.concern, definitions = catalog.snapshot()
        self.definitions = {each.name: each for each in definitions}
        self._opened = time.time_ns()
        self.closed, self.is_settled = False, True

    def now(self) -> int:
        return self._opened

    def check_open(self) -> None:
        if self.closed:
            raise DatabaseClosedError("the snapshot is closed")

    def definition(self, name: str) -> Definition:
        """Return the definition that a collection had, if it can still be read."""
        self.check_open()
        definition = self.definitions[name]
        if not self._catalog.is_leased(definition.number, name):
            self.confirm(definition)
        return definition

    def confirm(self, definition: Definition) -> None:
        self._current(definition)

    def has_current_indexes(self, definition: Definition) -> bool:
        """An index that was built later has no trace of the lists that were removed before."""
        is_built = len(definition.indexes) == len(definition.stored_indexes)
        return is_built and self._current(definition).generation == definition.generation

    @contextmanager
    def reading(
        self, definition: Definition, call: AbstractContextManager[object]
    ) -> Iterator[None]:
        self.check_open()
        try:
            with super().reading(definition, call):
                yield
        except NotFoundError:
            raise _removed(definition) from None

    def _current(self, definition: Definition) -> Definition:
        try:
            current = self._catalog.current(definition.number)
        except NotFoundError:
            raise _removed(definition) from None
        if current.name != definition.name:
            raise _removed(definition)
        return current


def _discarded(definition: Definition) -> HistoryLostError:
    return HistoryLostError(
        f"MongoDB has discarded the snapshot's state of collection {definition.name!r}",
        remedy="Repeat the call, or open a new snapshot or cursor. For a longer read, raise the "
        "server's minSnapshotHistoryWindowInSeconds, or use scan",
    )


def _removed(definition: Definition) -> HistoryLostError:
    return HistoryLostError(
        f"collection {definition.name!r} was dropped, renamed or migrated after the snapshot was "
        "opened",
        remedy="Open a new snapshot",
    )
