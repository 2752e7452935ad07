"""The writes of a `ValidatedUpdate`. Each requires that its documents have not changed since.

Through a server, an eventual collection has no such conditions. There, the ordinary call follows
the validation. It also does for an update that is too large for its conditions, provided that
validation leaves its values unchanged.
"""

from collections.abc import Iterable
from contextlib import suppress

from velocity._core.document import Document
from velocity._core.engine import CASResult
from velocity._core.errors import ConfigError, ConflictError, ConsistencyError, MemoryLimitError
from velocity._core.foreign import TimeToLive
from velocity._core.limits import checked
from velocity._core.usage import warn_application
from velocity.py.api.collection import Collection
from velocity.py.api.typed.validation import Validate, ValidatedUpdate
from velocity.py.api.writes import filtered_writes
from velocity.py.api.writes.batched_writes import next_batch, restricted
from velocity.py.api.writes.filtered_writes import APPLICATION_LEASE, Filter
from velocity.py.api.writes.swap import checked_swap, swap_result
from velocity.py.records.enums import Consistency
from velocity.py.records.results import CASRequest


def update_one(
    collection: Collection, id: str, update: ValidatedUpdate, ttl: TimeToLive | None
) -> int:
    """Like `Collection.update`."""
    try:
        return filtered_writes.update_document(collection, id, update, ttl)
    except ConsistencyError:
        if collection.consistency is not Consistency.EVENTUAL:
            raise
    _warn_if_corrected(collection, update)
    changes, _, filters = update.given
    return collection.update(id, changes, ttl=ttl, array_filters=filters)


def update_matches(
    collection: Collection, update: ValidatedUpdate, filter: Filter, limit: int | None = None
) -> int:
    """Like `Collection.update_where`."""
    update.validate()
    filter = collection._plain_filter(filter)
    try:
        return filtered_writes.update_where(collection, filter, update, limit, False)
    except MemoryLimitError as error:
        if error.code == "query_memory_limit":  # also for the search of a client
            error.amend(remedy="Write fewer at a time with batch_size, or increase query_memory")
        raise
    except ConsistencyError:
        if collection.consistency is not Consistency.EVENTUAL:
            raise
    ids = _validated_ids(collection.find(filter, limit=limit), update)
    _warn_if_corrected(collection, update)
    return _update_as_given(collection, update, filter, limit, ids)


def update_atomically(
    collection: Collection, update: ValidatedUpdate, filter: Filter, limit: int | None = None
) -> int:
    """Like `update_matches`, for a write that must not be split if it is too large."""
    filter = collection._plain_filter(filter)
    try:
        return update_matches(collection, update, filter, limit)
    except (ConflictError, MemoryLimitError) as error:
        is_contended = isinstance(error, ConflictError)
        if update.has_replaced or not (is_contended or error.code == "query_memory_limit"):
            raise
        before = _change_count(collection)
        with collection.cursor(filter, limit=limit) as matches:
            ids = _validated_ids(matches, update)
        if update.has_replaced:
            raise
    if is_contended or before is None or before != _change_count(collection):
        warn_application(
            f"an update of {collection.name!r} was validated, but concurrent writes may change its "
            "documents before it is applied, so that a result could be invalid. Pass a small "
            "batch_size to avoid that"
        )
    return _update_as_given(collection, update, filter, limit, ids)


def swap(collection: Collection, request: CASRequest, validate: Validate) -> CASResult:
    """Like `Collection.compare_and_swap`, for some fields of an existing document."""
    terms = checked_swap(collection, request)
    with collection._attempts("compare_and_swap", APPLICATION_LEASE) as attempts:
        while attempts.begin():
            if (old := collection.get(request.key)) is None or not terms.holds(old):
                return swap_result(False, old)
            fields = validate(old, terms.write(old)[1])
            if (written := collection._rewrite(old, fields, request.ttl)) is not None:
                return swap_result(True, written)


def _update_as_given(
    collection: Collection,
    update: ValidatedUpdate,
    filter: Filter,
    limit: int | None,
    ids: list[str],
) -> int:
    """Make the ordinary call, after its results have been validated for these ids."""
    if len(ids) == limit and next_batch(iter(ids), len(ids)) == ids:
        filter = restricted(filter, ids)  # the limit could select other matches
    changes, _, filters = update.given
    return collection.update_where(filter, changes, limit=limit, array_filters=filters)


def _change_count(collection: Collection) -> int | None:
    with suppress(ConfigError):  # MongoDB has none
        return collection.change_count
    return None


def _validated_ids(documents: Iterable[Document], update: ValidatedUpdate) -> list[str]:
    ids = []
    for document in checked(documents):
        update.write_of(document)
        ids.append(document.id)
    return ids


def _warn_if_corrected(collection: Collection, update: ValidatedUpdate) -> None:
    if update.has_corrected:
        warn_application(
            f"this update of {collection.name!r} does not store the values that validators and "
            "computed fields derive from it, because the collection is eventual. Use put"
        )
