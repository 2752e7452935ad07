"""AggregatingCollection: the methods of a handle that push a pipeline down."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any

from velocity.py.api.aggregation import PipelineInput, PushedDown, as_fields
from velocity.py.api.collection import Collection
from velocity.py.language.aggregate.registry import Stage
from velocity.py.language.id_field import ID
from velocity.py.mongodb.pipelines import summaries
from velocity.py.mongodb.pipelines.division import Division
from velocity.py.mongodb.pipelines.plans import Environment
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.source import Source
from velocity.py.storage.handle import StorageCollection

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


class AggregatingCollection(StorageCollection):
    """The base of `QueryingCollection`."""

    _backend: MongoBackend
    _join_batch = 500

    @cached_property
    def _siblings(self) -> dict[str, Collection]:
        return {}

    def _sibling(self, name: str) -> Collection:
        """As in `db[name]`, a name that has just been resolved needs no round trip."""
        known = self._siblings.pop(name, None)
        if known is None or not self._backend.definitions.is_leased(known._number, name):
            known = super()._sibling(name)
        self._siblings[name] = known
        return known

    def _push_down(self, input: PipelineInput, stages: list[Stage]) -> PushedDown | None:
        database, source_of = input.database, self._backend.source_of

        def find(name: str) -> Source | None:
            other = database.existing(name)
            return None if other is None else source_of(other)

        environment = Environment(database.has_native, database.now, find)
        division = Division(source_of(self), input, stages, environment)
        input.explain = division.explain
        if (pushed := division.run()) is not None:
            return pushed
        order = ((ID, 1),) if input.is_in_id_order else input.order
        query = input.filter, order, input.skip, input.limit
        database.track(documents := self._stream("aggregate", *query, division.needed_fields))
        return as_fields(documents), stages

    def _distinct(self, path: str, filter: Mapping[str, Any]) -> list[dict[str, Any]] | None:
        values = summaries.distinct(Query(self._backend.source_of(self), filter), path)
        return None if values is None else [{ID: values}]
