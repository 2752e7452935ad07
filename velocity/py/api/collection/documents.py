"""Reads and writes of documents by id."""

# A method that passes its handle on declares `self` as the whole Collection.
# mypy: disable-error-code=misc

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, overload

from velocity._core.document import Document
from velocity._core.engine import CASResult
from velocity._core.errors import ConflictError, NotFoundError, SchemaError, document_not_found
from velocity._core.foreign import Fields, TimeToLive
from velocity._core.limits import LongList, checked
from velocity.py.api.backend import Op, OpKind
from velocity.py.api.call_forms import accepts_upsert, takes_pairs, upsert_by_id
from velocity.py.api.collection.definition import CollectionDefinition, Level, Objects
from velocity.py.api.methods import Timeout, intercepted
from velocity.py.language.arguments import has_operators
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.api.writes import bulk, filtered_writes
    from velocity.py.records.results import CASRequest
else:
    bulk = Deferred(globals(), "velocity.py.api.writes.bulk")
    filtered_writes = Deferred(globals(), "velocity.py.api.writes.filtered_writes")


class CollectionDocuments(CollectionDefinition):
    """The methods of `Collection` that address documents by id."""

    __slots__ = ()

    @overload
    def get(
        self, id: str, default: None = None, *, consistency: Level = None
    ) -> Document | None: ...
    @overload
    def get[T](self, id: str, default: T, *, consistency: Level = None) -> Document | T: ...
    @intercepted
    def get(self: Collection, id: str, default: Any = None, *, consistency: Level = None) -> Any:
        """Return the document with this id, or `default` if it does not exist.

        Args:
            id: The document's id.
            default: The value to return if the document does not exist.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.

        Raises:
            SchemaError: The id is invalid.
        """
        self._check_level(consistency, False)
        [document] = self._backend.read(self, [id])
        return default if document is None else document

    @intercepted
    def get_many(
        self: Collection, ids: Iterable[str], *, consistency: Level = None
    ) -> list[Document | None]:
        """Return the documents with these ids, in order, with None for each missing one.

        Args:
            ids: The ids of the documents.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
        """
        self._check_level(consistency, False)
        return self._backend.read(self, bulk.id_list(ids, "get"))

    @intercepted
    def add(
        self, fields: Fields, *, ttl: TimeToLive | None = None, consistency: Level = None
    ) -> str:
        """Insert a document under a generated id, or under its `_id` if it has one.

        Args:
            fields: The document's fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The id. A generated one is a ULID, and those sort by creation time.
        """
        id, fields = bulk.with_id(fields)
        self.insert(id, fields, ttl=ttl, consistency=consistency)
        return id

    @intercepted
    def add_many(
        self,
        documents: Iterable[Fields],
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> list[str]:
        """Insert several documents atomically, each as `add` does.

        Args:
            documents: The fields of each document.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The ids, in the order of the documents. Generated ids also sort in that order.
        """
        pairs = bulk.with_ids(documents)
        self.insert_many(pairs, ttl=ttl, consistency=consistency)
        return [id for id, _ in pairs]

    @intercepted
    def insert(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Insert a new document.

        Args:
            id: The document's id, or a `Document`, which supplies both the id and the fields.
            fields: The document's fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The document's version, which is 1.

        Raises:
            DuplicateKeyError: A document with this id already exists.
            SchemaError: The id or the fields cannot be stored.
        """
        return self._write_one("insert", *bulk.id_and_fields(id, fields), ttl, consistency)

    @intercepted
    def put(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Insert a document, or replace it if it exists.

        Args:
            id: The document's id, or a `Document`, which supplies both the id and the fields.
            fields: The document's fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry, even if the
                replaced document had one.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The document's new version.

        Raises:
            SchemaError: The id or the fields cannot be stored.
        """
        return self._write_one("put", *bulk.id_and_fields(id, fields), ttl, consistency)

    @intercepted
    def replace(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Replace all fields of an existing document.

        Args:
            id: The document's id, or a `Document`, which supplies both the id and the fields.
            fields: The new fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry, even if the
                replaced document had one.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The document's new version.

        Raises:
            NotFoundError: The document does not exist.
        """
        return self._write_one("replace", *bulk.id_and_fields(id, fields), ttl, consistency)

    @accepts_upsert
    @intercepted
    def update(
        self,
        id: str,
        fields: Fields | Objects,
        *,
        upsert: bool = False,
        ttl: TimeToLive | None = None,
        array_filters: Objects | None = None,
        consistency: Level = None,
    ) -> int:
        """Atomically change fields of a document.

        Args:
            id: The document's id.
            fields: Top-level fields to merge into the document, update operators such as
                `{"$inc": {"visits": 1}}`, or an update pipeline (a list of stages). Of a pydantic
                instance, only the fields that were set are merged.
            upsert: If the document does not exist, insert the result of applying the update to an
                empty one.
            ttl: A new time to live, in seconds or as a `timedelta`. None keeps the current expiry.
            array_filters: Filters that select the list elements for `$[name]` in the update's
                paths.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The document's new version.

        Raises:
            NotFoundError: The document does not exist, and `upsert` is False.
            QueryError: The update is invalid.
        """
        if isinstance(fields, (list, tuple)) or has_operators(fields) or array_filters is not None:
            self._check_level(consistency, True)
            return self._apply_operators(id, fields, ttl, array_filters)
        return self._write_one("update", id, fields, ttl, consistency)

    @intercepted
    def delete(self, id: str, *, consistency: Level = None) -> bool:
        """Delete a document. Return True if it existed.

        Args:
            id: The document's id.
            consistency: The consistency level of this write. If given, it must be the collection's.
        """
        return bool(self._write_one("delete", id, None, None, consistency))

    @takes_pairs
    @intercepted
    def insert_many(
        self: Collection,
        pairs: Iterable[Any],
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert several new documents atomically, and return their number.

        Args:
            pairs: `(id, fields)` pairs, `Document` objects, or a mapping from ids to fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            DuplicateKeyError: One of the ids already exists. Nothing was written.
        """
        self._check_level(consistency, True)
        return bulk.write_all(self, "insert", pairs, ttl)

    @takes_pairs
    @intercepted
    def put_many(
        self: Collection,
        pairs: Iterable[Any],
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert or replace several documents atomically, and return their number.

        Args:
            pairs: `(id, fields)` pairs, `Document` objects, or a mapping from ids to fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        self._check_level(consistency, True)
        return bulk.write_all(self, "put", pairs, ttl)

    @intercepted
    def delete_many(
        self: Collection, ids: Iterable[str], *, consistency: Level = None, timeout: Timeout = None
    ) -> int:
        """Delete several documents atomically, and return how many existed.

        Args:
            ids: The ids of the documents. To delete by a filter, use `delete_where`.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        self._check_level(consistency, True)
        ids = bulk.id_list(ids, "delete")
        deletes: list[Op] = LongList(("delete", self, id, None, None, None) for id in ids)
        return sum(bulk.apply_to(self, checked(deletes)))

    @intercepted
    def compare_and_swap(
        self: Collection,
        id: str | CASRequest,
        expected: Fields | None = None,
        value: Fields | None = None,
        expected_version: int | None = None,
        replace: bool = False,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        *,
        expected_revision: str | None = None,
    ) -> CASResult:
        """Atomically write a document if it has the expected fields, version or revision.

        All given conditions must hold. Without any, the document must not exist, and is inserted.

        Args:
            id: The document's id, or a `CASRequest` that holds all arguments except `consistency`.
            expected: Fields that the document must have, with equal values. A missing field equals
                None.
            value: The fields to write if the comparison succeeds. Required.
            expected_version: The version that the document must have, or 0 if it must not exist.
            replace: Replace all fields with `value` instead of merging it into the document.
            ttl: Time to live, in seconds or as a `timedelta`. With None, a merged document keeps
                its expiry, and a replaced one has none.
            consistency: The consistency level of this write. If given, it must be the collection's.
            expected_revision: The `revision` that the document must have. Unlike a version, it does
                not match a document that was deleted and created again.

        Returns:
            A `CASResult`, which is truthy if the document was written. A mismatch does not raise an
            exception.
        """
        from velocity.py.records.results import CASRequest

        self._check_level(consistency, True)
        if not isinstance(id, str):
            if any(each is not None for each in (expected, value, expected_version)):
                raise SchemaError(f"id must be a string, got {id!r:.80} ({type(id).__name__})")
            return self._swap_request(id, consistency, expected_revision)
        request = CASRequest(id, expected, value, expected_version, replace, ttl, expected_revision)
        from velocity.py.api.writes.swap import checked_swap, swap_result

        swap = checked_swap(self, request)
        with self._attempts("compare_and_swap") as attempts:
            while attempts.begin():
                document = self.get(id)
                if not swap.holds(document):
                    return swap_result(False, document)
                kind, fields = swap.write(document)
                stamp = 0 if document is None else document._stamp
                written = self._write_if((kind, self, id, fields, ttl, stamp))
                if written is not None:
                    return swap_result(True, written)

    # --- steps and hooks; the core's methods call them when they leave their fast paths ---

    def _not_found(self, id: str) -> NotFoundError:
        return document_not_found(self.name, id)

    def _write_one(
        self: Collection,
        kind: OpKind,
        id: str,
        fields: Any,
        ttl: TimeToLive | None,
        consistency: Level,
    ) -> int:
        self._check_level(consistency, True)
        return self._backend.apply([(kind, self, id, fields, ttl, None)])[0]

    def _write_if(self, op: Op) -> Document | None:
        """Apply a conditional write of a complete document. Return it, or None after a conflict."""
        try:
            [version] = self._backend.apply([op])
        except ConflictError:
            return None
        return self._as_written(op, version)

    def _as_written(self, op: Op, version: int) -> Document:
        """Return the document that the last write of this call has stored."""
        return filtered_writes.as_written(op, version)

    def _swap_request(self, request: Any, consistency: Any, revision: Any = None) -> CASResult:
        from velocity.py.api.writes.revisions import check_request_alone
        from velocity.py.records.results import CASRequest

        if not isinstance(request, CASRequest):
            raise SchemaError(
                f"id must be a string, got {request!r:.80} ({type(request).__name__})"
            )
        check_request_alone(revision)
        swap = request.expected, request.value, request.expected_version, request.replace
        return self.compare_and_swap(
            request.key,
            *swap,
            request.ttl,
            consistency,
            expected_revision=request.expected_revision,
        )

    def _get_for_write(self, id: str) -> Document | None:
        """Like `get`, but the caller must validate a document with a write."""
        return self.get(id)

    def _rewrite(
        self: Collection,
        document: Document,
        fields: Mapping[str, Any],
        ttl: TimeToLive | None = None,
        merge: bool = False,
    ) -> Document | None:
        """Replace or merge a document's fields unless it has changed since it was read."""
        if merge:
            fields = {**document.to_dict(), **fields}
        return self._write_if(("rewrite", self, document.id, fields, ttl, document._stamp))

    def _edit_program(
        self,
        update: Any,
        document: Document | None = None,
        filter: Any = None,
        array_filters: Any = None,
    ) -> Any:
        """Return the fields of an "edit" operation, or None if the backend cannot apply one."""
        return None

    def _apply_operators(
        self: Collection, id: str, operators: Any, ttl: TimeToLive | None, array_filters: Any
    ) -> int:
        update = filtered_writes.CompiledUpdate(self, operators, None, array_filters)
        return filtered_writes.update_document(self, id, update, ttl)

    _upsert = upsert_by_id
