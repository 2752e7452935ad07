"""Edit: a write of one document as an update pipeline, which MongoDB applies in one round trip.

The functions raise Unsuitable for a write that MongoDB cannot apply exactly as our engine would.
"""

from __future__ import annotations

import random
import time
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Any, NamedTuple

import bson

from velocity._core.document import Document
from velocity._core.engine import simple_update_fields
from velocity.py.language.arguments import has_operators
from velocity.py.mongodb.layout import Stored, encode_expiry, encode_fields, encode_name
from velocity.py.mongodb.writes.rules import Rules, top_level
from velocity.py.records.index_info import IndexDefinition
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.values.clock import commit_time

TTL_MAX = 1e9  # seconds; the engine decides on longer ones
EXACT_MAX = 2**52  # sums of numbers below it are equal in MongoDB, as integers and as floats
KEY_FIELDS_MAX = 500  # bytes of BSON that certainly make an index key within the engine's limit

_BOUNDS = {"$min": "$lt", "$max": "$gt"}
_EMPTY = Document("-", {})
_random = reset_on_fork(random.Random(), random.Random.seed)  # no system call for each token


class Unsuitable(Exception):
    """The write must take the general path, which also reports its errors."""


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
        metadata = {"$mergeObjects": ["$_v", own]} if self.keeps_metadata else own
        new: Stored = {"$mergeObjects": [*self.parts, {"_v": metadata}]}
        if self.guards:
            new = {"$cond": [{"$and": self.guards}, new, "$$ROOT"]}
        return [{"$replaceWith": new}], token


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


def merge(rules: Rules, id: str, fields: Any, ttl: Any, increments: Sequence[str] = ()) -> Edit:
    """Merge fields into a document. Those in `increments` are added to the existing numbers."""
    now = time.time_ns()
    changes = rules.part(id, fields)
    indexes = rules.indexes_on(changes)
    if rules.definition.unique_indexes and (
        ttl is not None or any(index.unique for index in indexes)
    ):
        raise Unsuitable
    stored, zones = encode_fields(changes)
    values: Stored = {name: {"$literal": value} for name, value in stored.items()}
    guards = [guard for index in indexes for guard in _indexable(index, stored)]
    for name in increments:
        amount = changes[name]
        if type(amount) not in (int, float) or not 0 < abs(amount) < EXACT_MAX:
            raise Unsuitable
        old = field(name)
        values[encode_name(name)] = {"$ifNull": [{"$add": [old, amount]}, amount]}
        is_small = {"$and": [{"$gt": [old, -EXACT_MAX]}, {"$lt": [old, EXACT_MAX]}]}
        guards.append({"$or": [has_type(old, ["missing"]), is_small]})
        if rules.definition.native_types:  # MongoDB would round a sum of decimals
            guards.append({"$not": [has_type(old, ["decimal"])]})
    metadata = _next_metadata(rules, now, ttl)
    if zones:
        metadata["z"] = {"$mergeObjects": ["$_v.z", {"$literal": zones}]}
    return Edit(["$$ROOT", values], metadata, True, guards, now)


def operators(rules: Rules, id: str, update: Any, ttl: Any) -> Edit:
    """Apply `$set`, `$inc`, `$min` and `$max` on top-level fields, or merge such fields."""
    edit = merge(rules, id, operands(update), ttl, list(update.get("$inc", ())))
    values = edit.parts[-1]
    for operator, better in _BOUNDS.items():
        for name, bound in update.get(operator, {}).items():
            if type(bound) not in (int, float) or bound != bound:
                raise Unsuitable
            old, new = field(name), values[encode_name(name)]
            replaces = {"$or": [has_type(old, ["missing"]), {better: [new, old]}]}
            values[encode_name(name)] = {"$cond": [replaces, new, old]}
            edit.guards.append(has_type(old, ["missing", "null", "int", "long", "double"]))
    return edit


def operands(update: Any) -> dict[str, Any]:
    """Return the operand for each field of an update that `operators` accepts."""
    if type(update) is not dict:
        raise Unsuitable
    changes: dict[str, Any] = {}
    for operator, fields in (update if has_operators(update) else {"$set": update}).items():
        some = simple_update_fields(_EMPTY, {"$set" if operator in _BOUNDS else operator: fields})
        if some is None or some.keys() & changes.keys():
            raise Unsuitable
        changes |= some
    return changes


def field(name: str) -> str:
    """Return the expression for a top-level field."""
    return "$" + encode_name(name)


def has_type(expression: Any, types: list[str]) -> Stored:
    return {"$in": [{"$type": expression}, types]}


def _next_metadata(rules: Rules, now: int, ttl: Any) -> Stored:
    metadata = {
        "v": {"$add": ["$_v.v", 1]},
        "m": {"$max": [commit_time(now), {"$add": ["$_v.m", 1]}]},
        "g": rules.definition.generation,
    }
    return metadata if ttl is None else metadata | encode_expiry(expiry(ttl, now))


def _indexable(index: IndexDefinition, changes: Mapping[str, Any]) -> list[Any]:
    """Return guards that suffice for the merged document to have a valid key in an index.

    The key must not be too long, and at most one of its fields may be a list.
    """
    names = {encode_name(top_level(path)) for path, _ in index.fields}
    changed = {name: changes[name] for name in names if name in changes}
    others = {name: f"${name}" for name in names if name not in changes}
    if not others and index.where is None:
        return []  # Rules.part has checked the whole key
    lists = sum(isinstance(value, (list, dict)) for value in changed.values())
    others_lists = [{"$toInt": has_type(each, ["array", "object"])} for each in others.values()]
    return [
        {"$lte": [{"$bsonSize": others}, KEY_FIELDS_MAX - len(bson.encode(changed))]},
        {"$lte": [{"$add": [lists, *others_lists]}, 1]},
    ]
