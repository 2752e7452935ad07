"""Reads any number of documents in batches of a bounded size, in linear time."""

import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import takewhile
from typing import Any

from velocity._core.document import Document
from velocity.py.api.collection import Collection
from velocity.py.colonyos.storage.collections import LAYOUTS
from velocity.py.language.arguments import any_ties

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

    `keys` must follow the filter's equalities in an index, and rarely repeat. Each page then starts
    where the previous one ended, so documents that remain are not read again.
    """
    projection = [name for name in dict.fromkeys((*keys, *fields)) if name != "_id"]
    ranges = [(filter, 0)]  # a stack of filters, each with the number of keys that it fixes
    while ranges:
        where, fixed = ranges.pop()
        order = any_ties(list(keys[fixed:]))
        found = collection.find(where, sort=order, limit=size, fields=projection)
        if found.has_more:
            last = {name: _key(found.documents[-1], name) for name in keys}
            for at, name in enumerate(keys[fixed:], fixed):
                rest = {**filter, **{each: last[each] for each in keys[:at]}}
                above = "$gt"
                if name == keys[-1] != "_id":
                    above = "$gte"
                    seen = [each.id for each in found if each[name] == last[name]]
                    if where.get(name, {}).get(above) == last[name]:
                        seen += where["_id"]["$nin"]
                    rest["_id"] = {"$nin": seen}
                ranges.append(({**rest, name: {**filter.get(name, {}), above: last[name]}}, at))
        if found.documents:
            yield found.documents


def _key(document: Document, name: str) -> Any:
    return document.id if name == "_id" else document[name]


def index_order(collection: str, filter: Mapping[str, Any]) -> Sequence[str]:
    """Return the keys for `pages`: the rest of the index that starts with the most equalities."""
    equal = {name for name, value in filter.items() if not isinstance(value, (dict, list))}
    usable = [None, *({name: {"$gt": ""}} for name in equal if filter[name])]
    best, keys = (0, 0), ["_id"]
    for index in LAYOUTS[collection].indexes:
        fixed = len(list(takewhile(equal.__contains__, index.fields)))
        rank = fixed, -len(index.fields)
        if rank > best and index.where in usable:
            best, keys = rank, [name for name in index.fields if name not in equal] or ["_id"]
    return keys


def within_bytes(documents: Iterable[Document]) -> Iterator[Document]:
    """Yield the first documents, until their size has reached BATCH_BYTES."""
    size = 0
    for document in documents:
        yield document
        size += sys.getsizeof(document)
        if size >= BATCH_BYTES:
            return
