"""Definition: everything about a collection except its documents."""

from __future__ import annotations

from contextlib import closing
from typing import NamedTuple

from velocity._core.errors import SchemaError, UniqueError
from velocity.py.api.collection import Collection
from velocity.py.api.queue.documents import INDEXES, SETTINGS
from velocity.py.copying.options import Options
from velocity.py.copying.placement import belongs_on_one_shard
from velocity.py.embedded.evolve import first_metadata
from velocity.py.embedded.metadata import pack
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexInfo
from velocity.py.schema.definition import Schema


class Index(NamedTuple):
    name: str
    fields: tuple[str, ...]
    unique: bool
    where: bytes  # encoded, to compare exactly


class Definition(NamedTuple):
    level: Consistency
    sharded: bool
    schema: Schema | None
    indexes: dict[Index, IndexInfo]  # without those that the schema implies
    has_queue_rules: bool
    native_types: bool

    @classmethod
    def of(cls, collection: Collection) -> Definition:
        schema = collection.schema
        implied = {index["name"] for index in first_metadata(schema).get("indexes", ())}
        indexes = {
            Index(each.name, tuple(each.fields), each.unique, pack({"where": each.where})): each
            for each in collection.indexes
            if each.name not in implied
        }
        is_queue = INDEXES.keys() <= {each.name for each in indexes}
        has_queue_rules = is_queue and collection.get(SETTINGS) is not None
        level, sharded = collection.consistency, collection.shard
        return cls(level, sharded, schema, indexes, has_queue_rules, collection.native_types)

    @classmethod
    def for_copy(cls, source: Collection, options: Options) -> Definition:
        """Return the definition that the copy of a collection must have."""
        own = cls.of(source)
        name, indexes = source.name, {each.name for each in own.indexes}
        is_single = name in options.unsharded or belongs_on_one_shard(name, own.schema, indexes)
        sharded = own.sharded and not is_single
        return own._replace(level=options.consistency or own.level, sharded=sharded)

    @property
    def has_unique(self) -> bool:
        return any(each.unique for each in self.schema or ()) or any(
            each.unique for each in self.indexes
        )

    @property
    def index_count(self) -> int:
        """The number of indexes, including those that the schema implies."""
        return len(self.indexes) + len(first_metadata(self.schema).get("indexes", ()))

    def has_rules_of(self, other: Definition) -> bool:
        """Whether both have the same schema and indexes."""
        return self.schema == other.schema and self.indexes.keys() == other.indexes.keys()


def redefine(target: Collection, desired: Definition) -> None:
    """Change a collection's schema and indexes, and protect a queue's rules from older releases.

    Raises SchemaError or UniqueError if its documents violate them. In that case it is left
    without the obsolete ones, so that it accepts all documents of the source.
    """
    current = Definition.of(target)
    if current.sharded and not desired.sharded:
        target._backend.mark_unsharded(target)
    for index in current.indexes.keys() - desired.indexes.keys():
        target.drop_index(index.name)
    if current.schema != desired.schema:
        try:
            target.evolve(desired.schema)
        except (SchemaError, UniqueError):
            target.evolve(None)
            raise
    for index, info in desired.indexes.items():
        if index not in current.indexes:
            target.create_index(list(info.fields), info.unique, info.where, info.name)
    if desired.has_queue_rules:
        with closing(target._job_store()) as store:
            store.enable(f"queue {target.name!r} has stored rules, so it", False)
