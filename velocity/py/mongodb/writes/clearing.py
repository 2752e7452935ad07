"""Deletes all documents of a collection, in ranges of ids that each fit in a transaction."""

from collections.abc import Callable
from contextlib import nullcontext

from velocity._core.errors import ConflictError, UnavailableError, VelocityError
from velocity.py.api.writes.outcomes import finishing
from velocity.py.mongodb.client.errors import TRANSACTION_TOO_LARGE, RejectedError
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads.source import Source

DOCUMENTS_MAX, BYTES_MAX = 20_000, 16 << 20  # of one range
BUSY_MAX = 100  # documents of a range, once a larger one has failed because of other writers
REDUCTION = 10  # of a range whose index entries exceed the server's cache or time limit


def clear(source: Source, delete_where: Callable[[Stored], object]) -> None:
    """The last range ends at the highest id at the start, so that inserts do not prolong this."""
    with source.query():
        highest = source.documents.find_one({}, ["_id"], sort=[("_id", -1)])
    end = "" if highest is None else highest["_id"]
    done, size, most = "", DOCUMENTS_MAX, DOCUMENTS_MAX
    while done < end:
        with finishing("Some documents were deleted") if done else nullcontext():
            if (found := _measured(source, {"$gt": done, "$lte": end}, size)) is None:
                return
            count, last = found["count"], found["last"]
            size = max(1, min(most, count * BYTES_MAX // (2 * found["bytes"])))
            if found["bytes"] > BYTES_MAX and count > 1:
                continue
            is_all = not done and last == end  # then no unique keys need to be computed
            try:
                delete_where({} if is_all else {"_id": {"$gt": done, "$lte": last}})
                done = last
            except ConflictError:
                if count <= BUSY_MAX:
                    raise
                size = most = BUSY_MAX
            except VelocityError as error:
                if not _may_be_too_large(error, count):
                    raise
                size = most = max(1, count // REDUCTION)


def _may_be_too_large(error: VelocityError, count: int) -> bool:
    if isinstance(error, UnavailableError):
        return error.outcome == "not-applied" and count > BUSY_MAX
    return isinstance(error, RejectedError) and error.code in TRANSACTION_TOO_LARGE and count > 1


def _measured(source: Source, ids: Stored, size: int) -> Stored | None:
    """Return the count, the bytes and the last id of the first documents in a range."""
    totals = {"count": {"$sum": 1}, "bytes": {"$sum": "$bytes"}, "last": {"$max": "$_id"}}
    pipeline: list[Stored] = [
        {"$match": {"_id": ids}},
        {"$sort": {"_id": 1}},
        {"$limit": size},
        {"$project": {"bytes": {"$bsonSize": "$$ROOT"}}},
        {"$group": {"_id": None, **totals}},
    ]
    with source.query():
        return next(source.documents.aggregate(pipeline), None)
