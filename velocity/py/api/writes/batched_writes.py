"""`update_where` and `delete_where` with `batch_size`, for every backend.

The call first lists the ids of the candidates, so its own writes can neither move a document ahead
of the search nor prolong it. Each batch is then an ordinary atomic call, whose filter is restricted
to some of these ids.

Commit timestamps cannot replace the list, because they do not distinguish the call's own writes
from those of other writers.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import closing
from functools import partial
from itertools import chain, islice
from typing import TYPE_CHECKING, Any

from velocity._core.errors import (
    NOTHING_CHANGED,
    ConflictError,
    QueryError,
    UnavailableError,
    VelocityError,
)
from velocity._core.limits import check, checked
from velocity.py.api.writes.outcomes import add_progress
from velocity.py.language.arguments import checked_count
from velocity.py.language.id_field import ID

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

Filter = Mapping[str, Any]
FIRST_SEARCH_MAX = 65536  # up to this limit, the search first stops after as many candidates
IDS_BYTES_MAX = 4 << 20  # of a batch, so that its filter fits in an entry of the Raft log
ID_OVERHEAD = 8  # bytes of an encoded id in addition to its characters
MEASURED_AT_ONCE = 256  # ids


def update_where(
    collection: Collection,
    filter: Any,
    fields: Any,
    *,
    batch_size: int,
    limit: int | None = None,
    upsert: bool = False,
    **options: Any,
) -> int:
    write: Callable[..., int] = partial(collection.update_where, fields=fields, **options)
    count = write_all(collection, filter, write, batch_size, limit)
    if count or not upsert or limit == 0:
        return count
    return write(filter, limit=min(limit or batch_size, batch_size), upsert=True)


def delete_where(
    collection: Collection,
    filter: Any,
    *,
    batch_size: int,
    limit: int | None = None,
    **options: Any,
) -> int:
    write = partial(collection.delete_where, **options)
    return write_all(collection, filter, write, batch_size, limit)


def write_in_batches(
    collection: Collection, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> int:
    """Run a call of the method `name` that has a `batch_size`."""
    run: Callable[..., int] = update_where if name == "update_where" else delete_where
    return run(collection, *args, **kwargs)


def all_ids(collection: Collection) -> Iterator[str]:
    """Yield the ids of all documents, which are candidates for any filter."""
    scan = partial(collection._backend.scan, collection, b"", ids=True)
    for last in scan(None, True, 1):  # so that ascending inserts do not prolong the scan
        yield from checked(scan(last.encode() + b"\0"))


def write_all(
    collection: Collection, filter: Any, write: Callable[..., int], size: int, limit: int | None
) -> int:
    if type(size) is not int or size < 1:
        raise QueryError(f"batch_size must be a positive integer or None, got {size!r:.80}")
    limit, filter = checked_count("limit", limit), collection._plain_filter(filter)
    if limit is not None and limit <= size:
        return write(filter, limit=limit)
    write(filter, limit=0)  # validates the arguments
    count = 0
    listed, rest = _split_id_list(filter)
    try:
        with closing(_candidates(collection, filter, limit)) as candidates:
            ids = (id for id in candidates if listed is None or id in listed)
            returned: list[str] = []  # the ids of a batch that has conflicted, in reverse
            current = size
            while count != limit:
                most = min(current, sys.maxsize if limit is None else limit - count)
                if not (batch := next_batch(chain(_popped(returned), ids), most)):
                    break
                check()
                try:
                    count += write(restricted(rest, batch))
                except ConflictError:  # a smaller batch conflicts less often
                    if len(batch) == 1:
                        raise
                    current = len(batch) // 2
                    returned += reversed(batch)
                else:
                    current = min(size, current + current // 2 + 1)
    except VelocityError as error:
        if count:
            report_progress(error, count)
        raise
    return count


def _popped(ids: list[str]) -> Iterator[str]:
    while ids:
        yield ids.pop()


def _candidates(collection: Collection, filter: Filter, limit: int | None) -> Generator[str]:
    """Yield each candidate once. A search has ended before its first id is yielded."""
    from velocity.py.api.writes.id_spool import IdSpool

    first: dict[str, None] = {}
    if limit is not None and limit <= FIRST_SEARCH_MAX:
        first = collection._repeatable(
            lambda: dict.fromkeys(islice(collection._candidate_ids(filter), limit))
        )
        yield from collection._prefetched(iter(first))
    with closing(IdSpool()) as spool:
        collection._repeatable(lambda: spool.add(collection._candidate_ids(filter)))
        rest = (id for id in spool.distinct() if id not in first) if first else spool.distinct()
        yield from collection._prefetched(rest)


def next_batch(ids: Iterator[str], most: int) -> list[str]:
    batch: list[str] = []
    size = 0
    while size < IDS_BYTES_MAX:
        if not (some := list(islice(ids, min(most - len(batch), MEASURED_AT_ONCE)))):
            break
        batch += some
        size += len("".join(some).encode()) + ID_OVERHEAD * len(some)
    return batch


def _split_id_list(filter: Filter) -> tuple[set[str] | None, Filter]:
    """Separate the ids that a filter lists, so that each batch need not process all of them."""
    condition = filter.get(ID)
    listed = condition.get("$in") if isinstance(condition, Mapping) else None
    if not isinstance(listed, (list, tuple)) or not all(type(each) is str for each in listed):
        return None, filter
    rest = {name: value for name, value in filter.items() if name != ID}
    if others := {name: value for name, value in filter[ID].items() if name != "$in"}:
        rest[ID] = others
    return set(listed), rest


def restricted(filter: Filter, ids: list[str]) -> Filter:
    """The filter's conditions stay at the top level, where the positional `$` finds them."""
    if ID not in filter:
        return {ID: {"$in": ids}, **filter}
    return {**filter, ID: {"$in": ids}, "$and": [*filter.get("$and", ()), {ID: filter[ID]}]}


def has_progress(error: VelocityError) -> bool:
    """Whether a call that its limits have stopped has written earlier batches."""
    return error.effect not in (None, NOTHING_CHANGED)


def report_progress(error: VelocityError, count: int) -> None:
    """The error describes only the last batch."""
    progress = f"Earlier batches have written {count:,} of the documents"
    if isinstance(error, UnavailableError):
        add_progress(error, progress)
    else:
        error.amend(effect=progress)
