"""Calls of clients that have no method of their own, since something is kept between them: scans,
transactions, watches. Only a watch is kept here, for as long as its connection lasts."""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import fields
from itertools import takewhile
from typing import Any

from velocity._core.engine import QueryResult, Scan, remove_expired, validated_fields
from velocity._core.errors import NotFoundError, UnavailableError
from velocity.py.api.database import VelocityDB
from velocity.py.embedded.collection import Collection
from velocity.py.embedded.dry_run import refuse_unstorable
from velocity.py.embedded.watch import Watch
from velocity.py.language.arguments import checked_count
from velocity.py.records.change_event import ChangeEvent
from velocity.py.server.backups import INTERRUPTED, BackupStream
from velocity.py.server.watch_retention import retain_changes

PAGE_BYTES = 4 << 20  # of documents, after which a page ends
WAIT_MOST = 1.0  # seconds that a client may have a thread wait for changes

Place = tuple[int, int | None]  # a sequence, and a position in its batch or None for all of it


class ServedWatch(Watch):
    """A client's watch. It keeps no process from ending, so it goes on as long as this one does."""

    _ends_with_main_thread = False


class Session:
    """What one connection has open."""

    def __init__(self) -> None:
        self.watch: Watch | None = None
        self.watched: Collection | None = None
        self.place: Place | None = None  # up to where the client has its changes
        self.backup: BackupStream | None = None
        self.closed = False

    def close(self) -> None:
        """The connection has ended. Idempotent, any thread."""
        self.closed = True
        if self.watch is not None:
            if self.watched is not None:
                retain_changes(self.watched)
            self.watch.close()
        if self.backup is not None:
            self.backup.close()


def _number_of(collection: Any) -> int:
    """By which clients tell it from others that have had its name. Nodes of a cluster have engines
    with numbers of their own, and one for all of them."""
    number: int = getattr(collection, "_common_number", None) or collection._number
    return number


def handle_of(db: VelocityDB, name: str, number: int) -> Collection:
    """The collection that a client's handle is of, which is no other one of the same name."""
    try:
        handle = db.collection(name)
    except NotFoundError:
        handle = None
    if handle is None or _number_of(handle) != number:
        raise NotFoundError(f"collection {name!r} was dropped")
    return handle


def _config(db: VelocityDB, session: Session) -> dict[str, Any]:
    """The settings that are data. None says nothing, and an older client may not know the name."""
    settings = {each.name: getattr(db.config, each.name) for each in fields(db.config)}
    return {
        name: value for name, value in settings.items() if value is not None and not callable(value)
    }


def _collection(db: VelocityDB, session: Session, name: str) -> int:
    """The collection's number. Raises NotFoundError when there is none."""
    return _number_of(db.collection(name))


def _create_collection(db: VelocityDB, session: Session, *args: Any, **kwargs: Any) -> int:
    return _number_of(db.create_collection(*args, **kwargs))


def _apply(db: VelocityDB, session: Session, ops: list[list[Any]]) -> list[int]:
    """A transaction's conditions and writes, as one batch."""
    return db._engine.apply(
        (kind, handle_of(db, *collection), id, fields, ttl, stamp)
        for kind, collection, id, fields, ttl, stamp in ops
    )


def _fitted(
    collection: Collection, session: Session, kind: str, id: str, fields: Any, ttl: Any
) -> Any:
    """The fields as a transaction's write would store them."""
    own = validated_fields(collection, id, fields, kind != "rewrite")
    if ttl is not None:
        refuse_unstorable(collection._engine, (kind, collection, id, own, ttl, None))
    return own


def _bounds(collection: Collection, session: Session, *ends: str | None) -> Any:
    """What a range of ids begins and ends with."""
    return collection._bounds(*ends)


def _begin_scan(
    collection: Collection,
    session: Session,
    prefix: str | None = None,
    start: str | None = None,
    end: str | None = None,
    reverse: bool = False,
    limit: int | None = None,
    *,
    consistency: Any = None,
) -> list[Any]:
    """What to ask pages for."""
    most = checked_count("limit", limit)
    if consistency is not None:
        collection._check_level(consistency, False)
    return [*collection._bounds(prefix, start, end), bool(reverse), most]


def _page(
    collection: Collection,
    session: Session,
    low: bytes,
    high: bytes | None,
    reverse: bool,
    limit: int,
    ids: bool,
) -> tuple[Any, bool]:
    """The next documents or ids of a scan, and whether there may be more."""
    left = PAGE_BYTES

    def fits(item: Any) -> bool:
        nonlocal left
        begun, left = left > 0, left - sys.getsizeof(item)
        return begun

    page = list(takewhile(fits, Scan(collection, low, high, reverse, limit, ids)))
    more = len(page) == limit or left <= 0
    return page if ids else QueryResult(page, False, 0), more


def _changes(
    collection: Collection,
    session: Session,
    filter: Any,
    since: Any,
    seconds: float,
) -> tuple[list[ChangeEvent], int, Place]:
    """The next changes after a place, waiting for them; up to where all was read; the new place."""
    if session.watch is None or since != session.place:
        if session.watch is not None:
            session.watch.close()
        after = since
        if type(since) is tuple:
            sequence, position = since
            after = sequence if position is None else ChangeEvent("update", "", None, 0, *since)
        session.watch, session.watched = ServedWatch(collection, filter, after), collection
    watch = session.watch
    start = watch._reader.sequence
    first = watch.next(min(float(seconds), WAIT_MOST))
    events = [] if first is None else [first, *watch._events]
    read = watch._reader.sequence
    if watch.closed:  # by a stopping server, which discards the events that were read
        return [], start, (start, None) if since is None else since
    session.place = read, None
    if events and events[-1].sequence > read:  # a part of a large batch
        session.place = events[-1].sequence, events[-1].position
    return events, read, session.place


def _begin_backup(db: VelocityDB, session: Session, before: dict[str, Any] | None) -> None:
    """Begin to write a backup, which `_backup` gives piece by piece."""
    if session.backup is not None:
        session.backup.close()
    session.backup = BackupStream(nullcontext(db._engine), before)


def _backup(db: VelocityDB, session: Session) -> tuple[bytes, int, dict[str, Any] | None]:
    if session.backup is None:
        raise UnavailableError(INTERRUPTED, "not-applied")
    return session.backup.read()


def _expire(db: VelocityDB, session: Session) -> None:
    """What a cluster's log says when documents have expired."""
    remove_expired(db._engine)


def _cluster(db: VelocityDB, session: Session, what: str, *args: Any) -> Any:
    """What db.cluster asks of the node."""
    return db.cluster._ask(what, *args)


EXTRA: dict[str, Callable[..., Any]] = {
    call.__name__: call
    for call in (
        _apply, _backup, _begin_backup, _begin_scan, _bounds, _changes, _cluster, _collection,
        _config, _create_collection, _expire, _fitted, _page,
    )
}  # fmt: skip
