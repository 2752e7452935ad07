"""Writes whose results are validated first, in the caller's process.

Each is written on the condition that its documents have not changed since. Without such conditions,
the ordinary call follows the validation: in an eventual collection, if the changes are too large to
send, or if the documents keep changing and the backend has no lock.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.engine import CASResult
from velocity._core.errors import ConfigError, ConflictError, QueryError
from velocity._core.foreign import TimeToLive
from velocity._core.limits import checked
from velocity._core.usage import warn_application
from velocity.py.api.attempts import OPTIMISTIC_MAX, Attempts
from velocity.py.api.backend import Op
from velocity.py.api.batched_writes import next_batch, restricted
from velocity.py.api.collection import Collection
from velocity.py.api.filtered_writes import APPLICATION_LEASE, FilteredWrite
from velocity.py.api.swap import checked_swap, swap_result
from velocity.py.api.typed.validation import Validate, ValidatedUpdate, warn_of_stale_fields
from velocity.py.language.id_field import ID
from velocity.py.records.enums import Consistency
from velocity.py.records.results import CASRequest

CONDITIONAL_MAX = 50  # attempts with conditions
REPEATED_MAX = 10_000  # documents that these attempts may validate in vain
BATCH_BYTES_MAX = 4 << 20  # so that a batch fits in an entry of the Raft log
OP_OVERHEAD = 64  # bytes of an operation in addition to its id and fields


class Validated(NamedTuple):
    """The matches of a filter, and their conditional writes unless these are too large."""

    ids: list[str]
    ops: list[Op] | None


def update_one(
    collection: Collection, id: str, update: ValidatedUpdate, ttl: TimeToLive | None
) -> int:
    """Like `Collection.update`."""
    with _attempts("update", collection) as attempts:
        for left in reversed(range(_attempts_max(collection))):
            attempts.begin()
            if (old := collection.get(id)) is None:
                update.validate()  # an invalid update is reported first
                raise collection._not_found(id)
            kind, fields = update.write_of(old)
            if left:
                op: Op = kind, collection, id, fields, ttl, old._stamp
                with suppress(ConflictError):
                    return collection._backend.apply([op])[0]
        _warn_of_race(collection)
        if update.has_recomputed:
            _warn_of_computed(collection)
        changes, _, filters = update.given
        return collection.update(id, changes, ttl=ttl, array_filters=filters)


def swap(collection: Collection, request: CASRequest, validate: Validate) -> CASResult:
    """Like `Collection.compare_and_swap`, for some fields of an existing document."""
    terms = checked_swap(collection, request)
    with _attempts("compare_and_swap", collection) as attempts:
        for left in reversed(range(_attempts_max(collection))):
            attempts.begin()
            if (old := collection.get(request.key)) is None or not terms.holds(old):
                return swap_result(False, old)
            _, fields = terms.write(old)
            fields |= (computed := validate(old, fields))
            if left and (written := collection._rewrite(old, fields, request.ttl)) is not None:
                return swap_result(True, written)
        _warn_of_race(collection)
        if computed:
            _warn_of_computed(collection)
        return collection.compare_and_swap(request)


def update_matches(
    collection: Collection, update: ValidatedUpdate, filter: Any, limit: int | None = None
) -> int:
    """Like `Collection.update_where`."""
    update.validate()
    write = FilteredWrite(collection, collection._plain_filter(filter), update, limit)
    with _attempts("update_where", collection) as attempts:
        for failed in range(most := _attempts_max(collection)):
            attempts.begin()
            before, was_locked = _change_count(collection), attempts.locked
            ids, ops = _validated(collection, write)
            if ops is None:
                attempts.escalate()
            is_current = before is not None and before == _change_count(collection)
            if ops is None:
                if is_current or was_locked == attempts.locked:
                    break
                continue  # now with the lock
            is_futile = failed > OPTIMISTIC_MAX and failed * len(ids) > REPEATED_MAX
            if is_futile or failed == most - 1:
                break
            if is_current or not _has_missed(collection, write, ids):
                with suppress(ConflictError):
                    results = collection._backend.apply(ops) if ops else []
                    return len(results) - results.count(0)
            attempts.escalate()
        if not is_current:
            _warn_of_race(collection, ". Pass a small batch_size to avoid that")
        if update.has_recomputed:
            _warn_of_computed(collection, "it is too large or keeps conflicting. Pass a batch_size")
        filter, (changes, _, filters) = write.filter, update.given
        if len(ids) == write.limit and next_batch(iter(ids), len(ids)) == ids:
            filter = restricted(filter, ids)  # the limit could select other matches
        return collection.update_where(filter, changes, limit=write.limit, array_filters=filters)


def _validated(collection: Collection, write: FilteredWrite) -> Validated:
    ids, ops, size = [], [], 0
    overhead = OP_OVERHEAD + len(collection.name)
    with _matches(collection, write) as matches:
        # A server without cursors cannot skip removed documents either.
        required = write.limit is not None or isinstance(matches, list)
        for document in checked(matches):
            op = write.operation(document, required)
            ids.append(document.id)
            if size <= BATCH_BYTES_MAX:
                ops.append(op)
                size += overhead + len(document.id.encode()) + len(repr(op[3]).encode())
    return Validated(ids, ops if size <= BATCH_BYTES_MAX or len(ids) == 1 else None)


def _matches(
    collection: Collection, write: FilteredWrite
) -> AbstractContextManager[Iterable[Document]]:
    try:
        return collection._unpinned().cursor(write.filter, limit=write.limit)
    except QueryError as error:
        if error.code != "unsupported_method":  # a server of release 0.1.0 has no cursors
            raise
        return nullcontext(collection._unpinned().find(write.filter, limit=write.limit))


def _has_missed(collection: Collection, write: FilteredWrite, ids: list[str]) -> bool:
    """A query can miss a match that a concurrent write moves within an index."""
    others = {"$and": [write.filter, {ID: {"$nin": ids}}]}
    return len(ids) != write.limit and collection._first_match(others, None) is not None


def _change_count(collection: Collection) -> int | None:
    with suppress(ConfigError):  # MongoDB has none
        return collection.change_count
    return None


def _attempts(name: str, collection: Collection) -> Attempts:
    return Attempts(name, [collection], lease=APPLICATION_LEASE)


def _attempts_max(collection: Collection) -> int:
    """The last attempt has no conditions."""
    return 1 if collection.consistency is Consistency.EVENTUAL else CONDITIONAL_MAX + 1


def _warn_of_computed(collection: Collection, cause: str = "the document keeps changing") -> None:
    if collection.consistency is Consistency.EVENTUAL:
        cause = "the collection is eventual. Use put"
    warn_of_stale_fields(collection.name, cause)


def _warn_of_race(collection: Collection, remedy: str = "") -> None:
    if collection.consistency is not Consistency.EVENTUAL:
        warn_application(
            f"an update of {collection.name!r} was validated, but concurrent writes may change its "
            f"documents before it is applied, so that a result could be invalid{remedy}"
        )
