"""`update_where` and `delete_where` as one command on the shards, in a transaction.

A write to a match that the command has not reached yet aborts the transaction, whose lifetime is
also limited. So after conflicts, or if the search is slow, the ids of the matches are listed first.
A limit that excludes some matches requires that, too.
"""

import time
from collections.abc import Sequence
from contextlib import nullcontext
from functools import partial

from pymongo.client_session import ClientSession

from velocity._core.errors import ConflictError
from velocity._core.limits import check, remaining
from velocity.py.api.writes.attempts import OPTIMISTIC_MAX, Attempts
from velocity.py.api.writes.filtered_writes import FilteredWrite
from velocity.py.external.stage import StagePool
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.client.connection import within_limit
from velocity.py.mongodb.layout import Stored, unexpired
from velocity.py.mongodb.reads import cursors
from velocity.py.mongodb.reads.projections import Projection
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.source import IDS_MAX, Source
from velocity.py.mongodb.writes import commit, deletions, edits
from velocity.py.mongodb.writes.conditions import Unsuitable
from velocity.py.mongodb.writes.positional import Selectors
from velocity.py.mongodb.writes.single import ONLY_OUTCOME, SingleWrites

SEARCH_MAX = 5.0  # seconds of a search that a transaction repeats


class ShardWrite:
    """One call. Like `SingleWrites`, it declines only if nothing was written."""

    def __init__(self, stages: StagePool, writes: SingleWrites, call: FilteredWrite) -> None:
        self._stages, self._writes, self._call = stages, writes, call
        self._search = Query(
            writes.source, call.filter, limit=call.limit, projection=Projection(())
        )
        self._query = self._search.translation.query
        self._attempts, self._deadline = 0, 0.0
        if not self._search.translation.exact:
            raise Unsuitable
        self._edit()

    def run(self) -> int:
        """Return the number of documents written."""
        if (limit := self._call.limit) == 0:
            return 0
        began = time.monotonic()
        found, first = cursors.repeating(self._count)
        seconds = time.monotonic() - began
        count = None if found else 0
        if found == 1 and (edit := self._edit()) is not None:
            count = self._update_one(first, edit)
        elif 0 < found <= (limit or found) and seconds < SEARCH_MAX:
            count = self._write_all(found, seconds)
        attempts = Attempts(self._call.name)
        while count is None and attempts.begin():
            ids = [record.id for record in self._search.find()]
            count = self._call.commit(len(ids), partial(self._write_ids, ids)) if ids else 0
            if count is None:
                self._check_deadline()
        return count

    def _edit(self) -> edits.Edit | None:
        """Return the update at the current time, or None for a deletion."""
        if self._call.update is None:
            return None
        if self._call.update.is_validated:
            raise Unsuitable
        update, filter, array_filters = self._call.update.given
        selectors = Selectors(filter, array_filters)
        return edits.operators(self._writes.rules, "-", update, None, selectors)

    def _count(self) -> tuple[int, str]:
        """Return the number of matches, up to one beyond the limit, and the id of one of them."""
        source, limit = self._search.source, self._search.limit
        pipeline: list[Stored] = [
            {"$match": self._search.stored_filter},
            *([] if limit is None else [{"$limit": limit + 1}]),
            {"$group": {"_id": None, "count": {"$sum": 1}, "id": {"$min": "$_id"}}},
        ]
        with cursors.reading(source, self._query) as (documents, options), source.query():
            rows = list(documents.aggregate(pipeline, **options))
        return (rows[0]["count"], rows[0]["id"]) if rows else (0, "")

    def _update_one(self, id: str, edit: edits.Edit) -> int | None:
        """One document needs no transaction, and so cannot conflict."""
        check()
        query = {"_id": id, "$and": [self._query]}
        modified = self._writes.modify(query, edit, projection=ONLY_OUTCOME, hint="_id_")
        if modified is not None and not modified.applied:
            raise Unsuitable
        return None if modified is None else 1

    def _write_all(self, found: int, searched: float) -> int | None:
        """Return None after conflicts, or if the matches now exceed the limit."""
        source, count = self._writes.source, 0

        def work(session: ClientSession) -> bool:
            nonlocal count
            self._attempts += 1
            if self._attempts > OPTIMISTIC_MAX:
                return False
            count = self._write(source._replace(session=session), [self._query])
            return count <= (self._call.limit or count)

        seconds = transactions.time_limit(source.connection, found) + OPTIMISTIC_MAX * searched
        return count if transactions.run(source.connection, work, seconds) else None

    def _write_ids(self, ids: Sequence[str], required: bool) -> int:
        """Write those that still match. Raises ConflictError if all are required and do not."""
        source, connection, count = self._writes.source, self._writes.source.connection, 0
        groups = (ids[at : at + IDS_MAX] for at in range(0, len(ids), IDS_MAX))
        queries = [{"_id": {"$in": group}, "$and": [self._query]} for group in groups]
        reads_keys = self._call.update is None and source.definition.unique_indexes

        def work(session: ClientSession) -> bool:
            nonlocal count
            self._check_deadline()
            inside = source._replace(session=session)
            if reads_keys and commit.lock_documents(inside, ids) is None:
                raise Unsuitable
            count = self._write(inside, queries)
            return count == len(ids) or not required

        self._deadline = self._deadline or time.monotonic() + connection.timeout
        seconds = connection.timeout + transactions.time_limit(connection, len(ids))
        # With "local", each shard takes its snapshot as late as possible, so fewer writes conflict.
        # But a document and its keys, which may be on different shards, need the same snapshot.
        if not transactions.run(connection, work, seconds, "snapshot" if reads_keys else "local"):
            raise ConflictError("a document has stopped matching")
        return count

    def _check_deadline(self) -> None:
        if time.monotonic() > self._deadline:
            timeout = self._writes.source.connection.timeout
            raise self._call.given_up(f"all attempts within the timeout of {timeout:g} s")

    def _write(self, source: Source, queries: Sequence[Stored]) -> int:
        edit, seconds = self._edit(), remaining()
        with nullcontext() if seconds is None else within_limit(source.connection.call(seconds)):
            if edit is not None:
                return sum(_update_matches(source, each, edit) for each in queries)
            count = sum(deletions.delete_matches(self._stages, source, each) for each in queries)
            if not deletions.is_current(source):
                raise Unsuitable
            return count


def _update_matches(source: Source, query: Stored, edit: edits.Edit) -> int:
    matching, update = {**query, **unexpired(edit.now)}, edit.strict_pipeline()
    with source.call():
        return source.documents.update_many(matching, update, session=source.session).matched_count
