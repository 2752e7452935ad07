"""Transaction: optimistic and serializable, on any Backend.

A transaction records its read set: the timestamps of documents and the results of searches. It
buffers its writes, which its own reads see. The commit is one Backend.apply, which requires those
timestamps and the change counts of the collections that were searched. If a count has changed,
revalidation.py decides whether the results still hold. No lock is held between calls.

DirectTransaction runs the frequent calls of an embedded database in the core, on the same state.

Only one thread at a time may use a transaction.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from itertools import chain
from types import SimpleNamespace, TracebackType
from typing import TYPE_CHECKING, Any, overload

from velocity._core.document import Document
from velocity._core.engine import (
    CASResult,
    DocumentTable,
    QueryResult,
    TransactionBase,
    WouldBlock,
    as_parts,
    before_commit_wait,
    check_paths,
    check_replacement,
    check_swap,
    check_update,
    check_write,
    checked_query,
    close_block,
    open_block,
    unshared,
    without_unset,
)
from velocity._core.errors import (
    ConflictError,
    ConsistencyError,
    SchemaError,
    VelocityError,
    document_exists,
    document_not_found,
)
from velocity._core.foreign import Fields, TimeToLive, plain
from velocity._core.limits import Growth, LongList, Releaser, checked, checked_copy, within
from velocity._core.usage import check_ids, check_offset, reject
from velocity.py.api.backend import Op, OpKind
from velocity.py.api.checks.arguments import takes_keywords
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Timeout
from velocity.py.api.writes.bulk import id_and_fields, with_id
from velocity.py.api.writes.swap import Swap, checked_object, swap_result
from velocity.py.language.arguments import (
    SortOrder,
    checked_count,
    effective_sort,
    ending_with_id,
    has_operators,
    id_range,
    sort_of,
)
from velocity.py.language.id_field import ID
from velocity.py.language.projections import part_of, projection_of
from velocity.py.language.updates import Change, read_update
from velocity.py.language.upsert import new_document
from velocity.py.runtime.deferred import Deferred
from velocity.py.values.equality import copied
from velocity.py.values.ids import new_id

if TYPE_CHECKING:
    from velocity.py.api.database import VelocityDB
    from velocity.py.api.queue import transactional
    from velocity.py.api.queue.job import Job
    from velocity.py.api.queue.queue import Queue
    from velocity.py.api.queue.records import Enqueued
    from velocity.py.api.transactions import lookup, overlay
    from velocity.py.api.transactions.searches import Searches
    from velocity.py.records.results import CASRequest
else:
    lookup = Deferred(globals(), "velocity.py.api.transactions.lookup")
    overlay = Deferred(globals(), "velocity.py.api.transactions.overlay")
    transactional = Deferred(globals(), "velocity.py.api.queue.transactional")


RECENT_WRITES = 8  # a query expects that these hide some of its stored matches


class Transaction:
    """A serializable transaction over one or more collections.

    Start one with `VelocityDB.transaction` and use it in a `with` block. It commits when the block
    ends, and rolls back if the block raises an exception. Writes are buffered until the commit, and
    the transaction's own reads see them. Only calls on the transaction belong to it. Inside the
    block, any other write to the documents or jobs of its database raises `VelocityError`.

    Transactions are optimistic and hold no locks. If another writer changes a document that the
    transaction has read, or the result of one of its queries, the commit raises `ConflictError`
    and writes nothing. Retry the entire block in that case, as `VelocityDB.run_transaction` does.
    Only one thread at a time may use a transaction.

    Examples:
        >>> import velocity
        >>> db = velocity.open()
        >>> accounts = db.create_collection("accounts")
        >>> accounts["ada"] = {"balance": 100}
        >>> def transfer(tx):
        ...     balance = tx.get("accounts", "ada")["balance"]
        ...     tx.update("accounts", "ada", {"balance": balance - 30})
        ...     tx.update("accounts", "bob", {"$inc": {"balance": 30}}, upsert=True)
        >>> db.run_transaction(transfer)
        >>> accounts["ada"]["balance"], accounts["bob"]["balance"]
        (70, 30)
    """

    _search_check: OpKind = "unchanged"  # the condition on a collection that was searched
    _scope: str | None = None  # of the collections used so far
    _checked: Collection | None = None  # the last one whose scope was checked
    _completed: dict[Job, Any] | None = None  # the jobs that the commit completes, with results
    _enqueued: dict[tuple[str, str], Enqueued] = {}  # by queue and id; the first job replaces it
    _new_id = staticmethod(new_id)  # for TransactionBase

    def __init__(self, db: VelocityDB) -> None:
        self._db = db
        self._ended = ""  # the reason that it is no longer usable
        # First reads, for repeatability, and last writes. None is a document that does not exist.
        self._read: dict[tuple[str, str], Document | None] = {}
        self._written: dict[str, dict[str, Document | None]] = {}
        self._searched: dict[str, Searches] = {}
        self._ops: list[Op] = []
        self._growth = Growth()
        self._releaser = Releaser(self._read, self._written, self._ops)

    def __enter__(self) -> Transaction:
        self._check_active()
        open_block(self)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        close_block(self)
        if self._ended:
            return
        if kind is None:
            self.commit()
        else:
            self.rollback()
            if self._completed:
                transactional.report_failure(self._completed, error)

    def _check_bypass(self, target: Any) -> None:
        """Reject a write to a collection or a database, made inside this transaction's block.

        The target may also be a bare collection of the core, which the library uses internally.
        """
        if target is self._db:
            write = "a batch or another transaction"
        elif isinstance(target, Collection) and self._db._entries.owns(target):
            from velocity.py.api.queue.catalog import LOCKS

            if target.name == LOCKS:
                return
            write = f"a write to {target.name!r}"
        else:
            return
        reject(
            VelocityError(
                f"{write} is not part of the open transaction, so it would survive a rollback and "
                "repeat with each retry",
                code="write_in_transaction",
                remedy="Use the transaction's methods, such as tx.put for a document and "
                "tx.enqueue or tx.done for a job, or write outside the block",
            )
        )

    def commit(self) -> None:
        """Apply all writes atomically and end the transaction.

        A `with` block calls this method when it ends without an exception.

        Raises:
            ConflictError: Another writer changed data that the transaction had read. Nothing was
                written.
        """
        self._commit()

    def _commit(self) -> list[int]:
        """Commit, and return the backend's result for each write."""
        self._check_active()
        self._ended = "has already been committed"
        ops: list[Op] = LongList()
        try:
            if self._has_writes():
                check_write(self._db)
            for searches in self._searched.values():
                ops += searches.expiry_check()
            for (name, id), document in checked(self._read.items()):
                stamp = 0 if document is None else document._stamp
                ops.append(("check", self._db._handle(name), id, None, None, stamp))
            if self._completed or self._enqueued:
                results = self._completed or {}
                return transactional.commit(self, ops + self._ops, results)[len(ops) :]
            return self._apply_validated(ops + self._ops)[len(ops) :]
        except BaseException as error:
            self._commit_failed(error)
            raise

    def _commit_failed(self, error: BaseException) -> None:
        if isinstance(error, WouldBlock):  # velocity.aio repeats the commit in a thread
            self._ended = ""
        elif self._completed:
            transactional.report_failure(self._completed, error)

    def _has_writes(self) -> bool:
        return bool(self._ops or self._completed or self._enqueued)

    def _validate_reads(self) -> None:
        """End the transaction without its writes. Raises ConflictError as a commit would."""
        self._ops.clear()
        self._completed, self._enqueued = None, {}
        self._commit()

    def _apply_validated(self, ops: list[Op]) -> list[int]:
        """Apply operations on the condition that the results of all searches still hold."""
        searched, kind = self._searched, self._search_check
        if not searched:
            return self._apply(ops)
        conditions = [each.condition(kind) for each in searched.values()]
        handle = conditions[0][1]
        if not any(each.must_repeat for each in searched.values()):
            try:
                return self._apply(conditions + ops)[len(searched) :]
            except ConflictError:
                if handle._validates_searches:
                    raise
            except ConsistencyError:
                pass  # replicated collections have no common change count
        conditions = [
            each.described(kind, self._written.get(name, ())) for name, each in searched.items()
        ]
        return handle._revalidate(conditions + ops)[len(searched) :]

    def _apply(self, ops: list[Op]) -> list[int]:
        return self._db._backend.apply(ops)

    def _handle(self, name: str) -> Collection:
        """Return the backend's handle of a collection, if this transaction may use it."""
        handle = self._db._handle(name)
        if handle is not self._checked:
            self._scope, self._checked = common_scope(self._scope, handle), handle
        return handle

    def rollback(self) -> None:
        """Discard all writes and end the transaction. Later calls raise `VelocityError`."""
        self._check_active()
        self._ended = "has been rolled back"

    @overload
    def get(self, collection: str, id: str, default: None = None) -> Document | None: ...
    @overload
    def get[T](self, collection: str, id: str, default: T) -> Document | T: ...
    def get(self, collection: str, id: str, default: Any = None) -> Any:
        """Return the document with this id, or `default` if it does not exist.

        Args:
            collection: The name of the collection.
            id: The document's id.
            default: The value to return if the document does not exist.
        """
        document = self._document(collection, id)
        return default if document is None else _for_caller(document)

    def get_many(self, collection: str, ids: Iterable[str]) -> list[Document | None]:
        """Return the documents with these ids, in order, with None for each missing one.

        Args:
            collection: The name of the collection.
            ids: The ids of the documents.
        """
        if isinstance(ids, str) or not isinstance(ids, Iterable):
            raise SchemaError(f"get_many requires an iterable of ids, got {type(ids).__name__}")
        check_ids("get_many", ids)
        self._prefetch(collection, ids := checked_copy(ids))
        found = (self._document(collection, id) for id in checked(ids))
        return [None if each is None else _for_caller(each) for each in found]

    def contains(self, collection: str, id: str) -> bool:
        """Return True if the document exists.

        Args:
            collection: The name of the collection.
            id: The document's id.
        """
        return self._document(collection, id) is not None

    def insert(
        self,
        collection: str,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
    ) -> int:
        """Insert a new document, and return the version that it will have.

        Args:
            collection: The name of the collection.
            id: The document's id, or a `Document`, which supplies both the id and the fields.
            fields: The document's fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.

        Raises:
            DuplicateKeyError: The id already exists. This call raises it, not the commit.
        """
        check_replacement(collection, id, fields)
        id, fields = id_and_fields(id, fields)
        if self._document(collection, id) is not None:
            raise document_exists(collection, id)
        return self._write("insert", collection, id, fields, ttl)

    def add(self, collection: str, fields: Fields, *, ttl: TimeToLive | None = None) -> str:
        """Insert a document as `Collection.add` does, and return its id.

        Args:
            collection: The name of the collection.
            fields: The document's fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
        """
        id, fields = with_id(fields)
        self.insert(collection, id, fields, ttl=ttl)
        return id

    def put(
        self,
        collection: str,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
    ) -> int:
        """Insert or replace a document, and return the version that it will have.

        Args:
            collection: The name of the collection.
            id: The document's id, or a `Document`, which supplies both the id and the fields.
            fields: The document's fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
        """
        check_replacement(collection, id, fields)
        id, fields = id_and_fields(id, fields)
        return self._write("put", collection, id, fields, ttl)

    def replace(
        self,
        collection: str,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
    ) -> int:
        """Replace all fields of a document, and return the version that it will have.

        Args:
            collection: The name of the collection.
            id: The document's id, or a `Document`, which supplies both the id and the fields.
            fields: The new fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.

        Raises:
            NotFoundError: The document does not exist. This call raises it, not the commit.
        """
        check_replacement(collection, id, fields)
        id, fields = id_and_fields(id, fields)
        self._require_document(collection, id)
        return self._write("replace", collection, id, fields, ttl)

    def update(
        self,
        collection: str,
        id: str,
        fields: Fields | Sequence[Mapping[str, Any]],
        *,
        upsert: bool = False,
        ttl: TimeToLive | None = None,
        array_filters: Sequence[Mapping[str, Any]] | None = None,
    ) -> int:
        """Change fields of a document, and return the version that it will have.

        Args:
            collection: The name of the collection.
            id: The document's id.
            fields: The fields to merge, update operators or a pipeline, as for `Collection.update`.
            upsert: Insert the document if it does not exist, as for `Collection.update`.
            ttl: A new time to live, in seconds or as a `timedelta`. None keeps the current expiry.
            array_filters: Filters that select the list elements for `$[name]` in the update's
                paths.

        Raises:
            NotFoundError: The document does not exist, and `upsert` is False.
            QueryError: The update is invalid.
        """
        fields = without_unset(fields)
        check_update(fields, id)
        default, handle = self._db._backend.default, self._active_handle(collection)
        if isinstance(fields, (list, tuple)):
            changes: Any = plain(fields, default)
        else:
            changes = checked_object("fields", fields, default)
        if isinstance(fields, (list, tuple)) or has_operators(changes):
            before_commit_wait()  # the work has no bound, so velocity.aio repeats it in a thread
            check_paths(handle, None, None, None, changes)
        given = changes, None, plain(array_filters, default)
        change = read_update(*handle._checked(given, SchemaError))
        if upsert and self._document(collection, id) is None:
            return self._write("insert", collection, id, new_document({ID: id}, change).fields, ttl)
        return self._change(collection, id, change, ttl)

    def _change(self, collection: str, id: str, change: Change, ttl: TimeToLive | None) -> int:
        old = self._require_document(collection, id).to_dict()
        return self._write("rewrite", collection, id, change.apply(old, id), ttl)

    def delete(self, collection: str, id: str) -> bool:
        """Delete a document. Return True if it existed.

        Args:
            collection: The name of the collection.
            id: The document's id.
        """
        if self._document(collection, id) is None:
            return False
        self._delete(collection, id)
        return True

    def compare_and_swap(
        self,
        collection: str,
        id: str | CASRequest,
        expected: Fields | None = None,
        value: Fields | None = None,
        expected_version: int | None = None,
        replace: bool = False,
        ttl: TimeToLive | None = None,
        *,
        expected_revision: str | None = None,
    ) -> CASResult:
        """Write a document if it has the expected fields, version or revision.

        Like `Collection.compare_and_swap`, on the document as this transaction sees it.

        Args:
            collection: The name of the collection.
            id: The document's id, or a `CASRequest` that holds the remaining arguments.
            expected: Fields that the document must have, with equal values. A missing field equals
                None.
            value: The fields to write if the comparison succeeds. Required.
            expected_version: The version that the document must have, or 0 if it must not exist.
            replace: Replace all fields with `value` instead of merging it into the document.
            ttl: Time to live, as for `Collection.compare_and_swap`.
            expected_revision: The `revision` that the document must have. It does not match once
                this transaction has written the document.
        """
        from velocity.py.api.writes.revisions import check_request_alone
        from velocity.py.records.results import CASRequest

        if isinstance(id, CASRequest):
            check_request_alone(expected_revision)
            *request, revision = vars(id).values()
            return self.compare_and_swap(collection, *request, expected_revision=revision)
        check_swap(collection, id, expected, value, expected_version, replace, expected_revision)
        document = self._document(collection, id)
        handle = self._active_handle(collection)
        swap = Swap(handle, expected, value, expected_version, expected_revision, replace)
        if not swap.holds(document):
            return swap_result(False, document)
        kind, fields = swap.write(document)
        self._write(kind, collection, id, fields, ttl)
        return swap_result(True, self._require_document(collection, id))

    def scan(
        self,
        collection: str,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> Iterator[Document]:
        """Iterate over documents in id order, including the transaction's writes so far.

        The commit raises `ConflictError` if another writer changes the range of ids that the
        iterator has passed.

        Args:
            collection: The name of the collection.
            prefix: Include only ids that start with this string.
            start: The lower bound of the ids, inclusive.
            end: The upper bound of the ids, exclusive.
            reverse: Iterate in descending order.
            limit: The maximum number of documents to return. None means no limit.
        """
        searches = self._observed(collection)
        count_max = checked_count("limit", limit)
        own = self._buffered(collection)
        bounds = id_range(prefix, start, end)
        ranges = partial(self._scan, searches.handle)
        scanned = searches.add_scan(bounds, reverse, len(own))
        return overlay.OverlayScan(
            ranges, bounds, reverse, count_max, own, _for_caller, self._check_active, scanned
        )

    @takes_keywords
    def find(
        self,
        collection: str,
        filter: Mapping[str, Any] | None = None,
        *,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        timeout: Timeout = None,
    ) -> QueryResult:
        """Return the matching documents, including the transaction's writes so far.

        The commit raises `ConflictError` if another writer changes the result: its documents,
        `has_more`, or `total` if that has been read.

        Args:
            collection: The name of the collection.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `Collection.find`.
            limit: The maximum number of documents to return. None means no limit.
            offset: The number of matching documents to skip.
            fields: The fields to return, as for `Collection.find`.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        if offset:
            check_offset(filter, sort, offset)
        sort = _total_order(filter, sort)
        found = within(timeout, self._find, collection, filter, sort, limit, offset, fields, True)
        return as_parts(collection, fields, found)

    def _find(
        self,
        collection: str,
        filter: Mapping[str, Any] | None,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        is_page: bool = False,
    ) -> QueryResult:
        """Implement `find`. The result's `has_more` and `total` are valid only for a page."""
        searches = self._observed(collection)
        handle = searches.handle
        filter = _own_filter(handle, filter, sort, fields)
        own: list[Document] = []
        if has_written := bool(self._written.get(collection)):
            written, test = (
                self._buffered(collection),
                overlay.matcher(filter),
            )
            project = projection_of(handle._plain(fields), filter)
            page = overlay.Page(sort, limit, offset)
            found = self._stored_matches(collection, filter, page)
            own = lookup.Lookup(filter, test).find(written, page.order, page.needed)
            documents = [part_of(_for_caller(each), project) for each in page.select(found + own)]
            has_more = page.has_more(len(found) + len(own))
        else:
            result = self._query(
                handle,
                lambda c: c.find(filter, sort=sort, limit=limit, offset=offset, fields=fields),
            )
            documents, has_more = result.documents, result.has_more
            page = overlay.Page(sort, limit, offset)
        self._record_find(collection, filter, page, own, documents, has_more if is_page else None)
        if not is_page or (not has_more and (documents or not page.start)):
            return QueryResult(documents, has_more, page.start + len(documents))
        # With writes, count at once: after the commit the stored matches would include them.
        total = self._counter(collection, filter, at_once=has_written)
        return QueryResult(documents, has_more, None, SimpleNamespace(count=lambda _: total()))

    def _stored_matches(
        self, collection: str, filter: Mapping[str, Any], page: overlay.Page
    ) -> list[Document]:
        searches, written = self._searched[collection], self._buffered(collection)

        def find(sort: SortOrder, limit: int | None) -> QueryResult:
            return self._query(searches.handle, lambda c: c.find(filter, sort=sort, limit=limit))

        read, recent = self._read, written.ids[-RECENT_WRITES:]
        spare = sum(read.get((collection, id), True) is not None for id in recent)
        return searches.stored.first(find, filter, page, written, spare)[0]

    def _record_find(
        self,
        collection: str,
        filter: Mapping[str, Any],
        page: overlay.Page,
        own: list[Document],
        result: list[Document],
        has_more: bool | None,
    ) -> None:
        written = len(self._written.get(collection, ()))
        self._searched[collection].add_find(filter, page, written, own, result, has_more)

    @takes_keywords
    def find_one(
        self,
        collection: str,
        filter: Mapping[str, Any] | None = None,
        *,
        sort: SortOrder = None,
        fields: Iterable[str] | None = None,
        timeout: Timeout = None,
    ) -> Document | None:
        """Return the first document that `find` would return, or None.

        Args:
            collection: The name of the collection.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `Collection.find`.
            fields: The fields to return, as for `Collection.find`.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        sort = _total_order(filter, sort)
        found = within(timeout, self._find, collection, filter, sort, 1, 0, fields)
        return as_parts(collection, fields, next(iter(found), None))

    def count(
        self, collection: str, filter: Mapping[str, Any] | None = None, *, timeout: Timeout = None
    ) -> int:
        """Return the number of matching documents, including the transaction's writes so far.

        The commit raises `ConflictError` if other writers have changed that number.

        Args:
            collection: The name of the collection.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        if timeout is not None:
            return within(timeout, self.count, collection, filter)
        filter = _own_filter(self._observed(collection).handle, filter, None, None)
        return self._counter(collection, filter, at_once=False)()

    def _counter(
        self, collection: str, filter: Mapping[str, Any], at_once: bool
    ) -> Callable[[], int]:
        """Return a function for the number of matches, with the transaction's writes so far. The
        commit depends on that number only if the function is called."""
        searches = self._searched[collection]
        count: Callable[[], int] = partial(self._query, searches.handle, lambda c: c.count(filter))
        if at_once:
            count = self._frozen_count(searches.handle, filter, count)
        added = self._added_matches(collection, filter)

        def total() -> int:
            stored = count()
            searches.add_count(filter, stored)
            return stored + added()

        return total

    def _added_matches(self, collection: str, filter: Mapping[str, Any]) -> Callable[[], int]:
        """Return a function for the amount by which the writes so far change a count."""
        if not self._written.get(collection):
            return lambda: 0
        searches, new = self._searched[collection], self._buffered(collection)
        count = lookup.Lookup(filter, overlay.matcher(filter)).count
        old = searches.replaced
        for id in new.ids[len(old) :]:
            old[id] = self._first_read(collection, id)
        new_assignments, old_assignments = len(new.undo_ids), len(old.undo_ids)
        return lambda: count(new, new_assignments) - count(old, old_assignments)

    def enqueue[T](
        self,
        queue: Queue[T],
        body: T,
        *,
        topic: str = "default",
        priority: int = 0,
        delay: float | timedelta | None = None,
        at: datetime | float | None = None,
        id: str | None = None,
        ttl: TimeToLive | None = None,
        key: str | None = None,
    ) -> str | None:
        """Add a job to a queue when the transaction commits. See `Queue.put`.

        Args:
            queue: A queue of this transaction's database handle.
            body: Any value that a document's field can hold.
            topic: The job's topic.
            priority: Jobs with a higher priority are claimed first.
            delay: Seconds from this call until the job becomes ready.
            at: The time at which it becomes ready, as a datetime or in seconds since 1970.
            id: The job's id, for deduplication. None generates one.
            ttl: Seconds after which the job is discarded, unless it has been claimed.
            key: Jobs of one key start in the order of their commits.

        Returns:
            The id, or None if the queue already has a job with that id. The id of a job that has
            been passed to this transaction's `done` is free.
        """
        return transactional.enqueue(self, queue, body, topic, priority, key, id, delay, at, ttl)

    def done(self, job: Job, result: Any = None) -> None:
        """Complete a job when the transaction commits, so that its effects happen exactly once.

        If the job's lease was lost, the commit raises `ConflictError` and writes nothing, and
        `job.lost` is True. After any other conflict the job is still held, and the transaction can
        be retried.

        Args:
            job: A job that was claimed through this transaction's database handle.
            result: A value to store with the job, if the queue keeps done jobs. If it cannot be
                stored, the transaction commits without it, as in `Job.done`.
        """
        transactional.complete(self, job, result)

    def _object(self, handle: Collection, fields: Any) -> Mapping[str, Any]:
        return checked_object("fields", fields, self._db._backend.default)

    def _active_handle(self, collection: str) -> Collection:
        self._check_active()
        handle = self._checked  # usually that collection
        if handle is None or handle.name != collection:
            handle = self._db._handle(collection)
        return handle

    def _check_active(self) -> None:
        if self._ended:
            raise VelocityError(f"the transaction {self._ended}. Start a new one")

    def _check_growth(self) -> None:
        """Call it before a read or a write is added. Raises MemoryLimitError."""
        self._growth.check()

    def _observed(self, collection: str) -> Searches:
        """Return the record of a collection's searches. Call it before each."""
        self._check_active()
        handle = self._handle(collection)
        if collection not in self._searched:
            from velocity.py.api.transactions.searches import Searches

            self._searched[collection] = Searches(handle)
        return self._searched[collection]

    def _buffered(self, collection: str) -> DocumentTable:
        """Return a collection's writes for a search. Until the first, they are a plain dict."""
        written = self._written.get(collection, {})
        if not isinstance(written, DocumentTable):
            written = self._written[collection] = lookup.new_table(written.items())
        return written

    # All reads of stored documents use the next four methods, which SnapshotTransaction overrides.

    def _read_by_id[T](self, collection: str, read: Callable[[Collection], T]) -> T:
        return read(self._db.collection(collection)._tentative())

    def _query[T](self, handle: Collection, read: Callable[[Collection], T]) -> T:
        return read(self._db._traced(handle))

    def _scan(self, handle: Collection, low: bytes, high: bytes | None, reverse: bool) -> Any:
        return handle._backend.scan(handle, low, high, reverse)

    def _frozen_count(
        self, handle: Collection, filter: Mapping[str, Any], count: Callable[[], int]
    ) -> Callable[[], int]:
        return handle._frozen_count(filter, count)

    def _document(self, collection: str, id: str) -> Document | None:
        """Return a document as the transaction sees it."""
        self._check_active()
        if not isinstance(collection, str) or not isinstance(id, str):
            self._handle(collection).get(id)  # raises the appropriate error
        written = self._written.get(collection)
        if written is not None and id in written:
            return written[id]
        return self._first_read(collection, id)

    def _prefetch(self, collection: str, ids: list[str]) -> None:
        """Make the first reads of several documents in one call."""
        if len(ids) < 2 or not all(isinstance(each, str) for each in chain([collection], ids)):
            return
        self._check_active()
        self._handle(collection)
        written = self._written.get(collection, ())
        unwritten = (id for id in checked(ids) if id not in written)
        if new := [id for id in unwritten if (collection, id) not in self._read]:
            found = self._read_by_id(collection, lambda c: c.get_many(new))
            for id, document in checked(zip(new, found)):
                self._read[collection, id] = document

    def _first_read(self, collection: str, id: str) -> Document | None:
        if (collection, id) not in self._read:
            self._check_growth()
            self._handle(collection)
            self._read[collection, id] = self._read_by_id(collection, lambda c: c.get(id))
        return self._read[collection, id]

    def _record_read(self, collection: str, document: Document) -> None:
        """Add a document to the read set. Raises ConflictError if another version was read."""
        self._check_active()
        self._check_growth()
        read = self._read.setdefault((collection, document.id), document)
        if read is None or read._stamp != document._stamp:
            raise ConflictError(
                f"document {document.id!r} in {collection!r} was changed by a concurrent write"
            )

    def _require_document(self, collection: str, id: str) -> Document:
        document = self._document(collection, id)
        if document is None:
            raise document_not_found(collection, id)
        return document

    def _delete(self, collection: str, id: str) -> None:
        self._ops.append(("delete", self._handle(collection), id, None, None, None))
        self._written.setdefault(collection, {})[id] = None

    def _has_deleted(self, collection: str, id: str) -> bool:
        written = self._written.get(collection, {})
        return id in written and written[id] is None

    def _write(
        self, kind: OpKind, collection: str, id: str, fields: Fields | None, ttl: TimeToLive | None
    ) -> int:
        """Buffer a write and return the version that the document will have."""
        version = _version(self._document(collection, id)) + 1
        handle = self._handle(collection)
        if isinstance(ttl, timedelta):  # a server's core decodes only numbers
            ttl = ttl.total_seconds()
        self._check_growth()
        own = handle._backend.validate((kind, handle, id, self._object(handle, fields), ttl, None))
        self._ops.append((kind, handle, id, own, ttl, None))
        self._written.setdefault(collection, {})[id] = Document(id, own)._as_version(version)
        return version


class DirectTransaction(TransactionBase, Transaction):
    """A transaction of an embedded database. The core's `begin_transaction` creates it."""


def common_scope(scope: str | None, collection: Collection) -> str | None:
    """Return the scope of a transaction that also uses this collection. Raises ConsistencyError if
    its writes could not be committed together with the others."""
    own = collection._transaction_scope()
    if scope not in (None, own):
        raise ConsistencyError(
            f"a transaction cannot use both replicated and local collections: {collection.name!r} "
            f"is {own}, and the transaction has already used a {scope} collection"
        )
    return own


def _version(document: Document | None) -> int:
    return 0 if document is None else document.version


def _for_caller(document: Document) -> Document:
    """Return the document for the caller, copying it if it is a buffered write."""
    if document.created is not None:
        return document
    return Document(document.id, copied(document.to_dict()))._as_version(document.version)


def _total_order(filter: Any, sort: SortOrder) -> SortOrder:
    """The id is explicit, so that the buffered writes and the commit's checks use it too."""
    sort = effective_sort(filter, sort)
    return None if sort is None else ending_with_id(sort_of(sort))


def _own_filter(handle: Collection, filter: Any, sort: SortOrder, fields: Any) -> Any:
    """Check a query as its handle would, and return a plain copy of the filter."""
    check_paths(handle, filter, sort, fields, None)
    return unshared(copied, handle._plain_filter(checked_query(handle, filter)))
