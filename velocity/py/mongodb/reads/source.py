"""Source: reads the stored documents of one collection, at its consistency level."""

import math
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager
from itertools import islice
from typing import Any, NamedTuple

from pymongo.client_session import ClientSession

from velocity._core.limits import check, remaining
from velocity.py.external.primitives import Record
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.client.connection import Connection, StoredCollection, within_limit
from velocity.py.mongodb.client.read_time import Latest
from velocity.py.mongodb.definitions.catalog import Catalog
from velocity.py.mongodb.definitions.definition import Definition, keys_name
from velocity.py.mongodb.layout import Stored, decode_record, id_range, unexpired
from velocity.py.mongodb.reads import journals, sole_member
from velocity.py.mongodb.reads.sizes import count_live
from velocity.py.mongodb.reads.states import ReadState

IDS_MAX = 1000  # in one query
METADATA = {f"_v.{name}": 1 for name in "vcme"}  # the projection for a record without fields


class Source(NamedTuple):
    """A collection as one call sees it.

    With a session, it is part of that MongoDB transaction. With a state, all its reads see that.
    If it is tentative, a write validates its reads, so they need not be linearizable.
    """

    connection: Connection
    catalog: Catalog
    definition: Definition
    session: ClientSession | None = None
    state: ReadState | None = None
    is_tentative: bool = False

    @property
    def documents(self) -> StoredCollection:
        """The documents, for writes and reads by id. A query gets them from cursors.py."""
        return self.documents_at("snapshot" if self.definition.is_strong else "majority")

    def documents_at(self, concern: str) -> StoredCollection:
        """Return the documents of the state, or else the live ones with this read concern."""
        documents = self.connection.collection(self.definition.stored_name, concern)
        if self.state is None:
            return documents
        return documents.with_options(read_concern=self.state.concern)

    def now(self) -> int:
        """Return the time that determines which documents have expired."""
        return time.time_ns() if self.state is None else self.state.now()

    def catch_up(self, ids: Any = None, may_lag: bool = False) -> None:
        """Make a new state include all acknowledged writes to the documents that it will read.

        A router selects the latest time that it or this client knows, and learns of writes through
        other routers only from a shard's reply. `ids` is the stored condition on the id, if any.
        With `may_lag`, it only keeps a strong read from waiting for a journal (journals.py).
        """
        state, name = self.state, self.definition.stored_name
        if state is None or not self.connection.is_sharded or not state.may_lack_writes(name):
            return
        connection, query = self.connection, {"_id": ids} if _lists_ids(ids) else {}
        if self._waits_for_journals(query):
            with self.query():
                state.concern.proposed = journals.flush(connection, name, query)
        elif may_lag:
            return
        else:
            options = {"query": query, "limit": 1} if query else {}
            with self.query():
                connection.collection(name, "local").estimated_document_count(**options)
            state.concern.proposed = None
        if not query:
            state.visited.add(name)

    def _waits_for_journals(self, query: Stored) -> bool:
        if not self.definition.is_strong:
            return False
        with self.query():
            name = self.definition.stored_name
            return journals.depends_on_primaries(self.connection, name, query)

    def settle(self, even_unsharded: bool = False) -> None:
        """Prepare for a read that takes several replies from a shard. See `ReadState.settle`."""
        spans_shards = self.definition.sharded or (even_unsharded and self.connection.is_sharded)
        if spans_shards and self.state is not None and not self.state.is_settled:
            with self.query():
                self.state.settle(self.connection)

    def confirm(self) -> None:
        """See `ReadState.confirm`. Call it before a result is used."""
        if self.state is not None:
            self.state.confirm(self.definition)

    @property
    def keys(self) -> StoredCollection:
        return self.connection.collection(keys_name(self.definition.stored_name))

    def writable(self) -> Source:
        """Wait while a migration blocks the collection's writes. See `Catalog.writable`."""
        if not self.definition.replacement:
            return self
        return self._replace(definition=self.catalog.writable(self.definition))

    def call(
        self, seconds: float | None = None, *, writes: bool = False
    ) -> AbstractContextManager[object]:
        """Like `Connection.call`. Raises NotFoundError if the collection was dropped."""
        if self.session is not None:
            seconds, writes = math.inf, False  # the transaction has a time limit and an outcome
        use = self.catalog.using(self.definition, self.connection.call(seconds, writes=writes))
        return use if self.state is None else self.state.reading(self.definition, use)

    def query(self) -> AbstractContextManager[object]:
        """Like `call`, for a query. The driver sends the time that is left as maxTimeMS."""
        check()
        seconds = remaining()
        if seconds is None or self.session is not None:
            return self.call(math.inf)
        return within_limit(self.call(seconds))

    def read(self, ids: Sequence[str], projection: Stored | None = None) -> list[Record]:
        """Return the records with these ids, including expired ones, in any order."""
        if len(ids) == 1:
            is_plain = self.session is None and self.state is None and not self.is_tentative
            is_strong = is_plain and self.definition.is_strong
            find = self._read_linearizably if is_strong else self._read_one
            return list(map(decode_record, find(ids[0], projection)))
        records: list[Record] = []
        for at in range(0, len(ids), IDS_MAX):
            some = ids[at : at + IDS_MAX]
            with self.call(math.inf):
                found = self._by_id(self.documents).find(
                    {"_id": {"$in": some}},
                    projection,
                    batch_size=len(some) + 1,
                    session=self.session,
                )
                records += map(decode_record, islice(found, 1))
                if found.cursor_id:  # the documents exceed the size of a reply
                    self.settle()
                records += map(decode_record, found)
        return records

    def _read_linearizably(self, id: str, projection: Stored | None) -> list[Stored]:
        """The read concern "linearizable" can wait for the periodic flush of the journal, whereas
        the commit of a transaction requests one. It does so even without writes, because it logs a
        no-op (`commitUnpreparedTransaction` in MongoDB's transaction_participant.cpp)."""
        connection = self.connection
        with self.call():  # one time limit for both
            found = sole_member.find(connection, self.definition.stored_name, id, projection)
            if found is not None:
                return found
            return transactions.read(
                connection, lambda own: self._replace(session=own)._read_one(id, projection)
            )

    def _by_id(self, documents: StoredCollection) -> StoredCollection:
        """A tentative read needs no snapshot, for which a router can wait on an idle shard."""
        if not self.is_tentative or not self.definition.is_strong or self.state is not None:
            return documents
        return documents.with_options(read_concern=Latest())

    def read_live(self, ids: Sequence[str], projection: Stored | None = None) -> list[Record]:
        """Like `read`, without expired records. The ids must be distinct."""
        records, now = self.read(ids, projection), self.now()
        if len(records) < len(ids):
            self.confirm()
        return [record for record in records if record.is_live(now)]

    def _read_one(self, id: str, projection: Stored | None) -> list[Stored]:
        with self.call():
            documents = self._by_id(self.documents_at("majority"))
            stored = documents.find_one({"_id": id}, projection, session=self.session)
        return [] if stored is None else [stored]

    def page(
        self, low: bytes, high: bytes | None, reverse: bool, limit: int, *, ids: bool = False
    ) -> list[Record]:
        """Return the first live records of an id range, as many as fit in one reply.

        With `ids`, they have no fields.
        """
        query: dict[str, Any] = {"_id": id_range(low, high), **unexpired(self.now())}
        with self.query():
            order = [("_id", -1 if reverse else 1)]
            found = self.documents.find(  # a negative limit ends the cursor after one batch
                query,
                METADATA if ids else None,
                sort=order,
                limit=-limit,
                batch_size=limit,
                session=self.session,
            )
            records = list(map(decode_record, found))
        self.confirm()
        return records

    def count(self, now: int) -> int:
        """Return the number of records that are live at a time."""
        self.settle()
        with self.query():
            if self.session is None:
                return count_live(self.documents, now)
            return self.documents.count_documents(unexpired(now), session=self.session)


def _lists_ids(condition: Any) -> bool:
    """Whether a condition names a few ids, so that other shards need not be available."""
    if not isinstance(condition, dict):
        return isinstance(condition, str)
    return "$eq" in condition or ("$in" in condition and len(condition["$in"]) <= IDS_MAX)
