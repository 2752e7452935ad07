"""The searches of a transaction, which its commit repeats to detect phantoms."""

import time
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from velocity.py.external.primitives import Record
from velocity.py.external.reads import live
from velocity.py.language.arguments import Sort
from velocity.py.mongodb.reads import queries
from velocity.py.mongodb.reads.projections import Projection
from velocity.py.mongodb.reads.sorts import key_of
from velocity.py.mongodb.reads.source import METADATA, Source
from velocity.py.values.equality import copied


class Count(NamedTuple):
    """A count with its result, and the seconds that it took."""

    filter: Mapping[str, Any]
    result: int
    seconds: float

    def holds(self, source: Source) -> bool:
        return queries.count(source, self.filter) == self.result


class Find:
    """A query with the stamps and sort keys of its result, and the seconds that it took."""

    def __init__(
        self,
        filter: Mapping[str, Any],
        order: Sort,
        skip: int,
        limit: int | None,
        result: Sequence[Record],
        seconds: float,
    ) -> None:
        self.filter = copied(filter)
        self._arguments = self.filter, order, skip, limit
        self._order, self.seconds = order, seconds
        self._stamps, self._keys = _stamps(result), self._sort_keys(result)

    def holds(self, source: Source) -> bool:
        """Whether the result is still correct. MongoDB may now choose others among ties."""
        again = queries.Query(source, *self._arguments, Projection(())).find()
        if _stamps(again) == self._stamps:
            return True
        if self._sort_keys(again) != self._keys:
            return False
        return _stamps(live(source.read(list(self._stamps), METADATA))) == self._stamps

    def _sort_keys(self, records: Sequence[Record]) -> list[bytes]:
        return [key_of(each, self._order) for each in records]


class Ids:
    """The ids of all documents, which hold even if those are updated."""

    def __init__(self, source: Source) -> None:
        began = time.monotonic()
        self.result = _ids(source)
        self.seconds = time.monotonic() - began

    def holds(self, source: Source) -> bool:
        return _ids(source) == self.result


Searches = list[Count | Find | Ids]


def _ids(source: Source) -> list[str]:
    return sorted(
        record.id for record in queries.Query(source, {}, projection=Projection(())).find()
    )


def _stamps(records: Sequence[Record]) -> dict[str, int]:
    return {record.id: record.stamp for record in records}
