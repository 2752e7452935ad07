"""Skips the documents that a collection and its copy have in common, a page at a time.

Nearly all documents are equal in a verification or a resumed copy. Comparing pages in the core, and
fetching the next ones concurrently, is several times as fast as comparing documents.
"""

from __future__ import annotations

import sys
from collections.abc import Generator, Iterator
from concurrent.futures import Executor, wait
from contextlib import closing
from typing import Any

from velocity._core.codec import Codec
from velocity._core.document import Document
from velocity._core.engine import records_of
from velocity._core.errors import SchemaError
from velocity.py.api.collection import Collection
from velocity.py.backends.storage.backend import StorageBackend
from velocity.py.copying.writer import BATCH_BYTES

PAGE_FIRST, PAGE_MAX = 64, 4096  # documents; doubled for each page

Page = list[tuple[Any, ...]]  # as returned by records_of


def after(id: str) -> bytes:
    """Return the position at which a scan continues after an id."""
    return id.encode() + b"\0"


def equal_runs(
    source: Collection, target: Collection, start: bytes, pool: Executor
) -> Generator[tuple[int, bytes], None, None]:
    """Yield the length and the end of consecutive equal runs. Any document may follow the last."""
    originals: Page = []
    copies: Page = []
    with closing(_prefetched(_pages(source, start), pool)) as source_pages:
        with closing(_prefetched(_pages(target, start), pool)) as target_pages:
            while True:
                copies = copies or next(target_pages, [])
                originals = originals or (next(source_pages, []) if copies else [])
                count = min(len(originals), len(copies))
                if not count or not _are_equal(originals[:count], copies[:count]):
                    return
                yield count, after(originals[count - 1][0])
                del originals[:count], copies[:count]


def _are_equal(one: Page, other: Page) -> bool:
    encode = Codec().encode
    try:
        return encode({"page": one}) == encode({"page": other})
    except SchemaError:  # a page may exceed the size or the depth of a document
        return False


def _pages(collection: Collection, start: bytes) -> Iterator[Page]:
    backend, size = collection._backend, PAGE_FIRST
    if isinstance(backend, StorageBackend):  # its records need not become documents first
        while records := backend.scan_records(collection._number, start, None, False, size):
            yield list(map(tuple, records))
            start, size = after(records[-1].id), min(2 * len(records), PAGE_MAX)
        return
    page: list[Document] = []
    total = 0
    for document in backend.scan(collection, start, None):
        page.append(document)
        total += sys.getsizeof(document)
        if len(page) == size or total >= BATCH_BYTES:
            yield records_of(page)
            page, total, size = [], 0, min(2 * size, PAGE_MAX)
    yield records_of(page)


def _prefetched(pages: Iterator[Page], pool: Executor) -> Generator[Page, None, None]:
    def fetch() -> Page:
        return next(pages, [])

    future = pool.submit(fetch)
    try:
        while page := future.result():
            future = pool.submit(fetch)
            yield page
    finally:
        wait([future])
