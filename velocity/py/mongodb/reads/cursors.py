"""Reads the results of a query in batches, without missing or repeating a document.

The commands of a reading call share one state (states.py), and fail if MongoDB discards it. The
searches of writes need no state, because a write checks each match. They read a snapshot of their
own if they may use an index, in which a concurrent write can move an entry. If that expires on a
collection below the level quorum, the search is repeated through the index of ids, in which no
entry moves. A query that has lost its cursor is repeated too. A `Cursor` cannot be, so it keeps a
position instead (resuming.py).
"""

from collections import OrderedDict
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from itertools import islice
from typing import Any

import pymongo
from pymongo.command_cursor import CommandCursor
from pymongo.cursor import Cursor

from velocity._core.errors import UnavailableError
from velocity.py.api.collection import Collection
from velocity.py.api.reads.cursor import Batch, LocalBatches
from velocity.py.language.id_field import ID
from velocity.py.mongodb.client.connection import POLL, StoredCollection
from velocity.py.mongodb.client.errors import RejectedError
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads.projections import WidenedError
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.reads.states import ExpiredError, ReadState, has_expired

BATCH = 500  # documents in a reply; MongoDB also limits it to 16 MB
AT_ONCE = 20  # documents that are taken from the driver in one call; a divisor of BATCH

Opened = Cursor[Stored] | CommandCursor[Stored]
# Sends a query to a collection, with further options.
Start = Callable[[StoredCollection, dict[str, Any]], Opened]


_is_repeating: ContextVar[bool] = ContextVar("is_repeating", default=False)
# While a `Cursor` reads, the number of documents in a reply.
cursor_batch: ContextVar[int | None] = ContextVar("cursor_batch", default=None)


def results(source: Source, paths: Iterable[str], start: Start) -> Generator[Stored]:
    """Yield the documents of a query that filters or sorts by `paths`.

    Closing the generator closes the cursor on the server.
    """
    with reading(source, paths) as (documents, options):
        yield from drained(source, partial(start, documents, options))


def drained(
    source: Source, start: Callable[[], Opened], resumable: bool = False, first: int = AT_ONCE
) -> Generator[Stored]:
    """Open a cursor, and yield its documents. `first` is the size of its first reply.

    The driver waits for the cursor's server, even if another has taken over. A `resumable` read
    raises UnavailableError instead.
    """
    with source.query():
        cursor = start()
    try:
        with source.query():
            some = list(islice(cursor, min(first, AT_ONCE)))
        source.confirm()  # a later drop fails the cursor
        if cursor.cursor_id:
            source.settle(even_unsharded=True)
        yield from some
        while cursor.alive:
            if resumable and _is_down(source, cursor):
                raise UnavailableError("the MongoDB server of the cursor is down", "not-applied")
            with source.query():
                some = list(islice(cursor, AT_ONCE))
            yield from some
    finally:
        if cursor.alive:
            with pymongo.timeout(POLL if _is_down(source, cursor) else source.connection.timeout):
                cursor.close()


def _is_down(source: Source, cursor: Opened) -> bool:
    if source.connection.closed or cursor.address is None:
        return False
    server = source.connection.client.topology_description.server_descriptions().get(cursor.address)
    return server is None or not server.is_server_type_known


class _Untimed(OrderedDict[str, Any]):
    """A command to which the driver cannot add maxTimeMS. It has no option for that."""

    def __setitem__(self, name: str, value: Any) -> None:
        if name != "maxTimeMS":
            super().__setitem__(name, value)


def open_cursor(documents: StoredCollection, command: Stored, batch: int) -> Opened:
    """Send a query whose time limit applies to each reply. maxTimeMS would limit their sum."""
    untimed = _Untimed(command, readConcern=documents.read_concern.document)
    cursor: Opened = documents.database.cursor_command(untimed).batch_size(batch)
    return cursor


class CursorBatches(LocalBatches):
    """Tells the queries of a `Cursor` that they cannot be repeated, and how much to read ahead."""

    def __init__(
        self, collection: Collection, query: Mapping[str, Any], size: Any, state: ReadState | None
    ) -> None:
        super().__init__(collection, query, size)
        self._state = state

    def fetch(self) -> Batch:
        if self._state is not None:
            self._state.check_open()
        token = cursor_batch.set(min(self._size + -self._size % AT_ONCE, BATCH))
        try:
            return super().fetch()
        finally:
            cursor_batch.reset(token)


def repeating[T](read: Callable[[], T]) -> T:
    """Call `read`, and once more if one of its queries expires."""
    with suppress(ExpiredError):
        return _widening(read)
    token = _is_repeating.set(True)
    try:
        return _widening(read)
    finally:
        _is_repeating.reset(token)


def _widening[T](read: Callable[[], T]) -> T:
    """`read` must keep its projection between calls, so that each field is widened only once."""
    widened: set[str] = set()
    while True:
        try:
            return read()
        except WidenedError as error:
            [field] = error.args
            if field in widened:
                raise
            widened.add(field)


@contextmanager
def reading(
    source: Source, paths: Iterable[str]
) -> Iterator[tuple[StoredCollection, dict[str, Any]]]:
    """Enclose a query that filters or sorts by `paths`. Yield its collection and its options."""
    is_isolated = source.state is not None or source.session is not None
    if is_isolated or source.definition.is_strong or set(paths) <= {ID}:
        yield source.documents, {}
    elif _is_repeating.get():
        yield source.documents, {"hint": "_id_"}
    else:
        try:
            yield source.connection.collection(source.definition.stored_name, "snapshot"), {}
        except (UnavailableError, RejectedError) as error:
            if not has_expired(error):
                raise
            raise ExpiredError(str(error), "not-applied") from error
