"""Reads any number of documents in batches of a bounded size, in linear time."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from velocity._core.document import Document
from velocity.py.api.collection import Collection

BATCH = 256  # documents
BATCH_BYTES = 1 << 20  # of the documents that one transaction rewrites


def pages(
    collection: Collection,
    filter: Mapping[str, Any],
    keys: Sequence[str],
    fields: Sequence[str] = (),
    size: int = BATCH,
) -> Iterator[list[Document]]:
    """Yield the matches in the order of `keys`, with only those fields and `fields`.

    `keys` must be unique together, and follow the filter's equalities in an index. Each page then
    starts where the previous one ended, so documents that remain are not read again.
    """
    projection = [name for name in dict.fromkeys((*keys, *fields)) if name != "_id"]
    ranges = [(filter, 0)]  # a stack of filters, each with the number of keys that it fixes
    while ranges:
        where, fixed = ranges.pop()
        found = collection.find(where, list(keys[fixed:]), size, fields=projection)
        if found.has_more:
            last = found.documents[-1].to_dict("_id")
            for at in range(fixed, len(keys)):
                above = {**filter.get(keys[at], {}), "$gt": last[keys[at]]}
                same = {name: last[name] for name in keys[:at]}
                ranges.append(({**filter, **same, keys[at]: above}, at))
        if found.documents:
            yield found.documents


def within_bytes(documents: Iterable[Document]) -> Iterator[Document]:
    """Yield the first documents, until their size has reached BATCH_BYTES."""
    size = 0
    for document in documents:
        yield document
        size += sys.getsizeof(document)
        if size >= BATCH_BYTES:
            return
