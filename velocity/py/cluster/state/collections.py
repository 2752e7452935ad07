"""Handles of a node's collections: those in its replica, and its local ones."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConsistencyError
from velocity.py.embedded.collection import Collection
from velocity.py.embedded.planner.plan import Plan
from velocity.py.language.arguments import Sort
from velocity.py.language.conditions import judges_documents
from velocity.py.language.id_field import ID, names_id
from velocity.py.values.clock import is_applying


def _replicated_output() -> ConsistencyError:
    return ConsistencyError(
        "$out and $merge cannot write to a replicated collection. Store the result with put_many"
    )


class ReplicaCollection(Collection):
    """A collection that only the log changes.

    The order of an index among equal keys, that of a scan, and the choice of a plan differ between
    nodes. So while the log is applied, every query breaks ties by id.
    """

    __slots__ = ()

    def _check_output(self, name: str) -> None:
        raise _replicated_output()

    def _answer(
        self, filter: Mapping[str, Any], sort: Any, order: Sort, skip: int, limit: int | None
    ) -> tuple[list[Document], int, int, Plan]:
        if not is_applying():
            return super()._answer(filter, sort, order, skip, limit)
        compiled = self._filter(filter)
        if judges_documents(filter) and not names_id(filter):
            # An expression can fail or draw random numbers: all nodes must evaluate it for the
            # same documents in the same order.
            rest = {name: it for name, it in filter.items() if not judges_documents({name: it})}
            found, keys, examined, plan = self._answer(rest, sort, order, 0, None)
            found = [each for each in found if self._matches(each, compiled)]
            return found[skip:][:limit], keys, examined, plan
        if not order and limit is None:  # faster than a sorted query
            found, keys, examined, plan = super()._answer(filter, None, (), 0, None)
            return sorted(found, key=attrgetter("id"))[skip:], keys, examined, plan
        if all(path != ID for path, _ in order):
            order = (*order, (ID, 1))
        return super()._answer(filter, order, order, skip, limit)


class LocalCollection(Collection):
    """A collection of one node only."""

    __slots__ = ("_is_replicated",)
    _is_replicated: Callable[[str], object]  # of a name; set by the node's database

    def _check_output(self, name: str) -> None:
        if self._is_replicated(name):
            raise _replicated_output()
