"""Store: the base class of the adapter's method groups.

It opens the database, creates the collections and indexes, and runs steps (operations on several
documents) as transactions that are retried on a conflict. It is thread-safe without a lock, because
only close() changes its state.
"""

import threading
from collections.abc import Callable, Iterable, Mapping, Sized
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from time import time_ns
from types import TracebackType
from typing import Any

from velocity._core.codec import decode_time
from velocity._core.document import Document
from velocity._core.engine import QueryBase, before_commit_wait
from velocity._core.errors import (
    ConfigError,
    ConflictError,
    ConsistencyError,
    DatabaseClosedError,
    DuplicateKeyError,
    PermissionDeniedError,
    QueryError,
    SchemaError,
    UniqueError,
)
from velocity._core.loggers import child_logger
from velocity._core.suggestions import similar
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.writes.attempts import Attempts
from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.identifiers import random_id
from velocity.py.colonyos.serialization.json_kinds import wrong
from velocity.py.colonyos.storage.collections import LAYOUTS, SITE_LEVELS, Index, Layout
from velocity.py.colonyos.storage.heartbeats import Heartbeat
from velocity.py.colonyos.storage.sequence import is_node, sequence_of
from velocity.py.colonyos.storage.step import Step, begin_step
from velocity.py.colonyos.storage.turns import Turn
from velocity.py.config.settings import Config
from velocity.py.records.enums import Consistency
from velocity.py.runtime.threads import released_on_fork
from velocity.py.runtime.uninterrupted import uninterrupted

_making = released_on_fork(threading.Lock())  # held while collections are created
LOCK_LEASE = 1.0  # seconds for which a step that keeps conflicting can stop other writers


class Data:
    """The collections, by name."""

    colonies: Collection
    users: Collection
    executors: Collection
    locations: Collection
    functions: Collection
    processes: Collection
    processgraphs: Collection
    attributes: Collection
    generators: Collection
    generatorargs: Collection
    crons: Collection
    logs: Collection
    files: Collection
    snapshots: Collection
    blueprints: Collection
    blueprintdefinitions: Collection
    blueprinthistory: Collection
    security: Collection

    def __init__(self, db: VelocityDB, defer_heartbeats: bool) -> None:
        self.db = db
        self.open_collections()
        self.sequence = sequence_of(db, self.security)
        self.spread_until = 0.0  # by the monotonic clock; see scheduling/rivals.py
        self.next_resumption = 0.0  # by the monotonic clock; see scheduling/assignment.py
        self.heartbeats: dict[str, Heartbeat] = {}  # by the id of an executor's document
        # The colony names and executor ids of deferred heartbeats. None if they are not deferred.
        self.unwritten: set[tuple[str, str]] | None = set() if defer_heartbeats else None

    def open_collections(self) -> None:
        """Get the current handle of each collection."""
        for name in LAYOUTS:
            setattr(self, name, self.db.collection(name))
        # Prepared claims belong to a handle. They are cached because executors repeat requests.
        self.claims: dict[tuple[Any, ...], Any] = {}
        self.claimants: dict[tuple[Any, ...], Any] = {}
        self.backlogs: dict[tuple[Any, ...], Any] = {}  # by colony name, executor type and holds
        # No generator is due before this time, while the collections have these change counts.
        self.generators_idle: tuple[datetime, tuple[int, ...]] = (ZERO_TIME, ())
        # Empty only if there are no attributes. Outside this process's engine, the length of a
        # collection costs more than the query that it would save.
        in_engine = isinstance(self.db._handle("attributes"), QueryBase)
        self.possible_attributes: Sized = self.attributes if in_engine else [None]


class Store:
    """The adapter's collections in one database."""

    def __init__(
        self,
        config: Config | VelocityDB,
        *,
        consistency: Mapping[str, Consistency | str] | None = None,
        defer_heartbeats: bool = False,
    ) -> None:
        """Open the database if necessary, and create the missing collections and indexes."""
        self._levels = _levels(consistency)
        self._open: Data | None = None
        self._owned = not isinstance(config, VelocityDB)
        self._db = config if isinstance(config, VelocityDB) else VelocityDB(config)
        self._on_node = is_node(self._db)
        try:
            self._make_collections()
            self._open = Data(self._db, defer_heartbeats)
        except BaseException:
            if self._owned:
                self._db.close()
            raise

    def __enter__[S: Store](self: S) -> S:
        _ = self._data
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def close(self) -> None:
        """Close the adapter, and the database if the adapter opened it. Safe to call again."""
        self._open = None
        if self._owned:
            self._db.close()

    def initialize(self) -> None:
        """Create any missing collections and indexes. The constructor already does this."""
        data = self._data
        self._make_collections()
        data.open_collections()

    @property
    def db(self) -> VelocityDB:
        """The underlying database, for your own queries and change streams."""
        return self._data.db

    @property
    def _data(self) -> Data:
        data = self._open
        if data is None:
            raise DatabaseClosedError("the adapter is closed")
        return data

    @uninterrupted  # otherwise each of its seventy calls would start a thread
    def _make_collections(self) -> None:
        with _making:
            for name, layout in LAYOUTS.items():
                self._make_collection(name, layout)

    def _make_collection(self, name: str, layout: Layout) -> None:
        level = layout.level
        if name in SITE_LEVELS and name in self._db.list_collections():
            found = self._db[name].consistency
            level = found if found == SITE_LEVELS[name] else level  # as a server created it
        try:
            collection = self._create_collection(name, layout, self._levels.get(name, level))
        except (ConsistencyError, SchemaError) as error:
            if name in self._db and self._db[name].schema is None:
                error.amend(
                    problem=f"collection {name!r} already exists without the schema of ColonyOS",
                    remedy="If it was imported, export the source with --schemas and import "
                    "that file into an empty database. Otherwise use a separate database",
                )
            raise
        add_indexes(collection, layout.indexes)

    def _create_collection(self, name: str, layout: Layout, level: Any) -> Collection:
        """A collection stays on one shard if the user may not spread it."""
        create = partial(
            self._db.create_collection,
            name,
            layout.schema(name),
            consistency=level,
            if_not_exists=True,
        )
        try:
            return create(shard=layout.shard)
        except PermissionDeniedError as error:
            if not layout.shard:
                raise
            collection = create(shard=False)
            child_logger("colonyos").warning("collection %r is not sharded: %s", name, error)
            return collection

    def _atomically[T](self, step: Callable[[Step], T]) -> T:
        """Run a step as a transaction, retrying on a conflict.

        After a few conflicts it locks the collections that it reads, or else backs off. Raises
        ConflictError after the last attempt.
        """
        run = self._begin()
        run.turn = turn = Turn()
        try:
            try:
                with run:
                    result = step(run)
            except ConflictError:
                before_commit_wait()
                result, run = self._repeat(step, run)
        finally:
            turn.end()
        for follow_up in run.follow_ups:
            follow_up(self)
        return result

    def _repeat[T](self, step: Callable[[Step], T], failed: Step) -> tuple[T, Step]:
        among_rivals = Turn()
        try:
            if failed.competes_for:
                failed.turn.end()
                among_rivals.take(self._db, failed.competes_for)
            with Attempts("the transaction", failed.collections_read, lease=LOCK_LEASE) as attempts:
                while attempts.begin():
                    with suppress(ConflictError), self._begin() as run:
                        run.turn = failed.turn
                        run.turn.may_wait = not attempts.locked  # its holder may wait for that lock
                        return step(run), run
        finally:
            among_rivals.end()

    def _begin(self) -> Step:
        db = self._data.db
        if not self._on_node:
            return begin_step(db)
        from velocity.py.colonyos.storage.clustered import ClusterStep  # slow to import

        return ClusterStep(db)


def add_indexes(collection: Collection, indexes: Iterable[Index]) -> None:
    """Create the indexes that the collection lacks."""
    there = {index.name for index in collection.indexes}
    for index in indexes:
        if index.name in there:
            continue
        try:
            collection.create_index(
                list(index.fields), unique=index.unique, where=index.where, name=index.name
            )
        except SchemaError as error:  # an earlier version has stored a value too long for its keys
            if index.unique:
                raise
            text = "some calls will be slow, because an index cannot be built: %s"
            child_logger("colonyos").warning(text, error)


def now() -> datetime:
    """Return the current time. A step should read it once."""
    return decode_time(time_ns())


def ago(*, days: int = 0, seconds: int = 0) -> datetime:
    """Return the time that long ago, or ZERO_TIME if it is out of range."""
    try:
        return now() - timedelta(days=days, seconds=seconds)
    except OverflowError:
        return ZERO_TIME


def checked[T](value: Any, type_: type[T], what: str) -> T:
    """Return the value. Raises SchemaError unless it has the type."""
    if not isinstance(value, type_):
        wrong(what, type_, value)
    return value


def id_or_new(id: Any, what: str) -> str:
    """Return the id, or a new one if it is empty. Raises SchemaError unless it is a string."""
    return checked(id, str, what) or random_id()


def insert_once(collection: Collection, id: str, fields: Mapping[str, Any], what: str) -> None:
    """Insert a document. Raises DuplicateKeyError if its id or unique name already exists."""
    try:
        collection.insert(id, fields)
    except DuplicateKeyError, UniqueError:
        raise DuplicateKeyError(f"{what} already exists") from None


def checked_int(value: Any, what: str) -> int:
    """Return the value. Raises SchemaError unless it is an integer other than a boolean."""
    if isinstance(value, bool):
        wrong(what, int, value)
    return checked(value, int, what)


def check_integers(what: str, *values: Any) -> None:
    """Raise SchemaError unless all values are integers other than booleans."""
    for value in values:
        if type(value) is not int:
            checked_int(value, what)


def check_text(value: Any, what: str) -> None:
    """Raise SchemaError unless the value is a valid Unicode string."""
    if type(value) is str and value.isascii():
        return
    try:
        checked(value, str, what).encode()
    except UnicodeEncodeError:
        raise SchemaError(f"{what} must be valid Unicode, got {value!r:.80}") from None


def check_texts(**arguments: Any) -> None:
    """Apply check_text to each keyword argument."""
    for what, value in arguments.items():
        check_text(value, what)


def document_by_id(collection: Collection, id: str) -> Document | None:
    """Return the document, or None if it does not exist or the string is not a valid id."""
    try:
        document: Document | None = collection.get(id)
    except SchemaError:
        return None
    return document


def delete_by_id(collection: Collection, id: str) -> None:
    """Delete the document if it exists. An invalid id is ignored."""
    try:
        collection.delete(id)
    except SchemaError:
        return


def checked_count(count: Any, what: str = "count") -> int:
    """Return a result limit. Raises SchemaError for a non-integer, QueryError if negative."""
    number = checked_int(count, what)
    if number < 0:
        raise QueryError(f"{what} must be a non-negative integer, got {number}")
    return number


def _levels(given: Mapping[str, Consistency | str] | None) -> dict[str, Consistency]:
    levels = {}
    for name, level in (given or {}).items():
        if name not in LAYOUTS:
            found = similar(name, LAYOUTS)
            raise ConfigError(
                f"consistency: unknown ColonyOS collection {name!r:.80}", suggestions=found
            )
        try:
            levels[name] = Consistency(level)
        except ValueError:
            allowed = [each.value for each in Consistency]
            raise ConfigError(
                f"consistency of {name!r} must be one of {', '.join(allowed)}, got {level!r:.80}",
                suggestions=similar(level, allowed),
            ) from None
    return levels
