"""Skips the documents that a collection and its copy have in common, a page at a time.

Nearly all documents are equal in a verification or a resumed copy. Comparing pages in the core,
several at a time, is much faster than comparing documents. The target is read by ranges of ids, so
that no shard returns more than its share of a page.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Generator, Iterator
from concurrent.futures import Executor, Future, wait
from itertools import islice
from typing import Any

from velocity._core.codec import Codec
from velocity._core.document import Document
from velocity._core.engine import records_of
from velocity._core.errors import SchemaError
from velocity.py.api.collection import Collection
from velocity.py.copying.writer import BATCH_BYTES
from velocity.py.storage.backend import StorageBackend

PAGE_FIRST, PAGE_MAX = 64, 4096  # documents; doubled for each page
AHEAD = 3  # pages that are compared concurrently

Page = list[tuple[Any, ...]]  # as returned by records_of


def after(id: str) -> bytes:
    """Return the position at which a scan continues after an id."""
    return id.encode() + b"\0"


def equal_runs(
    source: Collection, target: Collection, start: bytes, pool: Executor
) -> Generator[tuple[int, bytes], None, None]:
    """Yield the length and the end of consecutive equal runs. Any document may follow the last."""
    pages = _pages(source, start, None, PAGE_FIRST)
    ahead: deque[tuple[int, bytes, Future[bool]]] = deque()
    depth = 1  # the first page of a new copy differs
    try:
        while True:
            for page in islice(pages, depth - len(ahead)):
                end = after(page[-1][0])
                ahead.append((len(page), end, pool.submit(_has_page, target, start, end, page)))
                start = end
            if not ahead or not ahead[0][2].result():
                return
            yield ahead.popleft()[:2]
            depth = AHEAD
    finally:
        wait([future for _, _, future in ahead])


def _has_page(target: Collection, start: bytes, end: bytes, page: Page) -> bool:
    """Whether the page is all that the target has in a range of ids."""
    matched = 0
    for part in _pages(target, start, end, len(page)):
        if not _are_equal(page[matched : matched + len(part)], part):
            return False
        matched += len(part)
        if matched == len(page):  # the range ends with the page's last id
            return True
    return False


def _are_equal(one: Page, other: Page) -> bool:
    encode = Codec(native_types=True).encode
    try:
        return encode({"page": one}) == encode({"page": other})
    except SchemaError:  # a page may exceed the size or the depth of a document
        return False


def _pages(collection: Collection, start: bytes, end: bytes | None, size: int) -> Iterator[Page]:
    """Yield the records of a range. No page is empty, and the first has at most `size`."""
    backend = collection._backend
    if isinstance(backend, StorageBackend):  # its records need not become documents first
        while records := backend.scan_records(collection._number, start, end, False, size):
            yield list(map(tuple, records))
            start, size = after(records[-1].id), min(2 * len(records), PAGE_MAX)
        return
    page: list[Document] = []
    total = 0
    for document in backend.scan(collection, start, end):
        page.append(document)
        total += sys.getsizeof(document)
        if len(page) == size or total >= BATCH_BYTES:
            yield records_of(page)
            page, total, size = [], 0, min(2 * size, PAGE_MAX)
    if page:
        yield records_of(page)
