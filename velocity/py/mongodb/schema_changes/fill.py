"""Applies a schema's defaults and conversions without transferring whole documents.

The writes are idempotent, and carry the generation of their schema, so the server rejects those of
an owner that was paused during a later change. The general path rewrites whatever they leave.
"""

import math
import time
from collections.abc import Sequence

from pymongo import UpdateMany, UpdateOne

from velocity._core.engine import validated_fields
from velocity.py.embedded.metadata import pack_definition
from velocity.py.external.pending import PENDING
from velocity.py.external.schema_changes import Steps, steps
from velocity.py.external.stage import Stage
from velocity.py.mongodb.client.errors import VALIDATION_FAILED, RejectedError
from velocity.py.mongodb.definitions.dependencies import depends_on, projection_for
from velocity.py.mongodb.layout import Stored, decode_record, encode_fields, encode_name
from velocity.py.mongodb.schema_changes import conditions
from velocity.py.mongodb.schema_changes.conditions import any_of, is_missing, is_mistyped
from velocity.py.mongodb.schema_changes.ranges import BY_ID, Range
from velocity.py.values.clock import commit_time

_CONVERTIBLE = "INT", "FLOAT", "DECIMAL", "TIME", "DATE", "NAIVE_TIME"


class Fill:
    """The fill of one range."""

    def __init__(self, range: Range) -> None:
        self._range, self._definition = range, range.source.definition
        metadata = self._definition.unpacked
        self._defaults = conditions.defaults_of(metadata)
        self._convertible = {
            name: {"type": each["type"]}
            for name, each in conditions.fields_of(metadata).items()
            if each["type"] in _CONVERTIBLE
        }
        mistyped = [(name, is_mistyped(name, each)) for name, each in self._convertible.items()]
        changes = mistyped + [(name, is_missing(name)) for name in self._defaults]
        self._is_mistyped = any_of(condition for _, condition in mistyped)
        self._is_unfilled = any_of(condition for _, condition in changes)

        stored, zones = encode_fields(self._defaults)
        self._values = {encode_name(n): conditions.or_default(n, stored) for n in self._defaults}
        self._zones = {
            key: {"$cond": [is_missing(name), {"$literal": zones[key]}, f"$_v.z.{key}"]}
            for name in self._defaults
            if (key := encode_name(name)) in zones
        }
        obstacles: list[Stored] = [conditions.IS_LARGE]
        for index in self._definition.indexes:
            its = [condition for name, condition in changes if depends_on(index, [name])]
            if index.unique:  # its keys need a transaction
                obstacles += its
            elif its:
                obstacles.append(conditions.may_be_unindexable(index, stored))
        self._is_simple = {"$not": [any_of(obstacles)]}

    def run(self) -> Steps:
        """Fill in what MongoDB can, and yield the records that remain."""
        if not self._defaults and not self._convertible:
            return
        try:
            if not self._definition.unpacked.get(PENDING):  # each write must be checked against it
                self._add_defaults()
                self._convert()
        except RejectedError as error:
            if error.code != VALIDATION_FAILED:
                raise
        # An update of many documents can also miss those that move to another shard.
        rest = self._range.pages(self._is_unfilled, None)
        yield from steps(list(map(decode_record, page)) for page in rest)

    def _add_defaults(self) -> None:
        if self._defaults:
            lacking = {"$and": [self._is_unfilled, {"$not": [self._is_mistyped]}, self._is_simple]}
            self._write([UpdateMany(self._range.query(lacking), self._update({}), hint=BY_ID)])

    def _convert(self) -> None:
        if not self._convertible:
            return
        schema = conditions.with_fields(self._definition.unpacked, self._convertible)
        mistyped = {"$and": [self._is_mistyped, self._is_simple]}
        for page in self._range.pages(mistyped, projection_for([], self._convertible)):
            with Stage() as stage:
                staged = stage.collection(self._definition.name, pack_definition(schema))
                updates = [
                    UpdateOne(
                        {"_id": id, "_v.m": stamp},
                        self._update(dict(validated_fields(staged, id, fields, False))),
                    )
                    for id, fields, _, _, stamp, _ in map(decode_record, page)
                ]
            self._write(updates)

    def _update(self, converted: Stored) -> list[Stored]:
        """Return the pipeline that stores converted fields and adds the missing defaults."""
        stored, zones = encode_fields(converted)
        metadata: Stored = {
            "v": {"$add": ["$_v.v", 1]},
            "m": {"$max": [commit_time(time.time_ns()), {"$add": ["$_v.m", 1]}]},
            "g": self._definition.generation,
        }
        if zones or self._zones:
            metadata["z"] = {"$mergeObjects": ["$_v.z", self._zones, {"$literal": zones}]}
        own = {"_v": {"$mergeObjects": ["$_v", metadata]}}
        parts = ["$$ROOT", self._values, {"$literal": stored}, own]
        return [{"$replaceWith": {"$mergeObjects": parts}}]

    def _write(self, updates: Sequence[UpdateOne | UpdateMany]) -> None:
        source = self._range.source
        with source.call(math.inf, writes=True):
            source.documents.bulk_write(updates, ordered=False)
