"""Definition: everything about a collection except its documents."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, NamedTuple

from velocity.py.api.queue.documents import INDEXES, SETTINGS
from velocity.py.api.registry import FIRST_METADATA, load
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexInfo
from velocity.py.schema.definition import Schema
from velocity.py.wire.values import encoded_plain

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection


def is_queue(indexes: Iterable[IndexInfo]) -> bool:
    """Return whether a collection with these indexes is a queue, or the collection of locks."""
    return INDEXES.keys() <= {index.name for index in indexes}


class Index(NamedTuple):
    """An index, in a form that compares exactly."""

    name: str
    fields: tuple[str, ...]
    unique: bool
    where: bytes  # encoded, because True == 1

    @classmethod
    def of(cls, info: IndexInfo) -> Index:
        return cls(info.name, tuple(info.fields), info.unique, encoded_plain({"where": info.where}))


class Definition(NamedTuple):
    """The description of a collection that copies and exports share."""

    level: Consistency
    sharded: bool
    schema: Schema | None
    indexes: list[IndexInfo]  # including those that the schema implies
    has_queue_rules: bool

    @classmethod
    def of(cls, collection: Collection) -> Definition:
        indexes = collection.indexes
        return cls(
            level=collection.consistency,
            sharded=collection.shard,
            schema=collection.schema,
            indexes=indexes,
            has_queue_rules=is_queue(indexes) and collection.get(SETTINGS) is not None,
        )

    @property
    def is_queue(self) -> bool:
        return is_queue(self.indexes)

    @property
    def has_unique(self) -> bool:
        has_unique_field = any(field.unique for field in self.schema or ())
        return has_unique_field or any(index.unique for index in self.indexes)

    @property
    def own_indexes(self) -> dict[Index, IndexInfo]:
        """The indexes that the schema does not imply."""
        implied = self._implied_names()
        return {Index.of(each): each for each in self.indexes if each.name not in implied}

    @property
    def index_count(self) -> int:
        """The number of indexes, including those that the schema implies."""
        return len(self.own_indexes) + len(self._implied_names())

    def has_rules_of(self, other: Definition) -> bool:
        """Whether both have the same schema and indexes."""
        return self.schema == other.schema and self.own_indexes.keys() == other.own_indexes.keys()

    def _implied_names(self) -> set[str]:
        metadata = load(FIRST_METADATA)(self.schema)
        return {index["name"] for index in metadata.get("indexes", ())}
