"""Reads by id, scans and queries on the storage primitives. Expired records are skipped here."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity._core.errors import SchemaError
from velocity._core.filter import Filter
from velocity._core.limits import check, checked
from velocity.py.api.collection import Collection
from velocity.py.api.reads.paged_scan import PAGE_FIRST, PAGE_MAX, PagedScan
from velocity.py.external.id_lookup import IdPlan, plan_by_id
from velocity.py.external.primitives import Record, Storage
from velocity.py.external.stage import check_sort
from velocity.py.language.arguments import Sort, ending_with_id
from velocity.py.language.expressions.sort import sort_key, sorted_first
from velocity.py.language.id_field import ID, names_id

if TYPE_CHECKING:
    from velocity.py.external.backend import StorageBackend

READ_MAX = 500  # ids in one call of read_records


def records_by_id(storage: Storage, number: int, ids: Sequence[str]) -> dict[str, Record]:
    """Return the records with these ids, including expired ones."""
    chunks = (ids[at : at + READ_MAX] for at in range(0, len(ids), READ_MAX))
    return {record.id: record for chunk in chunks for record in storage.read_records(number, chunk)}


def live(records: Iterable[Record]) -> list[Record]:
    now = time.time_ns()
    return [record for record in records if record.is_live(now)]


def pages(
    backend: StorageBackend,
    collection: Collection,
    low: bytes = b"",
    high: bytes | None = None,
    reverse: bool = False,
    size: int = PAGE_FIRST,
) -> Iterator[list[Record]]:
    """Yield the live records of a range. No page is empty, and the first has at most `size`."""
    backend.check_open()
    while page := backend.scan_records(collection._number, low, high, reverse, size):
        check()
        backend._check_name(collection)
        if records := live(page):
            yield records
        last = page[-1].id.encode()
        low, high = (low, last) if reverse else (last + b"\0", high)
        size = size if len(page) < size else min(2 * size, PAGE_MAX)
    backend.entry_of(collection)  # the range also ends if the collection was dropped


def read(backend: StorageBackend, collection: Collection, ids: list[str]) -> list[Document | None]:
    """Backend.read."""
    backend.check_open()
    for id in ids:
        Document(id, {})  # raises SchemaError for an invalid id
    records = live(records_by_id(backend, collection._number, list(dict.fromkeys(ids))).values())
    backend._check_name(collection)
    found = {record.id: record for record in records}
    documents = iter(make_documents(found[id] for id in ids if id in found))
    return [next(documents) if id in found else None for id in ids]


class StorageScan(PagedScan):
    """A page is valid until this backend writes within its range, or until a document expires."""

    def __init__(self, backend: StorageBackend, collection: Collection, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._backend, self._collection = backend, collection
        self._last_write = backend._writes.last
        self._expires = 0

    def _fetch(self, size: int) -> tuple[list[Any], bool]:
        self._last_write = self._backend._writes.last
        records = self._records(size)
        self._backend._scanned(self._collection, self._low, self._high, self._reverse, records)
        self._expires = min((each.expires for each in records if each.expires), default=sys.maxsize)
        items = [each.id for each in records] if self._ids else make_documents(records)
        return items, bool(records)

    def _records(self, size: int) -> list[Record]:
        rest = pages(self._backend, self._collection, self._low, self._high, self._reverse, size)
        return next(rest, [])

    def _is_current(self) -> bool:
        writes = self._backend._writes
        if (last := writes.last) is not self._last_write:
            end = (self._page[0] if self._ids else self._page[0].id).encode()
            low, high = (end, self._high) if self._reverse else (self._low, end + b"\0")
            if writes.may_affect(self._last_write, self._collection._number, low, high):
                return False
            self._last_write = last
        return time.time_ns() < self._expires


def find(
    backend: StorageBackend,
    collection: Collection,
    filter: Mapping[str, Any],
    order: Sort,
    skip: int,
    limit: int | None,
) -> list[Document]:
    """Backend.find. With a limit, at most skip + limit matches are kept in memory."""
    check_sort(order)
    by_id = bool(order) and order[0][0] == ID
    stop = None if limit is None else min(skip + limit, sys.maxsize)
    found, scanned = matching(backend, collection, filter, by_id and order[0][1] < 0)
    if order and not (by_id and scanned):
        total = ending_with_id(order)

        def key(record: Record) -> bytes:
            return sort_key({**record.fields, ID: record.id}, total)

        found = sorted_first(found, key, stop)
    documents = make_documents(islice(found, min(skip, sys.maxsize), stop))
    backend._check_name(collection)
    return documents


def count(backend: StorageBackend, collection: Collection, filter: Mapping[str, Any]) -> int:
    """Collection.count."""
    backend.check_open()
    if filter:
        total = sum(1 for _ in matching(backend, collection, filter, False)[0])
    else:
        total = backend.count_records(collection._number, time.time_ns())
    backend._check_name(collection)
    return total


def matching(
    backend: StorageBackend, collection: Collection, filter: Mapping[str, Any], reverse: bool
) -> tuple[Iterable[Record], bool]:
    """Return the live matches, and whether they are in the order of their ids, or its reverse."""
    backend.check_open()
    matches = Filter(filter).matches
    plan = plan_by_id(filter) if names_id(filter) else None
    records, ordered = _candidates(backend, collection, filter, plan, reverse)
    now = time.time_ns()
    found = (
        each
        for each in checked(records)
        if each.is_live(now)
        and (not filter or matches(each.fields if plan is None else {**each.fields, ID: each.id}))
    )
    return found, ordered


def _candidates(
    backend: StorageBackend,
    collection: Collection,
    filter: Mapping[str, Any],
    plan: IdPlan | None,
    reverse: bool,
) -> tuple[Iterable[Record], bool]:
    """Return the records that may match, and whether they are ordered as in `matching`."""
    if plan is not None and plan.ids is not None:
        ids = [id for id in plan.ids if is_id(id)]
        stored = records_by_id(backend, collection._number, ids)
        return [stored[id] for id in (ids[::-1] if reverse else ids) if id in stored], True
    ranged = plan is not None and plan.limited
    if filter and not ranged:
        records = backend.candidates(collection._number, filter)
        if records is not None:
            return records, False
    low, high = (b"", None) if plan is None else (plan.low, plan.high)
    return chain.from_iterable(pages(backend, collection, low, high, reverse)), True


def is_id(text: str) -> bool:
    try:
        Document(text, {})
    except SchemaError:
        return False
    return True
