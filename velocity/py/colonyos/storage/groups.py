"""Reads the groups of documents that share a field's value, skipping most of a large group.

An index must provide the order. Each page is a separate read, so the result is not one snapshot.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any

from velocity._core.document import Document
from velocity.py.api.collection import Collection
from velocity.py.language.arguments import any_ties

PAGE = 200  # documents, so that small groups do not need a query each


def group_sizes(collection: Collection, wanted: Mapping[str, Any], field: str) -> dict[str, int]:
    """Return the number of matches for each value of a field, ordered by value."""
    sizes: dict[str, int] = {}
    for page in _pages(collection, wanted, [field]):
        sizes.update(Counter(each[field] for each in page))
        if len(page) == PAGE:
            last = page[-1][field]
            sizes[last] = collection.count({**wanted, field: last}) or sizes[last]
    return sizes


def last_of_groups(
    collection: Collection, wanted: Mapping[str, Any], field: str, order: str
) -> dict[str, Document]:
    """Return the match with the highest `order` for each value of a field, ordered by value."""
    found: dict[str, Document] = {}
    for page in _pages(collection, wanted, [field, order]):
        found.update((each[field], each) for each in page)
        if len(page) == PAGE:
            last = page[-1][field]
            del found[last]
            if highest := collection.find_one({**wanted, field: last}, sort=any_ties(f"-{order}")):
                found[last] = highest
    return found


def _pages(
    collection: Collection, wanted: Mapping[str, Any], sort: list[str]
) -> Iterator[list[Document]]:
    """Yield pages that each begin with a new value of the first sort field.

    `wanted` may limit that field with `$gte` and `$lt`.
    """
    field, remaining = sort[0], wanted
    end = {key: value for key, value in wanted.get(field, {}).items() if key != "$gte"}
    while True:
        page = collection.find(remaining, sort=any_ties(sort), limit=PAGE).documents
        yield page
        if len(page) < PAGE:
            return
        remaining = {**wanted, field: {**end, "$gt": page[-1][field]}}
