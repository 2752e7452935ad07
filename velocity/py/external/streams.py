"""Runs a query on the storage primitives a page at a time."""

from __future__ import annotations

import heapq
import sys
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity._core.filter import Filter
from velocity._core.limits import held
from velocity.py.external import reads
from velocity.py.external.primitives import Record
from velocity.py.external.stage import check_sort
from velocity.py.language.arguments import Sort, ending_with_id
from velocity.py.language.expressions.sort import sort_key
from velocity.py.language.id_field import ID, names_id

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.external.backend import StorageBackend

AT_ONCE = 100  # records that are read again, or encoded, at a time


def stream(
    backend: StorageBackend,
    collection: Collection,
    filter: Mapping[str, Any],
    order: Sort,
    skip: int,
    limit: int | None,
) -> Iterator[Document]:
    """Yield the result of `reads.find`, each document once.

    Unless the ids are scanned in the requested order, the id and the sort key of each match are
    kept, so no result of `candidates` stays open while the caller runs.
    """
    if limit is not None and limit <= AT_ONCE:
        yield from backend.find(collection, filter, order or None, skip, limit)
        return
    check_sort(order)
    stop = None if limit is None else min(skip + limit, sys.maxsize)
    found, scanned = reads.matching(backend, collection, filter, order[:1] == ((ID, -1),))
    if not scanned or (order and order[0][0] != ID):
        found = _read_again(backend, collection, filter, _sorted(found, order, stop))
    records = islice(found, min(skip, sys.maxsize), stop)
    while documents := make_documents(islice(records, AT_ONCE)):
        backend._check_name(collection)
        yield from documents
    backend.entry_of(collection)  # the records also end if the collection was dropped


def _sorted(found: Iterable[Record], order: Sort, stop: int | None) -> list[tuple[Any, ...]]:
    """Return the sort key, position, id and commit timestamp of the first `stop` records."""
    order = ending_with_id(order)
    entries = (
        (sort_key({**each.fields, ID: each.id}, order), at, each.id, each.stamp)
        for at, each in enumerate(found)
    )
    return sorted(held(entries)) if stop is None else heapq.nsmallest(stop, entries)


def _read_again(
    backend: StorageBackend,
    collection: Collection,
    filter: Mapping[str, Any],
    entries: list[tuple[Any, ...]],
) -> Iterator[Record]:
    matches, with_id = Filter(filter).matches, names_id(filter)
    for at in range(0, len(entries), AT_ONCE):
        backend.check_open()
        stamps = {id: stamp for _, _, id, stamp in entries[at : at + AT_ONCE]}
        stored = reads.records_by_id(backend, collection._number, list(stamps))
        for record in reads.live(stored[id] for id in stamps if id in stored):
            if record.stamp == stamps[record.id] or matches(
                {**record.fields, ID: record.id} if with_id else record.fields
            ):
                yield record
