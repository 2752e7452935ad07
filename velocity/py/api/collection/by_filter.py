"""Updates and deletions of the documents that match a filter."""

# A method that passes its handle on declares `self` as the whole Collection.
# mypy: disable-error-code=misc

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.foreign import TimeToLive
from velocity.py.api.backend import Op
from velocity.py.api.call_forms import accepts_batch_size
from velocity.py.api.collection.definition import CollectionDefinition, Filter, Level, Objects
from velocity.py.api.methods import Timeout, intercepted
from velocity.py.language.arguments import SortOrder
from velocity.py.language.id_field import ID
from velocity.py.language.projections import returned_part
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.api.writes import batched_writes, filtered_writes
    from velocity.py.runtime import locks
else:
    locks = Deferred(globals(), "velocity.py.runtime.locks")
    batched_writes = Deferred(globals(), "velocity.py.api.writes.batched_writes")
    filtered_writes = Deferred(globals(), "velocity.py.api.writes.filtered_writes")


class CollectionFilteredWrites(CollectionDefinition):
    """The methods of `Collection` that write by filter."""

    __slots__ = ()

    @intercepted
    def find_one_and_update(
        self,
        filter: Mapping[str, Any],
        update: Mapping[str, Any] | Objects,
        *,
        sort: SortOrder = None,
        upsert: bool = False,
        return_new: bool = True,
        fields: Iterable[str] | None = None,
        ttl: TimeToLive | None = None,
        array_filters: Objects | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Document | None:
        """Atomically update the first matching document and return it.

        No two callers get the same document in the same state, so concurrent workers can use this
        method to claim jobs.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. `{}` matches all
                documents.
            update: The fields to merge, update operators or a pipeline, as for `update`.
            sort: The sort order, as for `find`, except that the id does not break ties.
            upsert: If no document matches, insert one built from the filter's equality conditions
                and the update.
            return_new: Return the document as it is after the update. If False, return it as it was
                before, or None if it was inserted.
            fields: The fields to return, as for `find`, but without expressions and the positional
                `$`.
            ttl: A new time to live, in seconds or as a `timedelta`. None keeps the current expiry.
            array_filters: Filters that select the list elements for `$[name]` in the update's
                paths.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The document, or None if none matched and `upsert` is False.

        Raises:
            QueryError: An argument is invalid.

        Examples:
            >>> import velocity
            >>> jobs = velocity.open().create_collection("jobs")
            >>> jobs["a"] = {"state": "waiting"}
            >>> jobs.find_one_and_update({"state": "waiting"}, {"$set": {"state": "running"}}).id
            'a'
            >>> print(jobs.find_one({"state": "waiting"}))
            None
        """
        part = None if fields is None else self._returned_part(fields := self._plain(fields))
        self._check_level(consistency, True)
        given = filter, update, sort, upsert, return_new, ttl, array_filters
        return self._claim(*given) if part is None else part(self._claim_for(fields, *given))

    @intercepted
    def find_one_and_delete(
        self,
        filter: Mapping[str, Any],
        *,
        sort: SortOrder = None,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Document | None:
        """Atomically delete the first matching document and return it.

        No two callers get the same document.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. `{}` matches all
                documents.
            sort: The sort order, as for `find`, except that the id does not break ties.
            fields: The fields to return, as for `find_one_and_update`.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The deleted document, or None if none matched.

        Raises:
            QueryError: An argument is invalid.
        """
        part = None if fields is None else self._returned_part(fields := self._plain(fields))
        filter = self._plain_filter(filter)
        self._check_level(consistency, True)
        if part is None:
            return self._take(filter, sort)
        return part(self._take_for(fields, filter, sort))

    @accepts_batch_size
    @intercepted
    def update_where(
        self: Collection,
        filter: Mapping[str, Any],
        fields: Mapping[str, Any] | Objects,
        *,
        limit: int | None = None,
        upsert: bool = False,
        array_filters: Objects | None = None,
        batch_size: int | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Atomically update all matching documents.

        Every document that matches throughout the call is updated exactly once, even if others
        write it concurrently. Other writers wait while the batch is written: up to 50 ms for 10,000
        documents, and seconds for a million. To avoid that, pass `batch_size`.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. `{}` matches all
                documents.
            fields: The fields to merge, update operators or a pipeline, as for `update`.
            limit: The maximum number of documents to update. None means no limit.
            upsert: If no document matches, insert one built from the filter's equality conditions
                and the update.
            array_filters: Filters that select the list elements for `$[name]` in the update's
                paths.
            batch_size: Write at most this many documents at a time, in constant memory. Only each
                batch is atomic: after an error or a timeout, the earlier ones remain.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The number of documents updated, or 1 if one was inserted.

        Raises:
            QueryError: An argument is invalid.
            ConflictError: Only on MongoDB and other storage backends: concurrent writes caused all
                attempts to fail.
        """
        filter = self._plain_filter(filter)
        update = filtered_writes.CompiledUpdate(self, fields, filter, array_filters)
        update.validate()
        self._check_level(consistency, True)
        return self._update_where(filter, update, limit, upsert)

    @accepts_batch_size
    @intercepted
    def delete_where(
        self: Collection,
        filter: Mapping[str, Any],
        *,
        limit: int | None = None,
        batch_size: int | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Atomically delete all matching documents, and return their number.

        Concurrent writes are handled as in `update_where`.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. `{}` matches all
                documents.
            limit: The maximum number of documents to delete. None means no limit.
            batch_size: Delete at most this many documents at a time, as for `update_where`.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: An argument is invalid.
            ConflictError: Only on MongoDB and other storage backends: concurrent writes caused all
                attempts to fail.
        """
        filter = self._plain_filter(filter)
        self._check_level(consistency, True)
        return filtered_writes.delete_where(self, filter, limit)

    # --- steps and hooks; the core's methods call them when they leave their fast paths ---

    def _claim(
        self: Collection,
        filter: Filter,
        changes: Any,
        sort: Any,
        upsert: bool,
        return_new: bool,
        ttl: TimeToLive | None = None,
        array_filters: Objects | None = None,
    ) -> Document | None:
        filter = self._plain_filter(filter)
        update = filtered_writes.CompiledUpdate(self, changes, filter, array_filters)
        return filtered_writes.update_first(self, update, sort, upsert, return_new, ttl)

    def _take(self: Collection, filter: Mapping[str, Any], sort: Any) -> Document | None:
        taken: Document | None = filtered_writes.take(self, filter, sort)
        return taken

    def _update_where(
        self: Collection,
        filter: Mapping[str, Any],
        update: filtered_writes.CompiledUpdate,
        limit: int | None,
        upsert: bool,
    ) -> int:
        return filtered_writes.update_where(self, filter, update, limit, upsert)

    def _write_matches(self: Collection, write: filtered_writes.FilteredWrite) -> int:
        return filtered_writes.write_matches(self, write)

    def _insert_unless_found(
        self: Collection, filter: Mapping[str, Any], insert: Op, strict: bool
    ) -> bool:
        return filtered_writes.insert_unless_found(self, filter, insert, strict)

    def _insert_and_return(
        self: Collection, filter: Mapping[str, Any], insert: Op, strict: bool
    ) -> Document | None:
        return filtered_writes.insert_and_return(self, filter, insert, strict)

    def _in_batches(
        self: Collection, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> int:
        return batched_writes.write_in_batches(self, name, args, kwargs)

    def _returned_part(self, fields: Any) -> Callable[[Document | None], Document | None]:
        return returned_part(self._plain(fields))

    def _claim_for(self, fields: Any, *arguments: Any) -> Document | None:
        """Like `_claim`, but the result may lack what the valid `fields` does not need."""
        return self._claim(*arguments)

    def _take_for(self, fields: Any, filter: Mapping[str, Any], sort: Any) -> Document | None:
        return self._take(filter, sort)

    _observes_expiry = True  # whether the condition of `_observed` fails if a match has expired

    def _observed(self: Collection) -> tuple[Collection, Any]:
        """Return a handle for searches, and the `expected` of a condition "unchanged" that fails if
        their results are outdated. Call it before the searches."""
        return self, self.change_count

    def _upsert_lock(self: Collection) -> AbstractContextManager[object] | None:
        """Held from an upsert's last search to its insert. None if the backend has no such lock."""
        lock = self._backend.lock_collections([self])
        return lock or locks.shared_lock((id(self._backend), self.name, self._number))

    def _backfill(self, id: str, filter: Mapping[str, Any], fields: Mapping[str, Any]) -> bool:
        """Set fields as maintenance, if the document matches. Return whether it does."""
        return bool(self.update_where({**filter, ID: id}, fields))

    def _first_match(self, filter: Filter, sort: SortOrder) -> Document | None:
        """Return the document that a claim writes."""
        return self._tentative().find_one(filter, sort=sort)

    def _candidate_ids(self: Collection, filter: Mapping[str, Any]) -> Iterator[str]:
        """Yield the id of every document that matches until the end, possibly with duplicates and
        other ids. Read them in `_repeatable`."""
        return batched_writes.all_ids(self)

    def _prefetched(self, ids: Iterator[str]) -> Iterator[str]:
        """Return the ids of documents that are about to be written. A backend may read ahead."""
        return ids
