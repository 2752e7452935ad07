"""The state of a client's connection, and the calls whose wire form differs from the public method.

Scans and transactions keep their state in the client. Only a watch, a backup, a cursor and a
snapshot are kept here, for as long as the connection lasts.
"""

import sys
from collections.abc import Callable, Iterator
from dataclasses import fields
from functools import partial
from itertools import takewhile
from typing import Any

from velocity._core.engine import Engine, QueryResult, remove_expired
from velocity._core.errors import (
    NotFoundError,
    QueryError,
    UnavailableError,
    collection_dropped_error,
)
from velocity.py.api.backend import SEARCH_CONDITIONS, Op
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import METHODS
from velocity.py.api.queue.served import serve_call
from velocity.py.api.transactions.transaction import common_scope
from velocity.py.config.cluster import ClusterConfig
from velocity.py.embedded.backend import embedded_backend, engine_of
from velocity.py.embedded.collection import EmbeddedCollection, direct
from velocity.py.rpc.backups import INTERRUPTED, BackupStream
from velocity.py.rpc.cursors import ServedCursor, lost_cursor
from velocity.py.rpc.snapshots import Catalog, ImplicitSnapshot, ServedSnapshot
from velocity.py.rpc.watches import Changes, ServedWatch, WatchIsIdle, WatchRequest, retain_changes

PAGE_BYTES = 4 << 20  # a page ends after this many bytes of documents


class QueueIsIdle(BaseException):
    """A wait for jobs is authorized, and the core must complete it."""


class Session:
    """The resources that one connection has open."""

    def __init__(self, idle_engine: Engine | None = None, is_served: bool = False) -> None:
        """Instead of blocking, a wait for the jobs of `idle_engine` raises QueueIsIdle, and a wait
        for changes raises WatchIsIdle if `is_served`.
        """
        self.idle_engine, self.is_served = idle_engine, is_served
        self.watch: ServedWatch | None = None
        self.backup: BackupStream | None = None
        self.cursor: ServedCursor | None = None
        self.snapshot: ServedSnapshot | None = None
        self.closed = False

    def has_resources(self) -> bool:
        held = self.watch, self.backup, self.cursor, self.snapshot
        return any(each is not None for each in held)

    def close(self) -> None:
        """Release the resources of a closed connection. Idempotent and thread-safe."""
        self.closed = True
        if self.watch is not None:
            retain_changes(self.watch.collection)
            self.watch.close()
        if self.backup is not None:
            self.backup.close()
        if self.cursor is not None:
            self.cursor.close()
        if self.snapshot is not None:
            self.snapshot.close()


def handle_of(db: VelocityDB, name: str, number: int) -> Collection:
    """Return the collection of a client's handle, never a later one of the same name."""
    try:
        handle = db._handle(name)
    except NotFoundError:
        handle = None
    if handle is None or handle._wire_number != number:
        raise collection_dropped_error(name)
    return handle


def _config(db: VelocityDB, session: Session, _: bool = True) -> dict[str, Any]:
    """Return the serializable settings. Clients send a third argument, which has no effect.

    The grants are never sent.
    """
    settings = {each.name: getattr(db.config, each.name) for each in fields(db.config)}
    del settings["access"]
    if not db.config._has_cache_size:
        settings["cache_size"] = int(db.config.cache_size)  # the default is of a subclass
    if isinstance(cluster := settings["cluster"], ClusterConfig):
        settings["cluster"] = {each.name: getattr(cluster, each.name) for each in fields(cluster)}
    return {
        name: value for name, value in settings.items() if value is not None and not callable(value)
    }


def _collection(db: VelocityDB, session: Session, name: str) -> int:
    """Return the collection's number. Raises NotFoundError if it does not exist."""
    return db._handle(name)._wire_number


def _create_collection(db: VelocityDB, session: Session, *args: Any, **kwargs: Any) -> int:
    """Without the flag, the call is for a legacy collection, as a copy or an old log entry is."""
    create = db.create_collection if kwargs.pop("native_types", False) else db._create_legacy
    return db._handle(create(*args, **kwargs).name)._wire_number


def _migrate_types(collection: Collection, session: Session, types: Any) -> None:
    collection.migrate_types(types)  # the client looks up its own new handle


def _commit(db: VelocityDB, session: Session, ops: list[list[Any]]) -> list[int]:
    """Apply a transaction's conditions and writes as one batch."""
    return db._backend.apply(_resolved(db, ops))


def _revalidate(db: VelocityDB, session: Session, ops: list[list[Any]]) -> list[int]:
    """Like `_commit`, with the results of the searches in place of change counts."""
    resolved = list(_resolved(db, ops))
    if not resolved or resolved[0][0] not in SEARCH_CONDITIONS:
        raise QueryError("malformed request: the first operation must have searches")
    return resolved[0][1]._revalidate(resolved)


def _resolved(db: VelocityDB, ops: list[list[Any]]) -> Iterator[Op]:
    scope = None
    for kind, collection, id, values, ttl, stamp in ops:
        handle = handle_of(db, *collection)
        scope = common_scope(scope, handle)
        yield kind, handle, id, values, ttl, stamp


def _validate(
    collection: Collection, session: Session, kind: Any, id: str, fields: Any, ttl: Any
) -> Any:
    return collection._backend.validate((kind, collection, id, fields, ttl, None))


def _load(collection: Collection, session: Session, documents: Any) -> None:
    collection._backend.load(collection, list(documents))


def _backfill(collection: Collection, session: Session, id: Any, filter: Any, fields: Any) -> bool:
    if not (isinstance(id, str) and isinstance(filter, dict) and isinstance(fields, dict)):
        raise QueryError("malformed request: a backfill requires an ID, a filter and fields")
    return collection._backfill(id, filter, fields)


def _level(collection: Collection, session: Session) -> int:
    return collection._level


def _first_match(collection: Collection, session: Session, filter: Any, sort: Any) -> Any:
    return collection._first_match(filter, sort)


def _scan(collection: Collection, session: Session, *args: Any, **kwargs: Any) -> list[Any]:
    """Validate a scan's arguments and return those with which to fetch pages."""
    return list(collection._scan_arguments(*args, **kwargs))


def _scan_page(
    collection: Collection,
    session: Session,
    low: bytes,
    high: bytes | None,
    reverse: bool,
    limit: int,
    ids: bool,
    consistency: Any = None,
) -> tuple[Any, bool]:
    """Return the next documents or ids of a scan, and whether there may be more."""
    collection._check_level(consistency, False)
    left = PAGE_BYTES

    def fits(item: Any) -> bool:
        nonlocal left
        begun, left = left > 0, left - sys.getsizeof(item)
        return begun

    page = list(
        takewhile(fits, collection._backend.scan(collection, low, high, reverse, limit, ids))
    )
    more = len(page) == limit or left <= 0
    return page if ids else QueryResult(page, False, 0), more


def _open_cursor(
    collection: Collection,
    session: Session,
    *,
    batch_size: Any,
    consistency: Any = None,
    **query: Any,
) -> Any:
    """Replace the session's cursor, and return the first batch of the new one."""
    collection._check_level(consistency, False)
    cursor = ServedCursor(collection, query, batch_size)
    before, session.cursor = session.cursor, cursor
    if before is not None:
        before.close()
    if session.closed:  # checked afterwards, in case of a concurrent close
        cursor.close()
    return cursor.read(collection, 0)


def _read_cursor(
    collection: Collection, session: Session, *, number: Any, consistency: Any = None
) -> Any:
    """Return the next batch. A node has already acted on `consistency`."""
    if session.cursor is None:
        raise lost_cursor()
    return session.cursor.read(collection, number)


def _snapshot(
    db: VelocityDB,
    session: Session,
    client: bytes,
    collections: list[list[Any]],
    scope: Any = (),
    /,
) -> tuple[bytes, Catalog]:
    """Replace the session's snapshot. With `collections`, it is the implicit one of a call.
    With a collection in `scope`, it has those that a transaction can use together with that."""
    handles = [handle_of(db, *each) for each in collections]
    open = partial(ImplicitSnapshot, handles) if handles else db._backend.snapshot
    if scope:
        open = partial(db._handle(scope[0][0])._scope_snapshot, db._backend)
    snapshot = ServedSnapshot(db, client, open)
    before, session.snapshot = session.snapshot, snapshot
    if before is not None:
        before.close()
    if session.closed:  # checked afterwards, in case of a concurrent close
        snapshot.close()
    return snapshot.token, snapshot.catalog()


def _close_snapshot(db: VelocityDB, session: Session) -> None:
    """Release the session's snapshot, and the cursor that may be reading it."""
    for each in (session.cursor, session.snapshot):
        if each is not None:
            each.close()


def _watch(
    collection: Collection,
    session: Session,
    filter: Any,
    since: Any,
    seconds: float,
    summarize: bool = False,
) -> Changes:
    """Wait for the changes after `since`."""
    if (
        session.watch is None
        or since != session.watch.position
        or session.watch.collection.name != collection.name
        or (session.watch.closed and not session.closed)
    ):
        if session.watch is not None:
            session.watch.close()
        session.watch = ServedWatch(direct(collection), filter, since)
    request = WatchRequest(session.watch, since, float(seconds), summarize)
    if not session.is_served:
        return request.wait()
    if (changes := request.poll()) is None:
        raise WatchIsIdle(request)
    return changes


def _queue_call(verb: str, collection: Collection, session: Session, *args: Any) -> Any:
    if verb == "wait" and isinstance(collection, EmbeddedCollection):
        if collection._engine is session.idle_engine:
            raise QueueIsIdle
    return serve_call(collection._job_store(), verb, args)


def _backup(db: VelocityDB, session: Session, before: dict[str, Any] | None) -> None:
    """Start a backup, which the client reads in chunks."""
    source = embedded_backend(db).admin.backup_source(before)
    if session.backup is not None:
        session.backup.close()
    session.backup = BackupStream(source, before)


def _read_backup(db: VelocityDB, session: Session) -> tuple[bytes, int, dict[str, Any] | None]:
    if session.backup is None:
        raise UnavailableError(INTERRUPTED, "not-applied")
    return session.backup.read()


def _expire(db: VelocityDB, session: Session) -> None:
    """Apply the Raft log entry that removes expired documents."""
    remove_expired(engine_of(db))


def _cluster(db: VelocityDB, session: Session, what: str, *args: Any) -> Any:
    """Run a call of db.cluster."""
    return db.cluster._ask(what, *args)


# Keyed by the name in the method table. Any other call runs the public method.
HANDLERS: dict[str, Callable[..., Any]] = {
    "backfill": _backfill,
    "backup": _backup,
    "close_snapshot": _close_snapshot,
    "cluster": _cluster,
    "collection": _collection,
    "commit": _commit,
    "config": _config,
    "create_collection": _create_collection,
    "expire": _expire,
    "first_match": _first_match,
    "level": _level,
    "load": _load,
    "migrate_types": _migrate_types,
    "open_cursor": _open_cursor,
    "read_backup": _read_backup,
    "read_cursor": _read_cursor,
    "revalidate": _revalidate,
    "scan": _scan,
    "scan_page": _scan_page,
    "snapshot": _snapshot,
    "validate": _validate,
    "watch": _watch,
    **{
        name: partial(_queue_call, row.queue_verb)
        for name, row in METHODS.items()
        if row.queue_verb
    },
}
