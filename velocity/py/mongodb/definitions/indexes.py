"""Translates our indexes to MongoDB's."""

import hashlib
from typing import NamedTuple

import bson

from velocity.py.embedded.metadata import Metadata, pack
from velocity.py.mongodb.definitions.partial_filters import (
    clauses_of,
    conjunction,
)
from velocity.py.mongodb.layout import Stored, encode_path
from velocity.py.records.index_info import IndexDefinition

INDEX_PREFIX = "velocity_"
INDEXES_MAX = 64  # of a MongoDB collection
KEYS_MAX = 32  # fields of a MongoDB index


class StoredIndex(NamedTuple):
    """The MongoDB index that serves the queries of one of ours. It enforces nothing."""

    keys: Stored
    partial: Stored

    @property
    def name(self) -> str:
        # Only BSON can encode all the operands of other conditions than equalities.
        partial = bson.encode(self.partial) if "$and" in self.partial else self.partial
        return INDEX_PREFIX + _digest({"keys": self.keys, "partial": partial})


def identity(index: IndexDefinition) -> str:
    """Return a string that is equal for indexes with the same entries."""
    return _digest({"fields": index.fields, "where": index.where})


def stored_index(index: IndexDefinition) -> StoredIndex:
    """Return the MongoDB index for one of ours.

    If MongoDB cannot express the filter, its index covers more documents. It then has only the
    first field, or it would reject those with lists in two.
    """
    translated = list(clauses_of(index.where or {}))
    fields = index.fields if all(translated) else index.fields[:1]
    keys = {encode_path(path): direction for path, direction in fields}
    clauses = [each for each in translated if each and not _is_range_of(keys, each)]
    if len(keys) < KEYS_MAX:
        keys["_id"] = 1  # gives ties the same order on all shards
    return StoredIndex(keys, conjunction(clauses))


def _is_range_of(keys: Stored, clause: Stored) -> bool:
    """Whether a clause only bounds the sole key, which the scan of a full index does as well."""
    [condition] = clause.values()
    is_range = isinstance(condition, dict) and condition.keys().isdisjoint(("$in", "$exists"))
    return is_range and keys.keys() == clause.keys()


def _digest(fields: Metadata) -> str:
    return hashlib.sha256(pack(fields)).hexdigest()[:24]
