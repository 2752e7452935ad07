"""AggregatingCollection: the methods of a handle that push a pipeline down."""

from collections.abc import Mapping
from typing import Any

from velocity.py.api.reads.aggregation import PipelineInput, PushedDown, as_fields
from velocity.py.language.aggregate.registry import Stage
from velocity.py.language.id_field import ID
from velocity.py.mongodb.pinning import PinningCollection, handle_of
from velocity.py.mongodb.pipelines import summaries
from velocity.py.mongodb.pipelines.division import Division
from velocity.py.mongodb.pipelines.plans import Environment
from velocity.py.mongodb.reads.cursors import repeating
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.source import Source


class AggregatingCollection(PinningCollection):
    """The base of `QueryingCollection`."""

    _join_batch = 500

    def _push_down(self, input: PipelineInput, stages: list[Stage]) -> PushedDown | None:
        return repeating(lambda: self._divide(input, stages))

    def _divide(self, input: PipelineInput, stages: list[Stage]) -> PushedDown:
        database = input.database

        def find(name: str) -> Source | None:
            other = database.existing(name)
            return None if other is None else handle_of(other)._source

        environment = Environment(database.now, find)
        division = Division(self._source, input, stages, environment)
        input.explain = division.explain
        if (pushed := division.run()) is not None:
            return pushed
        order = ((ID, 1),) if input.is_in_id_order else input.order
        query = input.filter, order, input.skip, input.limit
        database.track(documents := self._stream("aggregate", *query, division.needed_fields))
        return as_fields(documents), stages

    def _distinct(self, path: str, filter: Mapping[str, Any]) -> list[dict[str, Any]] | None:
        values = summaries.distinct(Query(self._source, filter), path)
        return None if values is None else [{ID: values}]
