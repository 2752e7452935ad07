"""JobTable: the commands on a queue's MongoDB collection. Each query names its index."""

import math
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from pymongo import UpdateOne
from pymongo.client_session import ClientSession

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity._core.errors import ConfigError, NotFoundError, SchemaError, VelocityError
from velocity.py.api.backend import Op
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.documents import KEY_INDEX, SLOT_INDEX
from velocity.py.api.writes.attempts import Attempts
from velocity.py.embedded.metadata import QUEUE_RULES
from velocity.py.mongodb.client.errors import BAD_VALUE, VALIDATION_FAILED, RejectedError
from velocity.py.mongodb.definitions import ddl
from velocity.py.mongodb.definitions.indexes import stored_index
from velocity.py.mongodb.layout import Stored, decode_record, unexpired
from velocity.py.mongodb.querying import QueryingCollection
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.writes import edits, locking
from velocity.py.mongodb.writes.edits import Unsuitable
from velocity.py.mongodb.writes.single import SingleWrites

BLOCKED_SHARE = 0.1  # of the timeout, after which a write counts as blocked

ORDER = {"priority": -1, "due": 1, "sequence": 1}
KEY_ORDER = {"key": 1, "due": 1, "sequence": 1}
UNFINISHED = {"state": {"$in": ["delayed", "held", "ready"]}}
SURVEYED = {"state": {"$in": ["held", "lease", "paused", "schedule", "settings"]}}
# These exist only in MongoDB. That of claims must not be partial: see writes/claims.py.
INDEXES: dict[str, Stored] = {
    "queue_claims": {"key": {"state": 1, **ORDER}},
    "queue_survey": {"key": {"due": 1, "state": 1}, "partialFilterExpression": SURVEYED},
    "queue_turns": {
        "key": KEY_ORDER,
        "partialFilterExpression": {"key": {"$gte": ""}, **UNFINISHED},
    },
}


class JobTable:
    """Its definition may be of any age, because the server rejects writes under an outdated one."""

    def __init__(self, jobs: QueryingCollection, server_time: Callable[[], int]) -> None:
        self.jobs, self.source, self._time = jobs, jobs._source, server_time

    def refresh(self) -> None:
        """Raises NotFoundError if the queue is gone, which a query alone does not reveal."""
        self.source = self.jobs._source

    @property
    def has_rules(self) -> bool:
        return has_rules(self.source)

    @property
    def has_keys(self) -> bool:
        return self._has_index(KEY_INDEX["name"])

    @property
    def has_slots(self) -> bool:
        return self._has_index(SLOT_INDEX["name"])

    def _has_index(self, name: str) -> bool:
        return any(index.name == name for index in self.source.definition.indexes)

    def create_indexes(self) -> None:
        self.refresh()
        connection, definition = self.source.connection, self.source.definition
        indexes = [{"name": name, **index} for name, index in INDEXES.items()]
        with self.source.catalog.using(definition):
            ddl.build_indexes(connection, definition.stored_name, indexes, math.inf)

    def hint(self, name: str) -> str:
        """Return MongoDB's name for an index of the queue."""
        if name in INDEXES or name == "_id_":
            return name
        for index in self.source.definition.indexes:
            if index.name == name:
                return stored_index(index).name
        raise ConfigError(
            f"queue {self.jobs.name!r} has lost its index {name!r}. Connect again, and open the "
            "queue, which rebuilds it"
        )

    def run[T](self, command: Callable[[Source], T]) -> T:
        """Repeat a command that is rejected for an outdated definition or a missing index.

        Raises NotFoundError for a dropped queue, so only an insertion needs `Source.call`.
        """
        attempts, is_indexed = Attempts("the call", cause="changes of the definition"), False
        while attempts.begin():
            try:
                return command(self.source)
            except RejectedError as error:
                self.source = self.jobs._backend.current_source(self.jobs).writable()
                if error.code != VALIDATION_FAILED and (error.code != BAD_VALUE or is_indexed):
                    raise
                if error.code == BAD_VALUE:  # a queue from a copy, a restore or an older release
                    self.create_indexes()
                    is_indexed = True

    @property
    def patience(self) -> float:
        """The seconds for a write that can be skipped. A client that died within a commit blocks
        the writes of its documents, until MongoDB aborts that transaction."""
        return self.source.connection.timeout * BLOCKED_SHARE

    def find(
        self,
        index: str,
        query: Stored,
        order: Mapping[str, int],
        limit: int,
        fields: Sequence[str],
        session: ClientSession | None = None,
    ) -> list[Stored]:
        """Return these fields of the first live matches.

        It reads no snapshot, for which a router can wait on an idle shard.
        """

        def find(source: Source, query: Stored) -> list[Stored]:
            with source.connection.call():
                found = source.documents_at("majority").find(
                    query,
                    [*fields, "_v"],
                    sort=list(order.items()) or None,
                    hint=self.hint(index),
                    limit=limit,
                    batch_size=limit + 1,
                    session=session,
                )
                return list(found)

        if session is not None:
            return find(self.source, live(query))
        if order:  # a search, which must not pass the same expired jobs each time
            found = self.run(lambda source: find(source, query))
            if not any(map(_has_expired, found)):
                return found
            self._remove_expired()
        return self.run(lambda source: find(source, live(query)))

    def _remove_expired(self) -> None:
        """Do the work of the TTL index now, which MongoDB does only once a minute.

        It may leave some: it has a time limit, and the dates of that index are rounded up.
        """
        now = datetime.fromtimestamp(self._time() // SECOND, UTC)
        source = self.source
        with suppress(VelocityError), source.call(self.patience, writes=True):
            source.documents.delete_many({"_v.x": {"$lte": now}})

    def write[T](self, direct: Callable[[SingleWrites], T]) -> T:
        """Like `run`. Raises Unsuitable if the write must take the general path."""
        backend = self.jobs._backend

        def write(source: Source) -> T:
            rules = backend.rules.get(source.definition)
            if rules.is_pending or locking.current(source) is not None:
                raise Unsuitable
            return direct(SingleWrites(source, rules))

        try:
            return self.run(write)
        except Unsuitable, SchemaError, NotFoundError:
            self.refresh()
            raise Unsuitable from None
        finally:
            backend.invalidate_scans(self.jobs._number)

    def update_each(self, ops: Sequence[Op]) -> int:
        """Apply conditional updates in one command, independently. Return how many have applied.

        Raises Unsuitable, possibly after some of several have applied.
        """

        def update(writes: SingleWrites) -> int:
            bulk = []
            for _, _, id, fields, ttl, stamp in ops:
                edit = edits.merge(writes.rules, str(id), fields, ttl)
                bulk.append(UpdateOne(live({"_id": id, "_v.m": stamp}), edit.pipeline()[0]))
            with writes.source.connection.call(writes=True):
                result = writes.source.documents.bulk_write(bulk, ordered=False)
            if result.modified_count < result.matched_count:  # a guard has failed
                raise Unsuitable
            return result.modified_count

        return self.write(update) if ops else 0


def has_rules(source: Source) -> bool:
    return QUEUE_RULES in source.definition.unpacked


def live(query: Stored) -> Stored:
    """MongoDB merges the ranges of an `$or` in order only if that is the whole query."""
    if "$or" in query:
        return {"$or": list(map(live, query["$or"]))}
    return {**query, **unexpired(time.time_ns())}


def _has_expired(stored: Stored) -> bool:
    return bool(stored["_v"].get("e", math.inf) <= time.time_ns())


def document(stored: Mapping[str, Any]) -> Document:
    return make_documents([decode_record(stored)])[0]
