"""Edit: a write of one document as an update pipeline, which MongoDB applies in one round trip.

The functions raise Unsuitable for a write that MongoDB cannot apply exactly as our engine would.
"""

import random
import time
from collections.abc import Iterable, Sequence
from datetime import timedelta
from functools import reduce
from typing import Any, NamedTuple

from velocity.py.language.arguments import has_operators
from velocity.py.mongodb.definitions.dependencies import before_position
from velocity.py.mongodb.layout import (
    Stored,
    encode_expiry,
    encode_fields,
    encode_name,
    has_position,
)
from velocity.py.mongodb.writes.conditions import CONTAINERS, member
from velocity.py.mongodb.writes.conditions import Unsuitable as Unsuitable
from velocity.py.mongodb.writes.conditions import has_type as has_type
from velocity.py.mongodb.writes.positional import Selectors
from velocity.py.mongodb.writes.rules import Rules, top_level
from velocity.py.mongodb.writes.updates import Translation
from velocity.py.records.index_info import IndexDefinition
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.values.clock import commit_time

TTL_MAX = 1e9  # seconds; the engine decides on longer ones
KEY_FIELDS_MAX = 500  # bytes of BSON that certainly make an index key within the engine's limit
CONVERSION_FAILED = 241  # the server's error code

_random = reset_on_fork(random.Random(), random.Random.seed)  # no system call for each token


class Edit(NamedTuple):
    """A write of one document.

    Attributes:
        parts: Expressions for the objects that are merged to make its fields.
        metadata: An expression for each field of its metadata.
        keeps_metadata: Whether the other fields of its metadata remain.
        guards: Expressions that must be true. Otherwise the document stays as it is.
        now: The time of the write.
    """

    parts: list[Any]
    metadata: Stored
    keeps_metadata: bool
    guards: list[Any]
    now: int

    def guarded(self, guards: Sequence[Any]) -> Edit:
        parts, metadata, keeps_metadata, own, now = self
        return Edit(parts, metadata, keeps_metadata, [*own, *guards], now)

    def pipeline(self) -> tuple[list[Stored], int | None]:
        """Return the update. If it has guards, also return the `_v.t` that it leaves if applied."""
        token = _random.getrandbits(62) if self.guards else None
        own = self.metadata if token is None else {**self.metadata, "t": token}
        return self._pipeline(own, "$$ROOT"), token

    def strict_pipeline(self) -> list[Stored]:
        """Return an update that fails with CONVERSION_FAILED unless the guards hold."""
        return self._pipeline(self.metadata, {"$toInt": {"$type": "$_id"}})

    def _pipeline(self, own: Stored, otherwise: Any) -> list[Stored]:
        metadata = {"$mergeObjects": ["$_v", own]} if self.keeps_metadata else own
        new: Stored = {"$mergeObjects": [*self.parts, {"_v": metadata}]}
        if self.guards:
            new = {"$cond": [{"$and": self.guards}, new, otherwise]}
        return [{"$replaceWith": new}]


def expiry(ttl: Any, now: int) -> int:
    if ttl is None:
        return 0
    seconds = ttl.total_seconds() if type(ttl) is timedelta else ttl
    if type(seconds) not in (int, float) or not 0 < seconds <= TTL_MAX:
        raise Unsuitable
    return now + int(seconds * 1e9) + 1


def replacement(rules: Rules, id: str, fields: Any, ttl: Any, upsert: bool) -> Edit:
    """Replace all fields. With `upsert`, the document may be missing or expired."""
    if rules.definition.unique_indexes:
        raise Unsuitable
    now = time.time_ns()
    stored, zones = encode_fields(rules.document(id, fields))
    metadata = {"c": "$_v.c", **_next_metadata(rules, now, ttl)}
    if any(zones.values()):
        metadata["z"] = {"$literal": zones}
    if upsert:
        is_live = {"$and": ["$_v.v", {"$gt": [{"$ifNull": ["$_v.e", now + 1]}, now]}]}
        metadata["v"] = {"$cond": [is_live, metadata["v"], 1]}
        metadata["c"] = {"$cond": [is_live, "$_v.c", metadata["m"]]}
    return Edit([{"_id": "$_id"}, {"$literal": stored}], metadata, False, [], now)


def merge(rules: Rules, id: str, fields: Any, ttl: Any) -> Edit:
    """Merge fields into a document."""
    now = time.time_ns()
    changes = rules.part(id, fields)
    stored, zones = encode_fields(changes)
    values: Stored = {name: {"$literal": value} for name, value in stored.items()}
    guards = [
        _indexable(index, values)
        for index in _changed_indexes(rules, ([name] for name in changes), ttl)
        # Otherwise Rules.part has checked the whole key.
        if index.where or any(top_level(path) not in changes for path, _ in index.fields)
    ]
    metadata = _next_metadata(rules, now, ttl)
    if zones:
        metadata["z"] = {"$mergeObjects": ["$_v.z", {"$literal": zones}]}
    return Edit(["$$ROOT", values], metadata, True, guards, now)


def operators(rules: Rules, id: str, update: Any, ttl: Any, selectors: Selectors) -> Edit:
    """Apply an update with operators, or merge fields."""
    if type(update) is not dict:
        raise Unsuitable
    if not has_operators(update):
        if selectors.array_filters is not None:
            raise Unsuitable
        return merge(rules, id, update, ttl)
    now, translation = time.time_ns(), Translation(rules, id, update, selectors)
    values, guards, zones = translation.fields.changes(), translation.guards, translation.zones
    if indexes := _changed_indexes(rules, translation.paths, ttl):
        are_indexable = {"$and": [_indexable(index, values) for index in indexes]}
        guards = [{"$cond": [{"$and": guards}, are_indexable, False]}]
    metadata = _next_metadata(rules, now, ttl)
    if (offsets := zones.changes()) or zones.removed:
        metadata["z"] = {"$mergeObjects": [zones.kept(), offsets]}
    return Edit([translation.fields.kept(), values], metadata, True, guards, now)


def operands(update: dict[str, Any]) -> set[str]:
    """Return the top-level fields of an update that `operators` has accepted."""
    if not has_operators(update):
        return set(update)
    paths = [path for each in update.values() for path in each]
    return set(map(top_level, [*paths, *update.get("$rename", {}).values()]))


def field(name: str) -> str:
    """Return the expression for a top-level field."""
    return "$" + encode_name(name)


def _next_metadata(rules: Rules, now: int, ttl: Any) -> Stored:
    metadata = {
        "v": {"$add": ["$_v.v", 1]},
        "m": {"$max": [commit_time(now), {"$add": ["$_v.m", 1]}]},
        "g": rules.definition.generation,
    }
    return metadata if ttl is None else metadata | encode_expiry(expiry(ttl, now))


def _changed_indexes(rules: Rules, paths: Iterable[list[str]], ttl: Any) -> list[IndexDefinition]:
    """Raises Unsuitable if a unique key or its expiry may change, which takes a transaction."""
    indexes = rules.indexes_on(paths)
    if rules.definition.unique_indexes and (
        ttl is not None or any(index.unique for index in indexes)
    ):
        raise Unsuitable
    return indexes


def _indexable(index: IndexDefinition, changes: Stored) -> Stored:
    """Return a guard that suffices for the changed document to have valid keys in an index.

    No key may be too long, and at most one of its fields may be a list.
    """
    values = []
    for path, _ in index.fields:
        name, *rest = before_position(path.split("."))
        value: Any = field(name)
        if encode_name(name) in changes:
            value = {"$ifNull": [changes[encode_name(name)], value]}
        values.append(reduce(member, rest, value))
    is_cut = any(has_position(path) for path, _ in index.fields)
    is_list = has_type("$$this", CONTAINERS if is_cut else ["array"])
    keys = {"$cond": [{"$isArray": "$$this"}, "$$this", ["$$this"]]}
    longest = {"$max": {"$map": {"input": keys, "in": {"$bsonSize": {"k": "$$this"}}}}}
    tests = [
        {"$lte": [{"$sum": {"$map": {"input": "$$values", "in": longest}}}, KEY_FIELDS_MAX]},
        {"$lte": [{"$size": {"$filter": {"input": "$$values", "cond": is_list}}}, 1]},
    ]
    return {"$let": {"vars": {"values": values}, "in": {"$and": tests}}}
