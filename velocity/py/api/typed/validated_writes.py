"""The writes of a `ValidatedUpdate`. Each requires that its documents have not changed since.

Through a server, an eventual collection has no such conditions. There, only a harmless update runs,
as the ordinary call, provided that its documents have the defaults that it starts from.
"""

from velocity._core.engine import CASResult
from velocity._core.errors import NOTHING_CHANGED, ConsistencyError, MemoryLimitError
from velocity._core.foreign import TimeToLive
from velocity._core.limits import checked
from velocity.py.api.collection import Collection
from velocity.py.api.typed.validation import Validate, ValidatedUpdate
from velocity.py.api.writes import filtered_writes
from velocity.py.api.writes.batched_writes import restricted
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
    _require_ordinary(collection, update)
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
    matches = collection.find(filter, limit=limit).documents
    for document in checked(matches):
        update.write_of(document)
    _require_ordinary(collection, update)
    if limit is not None:  # it could select other matches
        filter = restricted(filter, [each.id for each in matches])
    changes, _, filters = update.given
    return collection.update_where(filter, changes, limit=limit, array_filters=filters)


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


def _require_ordinary(collection: Collection, update: ValidatedUpdate) -> None:
    if not update.is_ordinary:
        raise ConsistencyError(
            f"cannot update {collection.name!r}: the collection is eventual, so a client cannot "
            "validate the result of an update, or add defaults and computed fields to it",
            effect=NOTHING_CHANGED,
            remedy="Write the entire instance with put",
        )
