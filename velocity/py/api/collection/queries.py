"""Scans, queries, pipelines, cursors, full-text search and change streams."""

# A method that passes its handle on declares `self` as the whole Collection.
# mypy: disable-error-code=misc

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import QueryResult, as_parts
from velocity._core.errors import QueryError
from velocity._core.limits import checked
from velocity.py.api.collection.definition import CollectionDefinition, Filter, Level, Objects
from velocity.py.api.interface import SearchFields
from velocity.py.api.methods import Timeout, intercepted
from velocity.py.language.arguments import (
    SortOrder,
    checked_count,
    effective_sort,
    id_range,
    sort_of,
)
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.api.reads import aggregation, cursor, distinct
    from velocity.py.api.reads.cursor import Batches, Cursor
    from velocity.py.api.reads.watch import Watch
    from velocity.py.records.change_event import ChangeEvent
    from velocity.py.records.search_hit import SearchHit
else:
    aggregation = Deferred(globals(), "velocity.py.api.reads.aggregation")
    cursor = Deferred(globals(), "velocity.py.api.reads.cursor")
    distinct = Deferred(globals(), "velocity.py.api.reads.distinct")

BATCH_SIZE = 1000  # results in a batch of a cursor, by default


class CollectionQueries(CollectionDefinition):
    """The methods of `Collection` that search and read many documents."""

    __slots__ = ()

    @intercepted
    def scan(
        self,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
        *,
        consistency: Level = None,
    ) -> Iterator[Document]:
        """Iterate over documents in id order, which is the order of the ids' UTF-8 bytes.

        A scan is not a snapshot. It sees concurrent writes to ids that it has not reached yet, and
        yields each id at most once.

        Args:
            prefix: Include only ids that start with this string.
            start: The lower bound of the ids, inclusive.
            end: The upper bound of the ids, exclusive.
            reverse: Iterate in descending order.
            limit: The maximum number of documents to return. None means no limit.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
        """
        arguments = self._scan_arguments(
            prefix, start, end, reverse, limit, consistency=consistency
        )
        return self._scan_at(consistency, *arguments)

    @intercepted
    def find(
        self,
        filter: Filter = None,
        *,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> QueryResult:
        """Return the documents that match a filter.

        The result is from one committed state, unless a storage backend cannot provide that.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: A path such as `"age"`, or `"-age"` for descending order, or a list of them. Pairs
                such as `[("age", -1)]` are also accepted. The id breaks ties. Without a sort, the
                order is by id if there is no filter, and otherwise unspecified.
            limit: The maximum number of documents to return. None means no limit.
            offset: The number of matching documents to skip. With a filter, it requires a sort.
            fields: A list of paths to return, a list of paths with a leading `-` to omit, or a
                MongoDB projection. None returns all fields.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            A `QueryResult`, which can be iterated and indexed like a list of documents.

        Raises:
            QueryError: An argument is invalid.

        Examples:
            >>> import velocity
            >>> users = velocity.open().create_collection("users")
            >>> users.put_many([("ada", {"age": 36}), ("bob", {"age": 17}), ("eve", {"age": 52})])
            3
            >>> [user.id for user in users.find({"age": {"$gte": 18}}, sort="-age")]
            ['eve', 'ada']
        """
        self._check_level(consistency, False)
        return self._find(filter, sort, limit, offset, fields)

    @intercepted
    def find_one(
        self,
        filter: Filter = None,
        *,
        sort: SortOrder = None,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Document | None:
        """Return the first matching document, or None if there is none.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `find`.
            fields: The fields to return, as for `find`.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: An argument is invalid.
        """
        found = self.find(filter, sort=sort, limit=1, fields=fields, consistency=consistency)
        return next(iter(found), None)

    @intercepted
    def count(
        self, filter: Filter = None, *, consistency: Level = None, timeout: Timeout = None
    ) -> int:
        """Return the number of documents that match a filter.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The filter is invalid.
        """
        filter = self._plain_filter(filter)
        self._check_level(consistency, False)
        return self._count(filter)

    @intercepted
    def distinct(
        self,
        field: str,
        filter: Filter = None,
        *,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> list[Any]:
        """Return the distinct values of a field in the matching documents, sorted.

        Args:
            field: A field name or a dotted path. If its value is a list, each element counts as a
                value.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The path or the filter is invalid.
            TypeError: `field` is not a string.
        """
        self._check_level(consistency, False)
        with self._one_state() as view:
            return view._repeatable(partial(distinct.distinct, view, field, filter))

    @intercepted
    def aggregate(
        self: Collection, pipeline: Objects, *, consistency: Level = None, timeout: Timeout = None
    ) -> list[dict[str, Any]]:
        """Run a MongoDB-style aggregation pipeline and return its results.

        The entire pipeline is validated before any document is read. The stages see each document's
        id as the field `_id`.

        Args:
            pipeline: A list of stages, such as `[{"$group": {"_id": "$city", "n": {"$sum": 1}}}]`.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The pipeline is invalid. The message identifies the invalid part.
        """
        self._check_level(consistency, False)
        run = partial(aggregation.aggregate, self)
        return self._timed("aggregate", run, pipeline)

    @intercepted
    def cursor(
        self,
        filter: Filter = None,
        *,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        batch_size: int = BATCH_SIZE,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Cursor[Document]:
        """Iterate over the documents that match a filter, without loading them all into memory.

        It reads the committed state at the time of this call, unless a storage backend cannot
        provide that. Close it if you stop early, so that the database can release that state. If
        writers need the space of that state, reading the cursor raises `HistoryLostError`.

        Args:
            filter: A MongoDB-style filter. None matches all documents.
            sort: The sort order, as for `find`.
            limit: The maximum number of documents to return. None means no limit.
            offset: The number of matching documents to skip.
            fields: The fields to return, as for `find`.
            batch_size: The maximum number of documents in a batch. It also ends at about 4 MiB.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit for reading each batch, in seconds. None means no limit.

        Returns:
            A `Cursor` that has read its first batch.

        Raises:
            QueryError: An argument is invalid.
        """
        query = {"filter": filter, "sort": sort, "limit": limit, "offset": offset, "fields": fields}
        found: Cursor[Document] = cursor.Cursor(
            self._batches(query, batch_size, consistency), timeout
        )
        if fields is not None:
            found._convert = partial(as_parts, self.name, fields)
        return found

    @intercepted
    def aggregate_cursor(
        self,
        pipeline: Objects,
        *,
        batch_size: int = BATCH_SIZE,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Cursor[dict[str, Any]]:
        """Iterate over the results of a pipeline, without loading them all into memory.

        Args:
            pipeline: A list of stages, as for `aggregate`, but without `$out` and `$merge`.
            batch_size: The maximum number of results in a batch. It also ends at about 4 MiB.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit for reading each batch, in seconds. None means no limit.

        Returns:
            A `Cursor` that has read its first batch.

        Raises:
            QueryError: An argument is invalid.
        """
        return cursor.Cursor(
            self._batches({"pipeline": pipeline}, batch_size, consistency), timeout
        )

    @intercepted
    def explain(
        self: Collection,
        filter: Filter = None,
        *,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        pipeline: Objects | None = None,
        timeout: Timeout = None,
    ) -> dict[str, Any]:
        """Run a query and report its plan and how much it read.

        The report is a dict with these keys:

        - `collection`: the name of the collection.
        - `plan`: `"index"`, `"union"`, `"intersection"`, `"scan"` (a full collection scan), or
          `"id"` for a filter on ids.
        - `index`: the names of the indexes used.
        - `bounds`: the key ranges of each index, in hexadecimal.
        - `reverse`: whether the index is read backwards.
        - `order`: `"index"` if the index provides the order, `"sort"` if the documents were sorted,
          or None without a sort.
        - `merged`: the number of ranges that were merged to provide the order, or 0.
        - `covered`: whether every document within the bounds matches the filter.
        - `keys_examined`, `documents_examined`, `returned`: counts from running the query.
        - `estimate`: the number of index entries that the planner expected.
        - `why`: the reason for choosing the plan, as text.
        - `candidates`: the plans that were considered.
        - `pipeline`: only for a pipeline. `pushed_down` lists the leading stages that run as the
          query, and `remaining` the stages through which its result streams. `native` lists the
          stages of both kinds that run in C.

        On MongoDB, the report has no `bounds`, `estimate` and `candidates`. Instead, `mongodb` has
        the part of the query that the server runs, and `engine` the part that the client finishes.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `find`.
            limit: The maximum number of documents to return. None means no limit.
            offset: The number of matching documents to skip.
            pipeline: An aggregation pipeline, instead of the other arguments. Only the stages that
                are pushed down are run.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: An argument is invalid.
        """
        if pipeline is not None:
            if filter is not None or sort is not None or limit is not None or offset:
                raise QueryError("pipeline cannot be combined with filter, sort, limit or offset")
            return aggregation.explain(self, pipeline)
        filter = self._plain_filter(filter)
        most, skipped = checked_count("limit", limit), checked_count("offset", offset) or 0
        if most is not None or skipped:  # a complete result is scanned, and sorted afterwards
            sort = effective_sort(filter, sort)
        return self._explain(filter, sort, sort_of(sort), skipped, most)

    @intercepted
    def search(
        self,
        text: str,
        fields: SearchFields = None,
        limit: int | None = None,
        *,
        timeout: Timeout = None,
    ) -> list[SearchHit]:
        """Run a full-text search and return the best matches first, ranked by BM25.

        Only fields that the schema declares with `fulltext=True` are searched. The search sees
        every write that was acknowledged before the call. Requires the `search` extra.

        Args:
            text: The query: words, `"a phrase"`, `prefix*`, `fuzzy~1`, `+required`, `-excluded`,
                `field:word` or `boosted^2`.
            fields: The fields to search: names, names with weights such as `"title^2"`, or a dict
                of weights by name. None searches all full-text fields.
            limit: The maximum number of results. None returns all.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The query is invalid.
        """
        return self._timed("search", lambda text: self._search(text, fields, limit), text)

    @intercepted
    def watch(
        self: Collection, filter: Filter = None, since: str | int | ChangeEvent | None = None
    ) -> Watch:
        """Open a change stream, which yields each change to the collection once, in order.

        Args:
            filter: Report only changes after which the document matches this filter. Deletions are
                always reported.
            since: Resume after this `Watch.resume_token`, sequence number or event, which stays
                valid across restarts. None starts with the next change.

        Returns:
            A `Watch`, which is an iterator of `ChangeEvent` objects.

        Raises:
            HistoryLostError: The changes after `since` are no longer available.
        """
        if isinstance(since, str):
            from velocity.py.records.resume_token import since_of

            since = since_of(since)
        return self._backend.watch(self, self._plain(filter), since)

    # --- steps and hooks; the core's methods call them when they leave their fast paths ---

    def _find(
        self: Collection, filter: Any, sort: Any, limit: Any, offset: Any, fields: Any
    ) -> QueryResult:
        filter = self._plain_filter(filter)
        most, skipped = checked_count("limit", limit), checked_count("offset", offset) or 0
        project = self._projector(fields, filter)
        more = None if most is None else most + 1
        documents = self._find_for(fields, filter, effective_sort(filter, sort), skipped, more)
        has_more = most is not None and len(documents) > most
        if has_more:
            del documents[most:]
        total = None if has_more or (skipped and not documents) else skipped + len(documents)
        if project is not None:
            project_in_place(documents, project)
        return QueryResult(documents, has_more, total, self, filter)

    def _scan_arguments(
        self,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
        *,
        consistency: Level = None,
    ) -> tuple[bytes, bytes | None, bool, int | None]:
        """Check the arguments of `scan`, and return those of Backend.scan."""
        most = checked_count("limit", limit)
        self._check_level(consistency, False)
        return *id_range(prefix, start, end), bool(reverse), most

    def _scan_at(self: Collection, consistency: Level, *arguments: Any) -> Iterator[Document]:
        """Return a scan at this level. `arguments` is the result of `_scan_arguments`."""
        return self._backend.scan(self, *arguments)

    def _batches(
        self: Collection, query: Mapping[str, Any], size: Any, consistency: Level
    ) -> Batches:
        """Return the source of a cursor. `query` is as for LocalBatches."""
        self._check_level(consistency, False)
        return cursor.LocalBatches(self, query, size)


def project_in_place(documents: list[Document], project: Callable[[Document], Document]) -> None:
    """Replace each document by its projection. Freeing them all at once would hold the GIL."""
    for at, document in enumerate(checked(documents)):
        documents[at] = project(document)
