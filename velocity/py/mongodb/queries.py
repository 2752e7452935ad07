"""Queries: MongoDB evaluates what it can, and our engine the rest."""

from __future__ import annotations

import math
import time
from collections.abc import Mapping
from typing import Any

from velocity._core.filter import Filter
from velocity.py.backends.storage.primitives import Record
from velocity.py.backends.storage.stage import check_sort
from velocity.py.language.arguments import Sort
from velocity.py.language.expressions.sort import sort_key
from velocity.py.language.id_field import ID
from velocity.py.mongodb.filters import translate_filter
from velocity.py.mongodb.layout import decode_record, unexpired
from velocity.py.mongodb.source import Source


def find(
    source: Source, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
) -> list[Record]:
    """Return the live records that match a filter."""
    check_sort(order)
    matches = Filter(filter).matches
    query = {**translate_filter(filter).query, **unexpired(time.time_ns())}
    with source.call(math.inf):
        records = map(decode_record, source.documents.find(query, session=source.session))
        found = [each for each in records if matches({**each.fields, ID: each.id})]
    found.sort(key=lambda each: sort_key({**each.fields, ID: each.id}, order))
    return found[skip:][:limit]


def count(source: Source, filter: Mapping[str, Any]) -> int:
    """Return the number of live records that match a filter."""
    return len(find(source, filter, (), 0, None))
