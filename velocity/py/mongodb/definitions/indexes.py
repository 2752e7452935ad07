"""Translates our indexes to MongoDB's."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from itertools import takewhile
from typing import Any, NamedTuple

from velocity.py.embedded.metadata import Metadata, pack
from velocity.py.mongodb.layout import Stored, encode_path, has_position
from velocity.py.records.index_info import IndexDefinition

INDEX_PREFIX = "velocity_"
KEYS_MAX = 32  # fields of a MongoDB index


class StoredIndex(NamedTuple):
    """The MongoDB index that serves the queries of one of ours. It enforces nothing."""

    keys: Stored
    partial: Stored

    @property
    def name(self) -> str:
        return INDEX_PREFIX + _digest(self._asdict())


def identity(index: IndexDefinition) -> str:
    """Return a string that is equal for indexes with the same entries."""
    return _digest({"fields": index.fields, "where": index.where})


def stored_index(index: IndexDefinition) -> StoredIndex | None:
    """Return the MongoDB index for one of ours, or None if no query could use it.

    It may cover more documents, because MongoDB supports fewer conditions in partial indexes.
    """
    fields = takewhile(lambda field: not has_position(field[0]), index.fields)
    keys = {encode_path(path): direction for path, direction in fields}
    if 0 < len(keys) < KEYS_MAX:
        keys["_id"] = 1  # gives ties the same order on all shards
    partial = {
        encode_path(path): values[0] if len(values) == 1 else {"$in": values}
        for path, condition in sorted((index.where or {}).items())
        if not path.startswith("$") and not has_position(path)
        if (values := allowed_values(condition))
    }
    return StoredIndex(keys, partial) if keys else None


def allowed_values(condition: Any) -> list[Any]:
    """Return the values of a simple equality or `$in`, or none for any other condition.

    They are normalized, because MongoDB rejects a second index with an equivalent filter.
    """
    is_list = isinstance(condition, Mapping) and list(condition) == ["$in"]
    values = condition["$in"] if is_list else [condition]
    if not all(type(value) in (str, int, bool) for value in values):
        return []
    return sorted({repr(value): value for value in values}.values(), key=repr)


def _digest(fields: Metadata) -> str:
    return hashlib.sha256(pack(fields)).hexdigest()[:24]
