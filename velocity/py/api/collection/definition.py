"""The definition of a collection: its name, consistency level, schema and indexes."""

# A method that passes its handle on declares `self` as the whole Collection.
# mypy: disable-error-code=misc

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.errors import ConsistencyError, SchemaError
from velocity._core.suggestions import similar
from velocity.py.api.checks.usage import changes_schema
from velocity.py.api.interface import QueryExecutor
from velocity.py.api.methods import intercepted
from velocity.py.records.enums import Consistency, choices

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.records.index_info import IndexInfo
    from velocity.py.schema.definition import Schema

Level = Consistency | str | None
Filter = Mapping[str, Any] | None
Objects = Sequence[Mapping[str, Any]]
IndexFields = str | Iterable[str | tuple[str, int]] | Mapping[str, int]


class CollectionDefinition(QueryExecutor):
    """The methods of `Collection` that read and change its definition."""

    __slots__ = ()

    @property
    @abstractmethod
    def name(self) -> str:
        """The collection's name."""

    @property
    @abstractmethod
    def _level(self) -> int:
        """The consistency level as a number: 0 local, 1 eventual, 2 quorum, 3 strong."""

    @property
    def consistency(self) -> Consistency:
        """The consistency level of all writes, and of reads that do not specify a weaker one."""
        return Consistency._of_level(self._level)

    @property
    def native_types(self) -> bool:
        """False for a collection of an earlier release that still needs `migrate_types`."""
        return not self._is_legacy

    @property
    @intercepted
    def change_count(self: Collection) -> int:
        """A counter that increases with every change to this collection."""
        return self._backend.change_count(self)

    @property
    @intercepted
    def schema(self: Collection) -> Schema | None:
        """A copy of the collection's schema, or None. Use `evolve` to change it."""
        return self._backend.schema(self)

    @changes_schema
    @intercepted
    def evolve(self: Collection, new_schema: Schema | Mapping[str, Any] | None) -> None:
        """Change the collection's schema, while it stays in use.

        Existing documents get the default values of the fields that they lack.

        Args:
            new_schema: A `Schema` or its dict form. None removes the schema.

        Raises:
            SchemaError: Existing documents violate the new schema. The message lists some of them.
                Nothing was changed, unless the message says that the schema is in effect: on an
                eventual cluster, another node can accept such a document during the change.
        """
        from velocity.py.schema.definition import schema_of

        schema = None if new_schema is None else schema_of(new_schema)
        if schema is not None and self._is_legacy:
            schema._reject_native_fields()
        self._backend.evolve(self, schema)

    @intercepted
    def migrate_types(self: Collection, types: Mapping[str, str]) -> Collection:
        """Turn on native types, and convert stored strings and numbers to them atomically.

        Writes to the collection wait meanwhile. Its existing handles and change streams then raise
        `NotFoundError`, unless it was native and nothing had to change. Documents keep their
        versions, times and expiry. The schema and the filters of partial indexes are converted.

        Args:
            types: The new type of each path: `"decimal"`, `"date"`, `"naive_time"`, `"time"`
                (aware) or `"duration"` (decimal seconds). A path passes through lists, and `*`
                stands for every field of an object. `{}` only sets the flag, and copies nothing.

        Returns:
            A new handle of the collection.

        Raises:
            SchemaError: A value cannot be converted without loss. Nothing was changed.
            UniqueError: Converted values collide in a unique index. Nothing was changed.
            ConfigError: The collection is a queue, the backend does not support native types, or
                a node of the cluster has not been upgraded.
            ConsistencyError: It is an eventual collection of a cluster.
        """
        from velocity.py.api.definitions.migration import migrate_types

        return migrate_types(self, types)

    @property
    @intercepted
    def shard(self: Collection) -> bool:
        """False if the collection belongs on one shard of a sharded MongoDB."""
        return not self._backend.is_unsharded(self)

    @property
    @intercepted
    def indexes(self: Collection) -> list[IndexInfo]:
        """The collection's indexes, in the order in which they were created."""
        return self._backend.indexes(self)

    @intercepted
    def create_index(
        self: Collection,
        fields: IndexFields,
        unique: bool = False,
        where: Filter = None,
        name: str | None = None,
    ) -> str:
        """Build an index on one or more fields.

        Concurrent writes continue during the build. Creating an identical index again does nothing.
        A missing field is indexed as None. A list is indexed by each of its elements, and a
        document may have a list in only one of the indexed fields.

        Args:
            fields: A dotted path or a list of them, such as `["state", "-priority"]`. A leading `-`
                means descending order. `[("priority", -1)]` and `{"priority": -1}` do so, too.
            unique: Reject two documents with equal values in these fields.
            where: A filter. Only matching documents are indexed (a partial index).
            name: The name of the index. By default it is derived from the fields.

        Returns:
            The name of the index.

        Raises:
            UniqueError: Existing documents have duplicate values. The message lists some of them.
                Nothing was changed.
            SchemaError: The definition is invalid, or a document cannot be indexed. Nothing was
                changed.
        """
        from velocity.py.api.definitions.indexes import index_definition

        index = index_definition(fields, unique, self._plain(where), name)
        self._backend.create_index(self, index)
        return index.name

    @intercepted
    def drop_index(self: Collection, name: str) -> None:
        """Drop an index.

        Args:
            name: The name of the index, as returned by `create_index`.

        Raises:
            NotFoundError: The index does not exist.
            SchemaError: The schema requires the index.
        """
        if isinstance(name, (list, tuple, Mapping)):
            raise SchemaError(
                f"name must be a string, got {type(name).__name__}. Pass the name that "
                "create_index returns, or one from `indexes`"
            )
        self._backend.drop_index(self, name)

    def _check_level(self, consistency: Any, write: bool) -> None:
        """Reject a consistency level that this collection cannot provide."""
        if consistency is None:
            return
        try:
            requested = Consistency(consistency)
        except ValueError:
            raise ConsistencyError(
                f"consistency must be one of {choices(Consistency)}, got {consistency!r:.80}",
                suggestions=similar(consistency, (level.value for level in Consistency)),
            ) from None
        if requested._level == self._level or (requested._level < self._level and not write):
            return
        kind, weaker = ("write to", "") if write else ("read from", " or weaker")
        raise ConsistencyError(
            f"a {kind} collection {self.name!r} requires consistency "
            f"{self.consistency.value!r}{weaker}, got {requested.value!r}"
        )
