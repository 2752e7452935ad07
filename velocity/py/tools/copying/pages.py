"""Compares a collection and its copy a page at a time.

The target is read by the range of the source's page, so that no shard returns more than its share.
Nearly all pages of a verification are equal, which the core finds without a loop in Python.
"""

import sys
from collections.abc import Iterator
from typing import NamedTuple

from velocity._core.codec import Codec
from velocity._core.document import Document
from velocity._core.engine import records_of
from velocity._core.errors import SchemaError
from velocity.py.api.collection import Collection
from velocity.py.api.reads.paged_scan import PagedScan
from velocity.py.tools.copying.comparison import Pair
from velocity.py.tools.copying.writer import BATCH_BYTES

PAGE_FIRST, PAGE_MAX = 32, 1000  # documents
GROWTH = 8  # from one page to the next


class Page(NamedTuple):
    """All documents that the two collections have in a range of ids."""

    originals: list[Document]
    copies: list[Document]
    end: bytes | None

    @classmethod
    def read(
        cls, source: Collection, target: Collection, low: bytes, high: bytes | None, size: int
    ) -> Page:
        """Read the start of a range."""
        originals, source_end = _read(source, low, high, size)
        copies, end = _read(target, low, source_end, size)
        if end != source_end:
            originals = [each for each in originals if each.id <= copies[-1].id]
        return cls(originals, copies, end)

    @property
    def next_size(self) -> int:
        """The number of documents to request next. A server limits a reply only by that."""
        sides = self.originals, self.copies
        count, size = max(map(len, sides)), max(sum(map(sys.getsizeof, each)) for each in sides)
        return max(1, min(GROWTH * count, count * BATCH_BYTES // max(size, 1), PAGE_MAX))

    def suspects(self) -> Iterator[Pair]:
        """Yield the pairs that may differ."""
        if len(self.originals) == len(self.copies) and _are_equal(self.originals, self.copies):
            return
        copies = {each.id: each for each in self.copies}
        for original in self.originals:
            yield original.id, original, copies.pop(original.id, None)
        for id, copy in copies.items():
            yield id, None, copy


def _are_equal(one: list[Document], other: list[Document]) -> bool:
    encode = Codec().encode
    try:
        return encode({"page": records_of(one)}) == encode({"page": records_of(other)})
    except SchemaError:  # a page may exceed the size or the depth of a document
        return False


def _read(
    collection: Collection, low: bytes, high: bytes | None, size: int
) -> tuple[list[Document], bytes | None]:
    """Return the first documents of a range, and the end of the part that they cover."""
    scan = collection._backend.scan(collection, low, high, False, size)
    if isinstance(scan, PagedScan):  # iteration would fetch again after each write of the copy
        documents, has_more = scan._fetch(size)
    else:
        documents, total = [], 0
        for document in scan:
            documents.append(document)
            if (total := total + sys.getsizeof(document)) >= BATCH_BYTES:
                break
        has_more = len(documents) == size or total >= BATCH_BYTES
    return documents, documents[-1].id.encode() + b"\0" if documents and has_more else high
