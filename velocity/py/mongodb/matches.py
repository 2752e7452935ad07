"""`update_where` and `delete_where` in the client, for the calls that the shards cannot run.

The first attempt is an ordinary batch. Any write to a match before its commit fails it, so a large
one would never succeed on a busy collection. Later attempts lock the matches first, and then read
and write them in the same MongoDB transaction.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from functools import partial

from pymongo.client_session import ClientSession

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity._core.errors import ConflictError
from velocity._core.filter import Filter
from velocity.py.api.backend import Op
from velocity.py.api.filtered_writes import FilteredWrite
from velocity.py.language.id_field import ID, names_id
from velocity.py.mongodb.client import transactions, transfer
from velocity.py.mongodb.querying import QueryingCollection
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.writes import commit, holders
from velocity.py.storage import writes
from velocity.py.storage.primitives import Record
from velocity.py.storage.reads import live


def write(collection: QueryingCollection, call: FilteredWrite) -> int:
    """Return the number of documents written."""
    if call.update is not None:
        transfer.note(
            "the client computes the update",
            "Use operators on fixed paths outside unique indexes, or select fewer documents",
        )
    count = call.attempt(_search(collection, call), collection._backend.apply)
    return _LockedWrite(collection, call).run() if count is None else count


def _search(collection: QueryingCollection, call: FilteredWrite) -> list[Document]:
    fields = [ID] if call.update is None else None
    return collection._matching(call.filter, (), 0, call.limit, fields)


class _LockedWrite:
    """The attempts after a conflict. The last starts within the timeout of the first."""

    def __init__(self, collection: QueryingCollection, call: FilteredWrite) -> None:
        self._collection, self._backend, self._call = collection, collection._backend, call
        self._deadline, self._count = 0.0, 0

    def run(self) -> int:
        backend, call, connection = self._backend, self._call, self._backend.connection
        # A search can be slow, so it runs without locks.
        while found := _search(self._collection, call):
            work = partial(self._work, backend.current_source(self._collection).writable(), found)
            now = time.monotonic()
            self._deadline = self._deadline or now + connection.timeout
            seconds = max(self._deadline - now, 0) + transactions.time_limit(connection, len(found))
            try:
                if transactions.run(connection, work, seconds):
                    return self._count
            finally:
                backend.invalidate_scans(self._collection._number, [each.id for each in found])
        return 0

    def _work(self, source: Source, found: Sequence[Document], session: ClientSession) -> bool:
        if time.monotonic() > self._deadline:
            timeout = source.connection.timeout
            raise self._call.given_up(f"all attempts within the timeout of {timeout:g} s")
        source, ids = source._replace(session=session), [each.id for each in found]
        if not commit.lock_documents(source, ids):
            return False
        stored = {record.id: record for record in source.read(ids)}
        apply = partial(self._apply, source, session, stored)
        count = self._call.attempt(self._refreshed(found, stored), apply)
        self._count = count or 0
        return count is not None

    def _refreshed(self, found: Sequence[Document], stored: dict[str, Record]) -> list[Document]:
        """Return the present state of the documents that still match.

        If the limit has excluded other matches, the rest keep their old state, which conflicts.
        """
        filter, documents = self._call.filter, {each.id: each for each in found}
        matches = Filter(filter, native_types=self._collection._native_types).matches
        with_id = names_id(filter)
        changed = live(each for each in stored.values() if each.stamp != documents[each.id]._stamp)
        for record, document in zip(changed, make_documents(changed)):
            if matches({**record.fields, ID: record.id} if with_id else record.fields):
                documents[record.id] = document
            elif len(found) != self._call.limit:
                del documents[record.id]
        return list(documents.values())

    def _apply(
        self, source: Source, session: ClientSession, stored: dict[str, Record], ops: Iterable[Op]
    ) -> list[int]:
        """Like `Backend.apply`, within the transaction."""
        stages, batch = self._backend._stages, list(ops)
        stored = stored | holders.outside(stages, source, stored, batch)
        evaluated = writes.evaluate_on(self._backend, source.definition.entry, stored, batch)
        if evaluated is None or not commit.write_in(stages, source, evaluated[1][0], session):
            raise ConflictError("a document or the definition was changed by a concurrent write")
        return evaluated[0]
