"""The handle of a collection in a node's replica."""

import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext
from itertools import islice
from operator import attrgetter
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import collection_checksum, set_fixed_time, track_checksum
from velocity._core.errors import ConsistencyError
from velocity.py.api.collection import Collection
from velocity.py.api.writes.attempts import Attempts
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.embedded.planner.plan import Plan
from velocity.py.external.id_lookup import plan_by_id
from velocity.py.language.arguments import Sort, any_ties
from velocity.py.language.conditions import has_document_operator
from velocity.py.language.id_field import ID, names_id
from velocity.py.values.clock import applied_time, is_applying
from velocity.py.values.sorting import in_order


def replicated_output() -> ConsistencyError:
    return ConsistencyError(
        "$out and $merge cannot write to a replicated collection. Store the result with put_many"
    )


class ReplicaCollection(EmbeddedCollection):
    """A collection that only the log changes.

    The order of an index among equal keys, that of a scan, and the choice of a plan differ between
    nodes. So the queries of calls in entries of protocol version 1 break ties by id.
    """

    __slots__ = ()

    # These use `_query`, and so write the same documents in the same order on every node.
    _write_matches = Collection._write_matches
    _insert_unless_found = Collection._insert_unless_found

    def _attempts(self, call: str, lease: float | None = None) -> Attempts:
        return Attempts(call)  # a write lock would stop the thread that applies the log

    def _check_output(self, name: str) -> None:
        raise replicated_output()

    def _one_state(
        self, others: Iterable[str] = (), idles: bool = False
    ) -> AbstractContextManager[Collection]:
        return nullcontext(self) if is_applying() else super()._one_state(others, idles)

    def checksum(self) -> int | None:
        """Return that of the documents, also of the expired ones. Call it while applying."""
        set_fixed_time(1)  # before every expiry
        try:
            track_checksum(self)
        finally:
            set_fixed_time(applied_time())
        return collection_checksum(self)

    def any_matches(
        self, filter: Mapping[str, Any], order: Sort, limit: int | None
    ) -> list[Document]:
        """Run a query in the fastest way. Ties may be in another order on each node."""
        return super()._query(filter, any_ties(order), order, 0, limit)[0]

    def _planned(
        self, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
    ) -> Iterator[Document]:
        if not is_applying():
            return super()._planned(filter, order, skip, limit)
        return iter(self._query(filter, order or None, order, skip, limit)[0])

    def _query(
        self, filter: Mapping[str, Any], sort: Any, order: Sort, skip: int, limit: int | None
    ) -> tuple[list[Document], int, int, Plan]:
        if not is_applying():
            return super()._query(filter, sort, order, skip, limit)
        compiled = self._query_filter(filter)
        if has_document_operator(filter):
            # An expression can fail or draw random numbers: all nodes must evaluate it for the
            # same documents in the same order.
            if names_id(filter):
                ids = self._matching_ids(filter, order, None if limit is None else skip + limit)
                return self._query({ID: {"$in": ids}}, sort, order, skip, limit)
            rest = {
                name: it for name, it in filter.items() if not has_document_operator({name: it})
            }
            found, keys, examined, plan = self._query(rest, sort, order, 0, None)
            found = [each for each in found if self._matches(each, compiled)]
            return found[skip:][:limit], keys, examined, plan
        if not order and limit is None:  # faster than a sorted query
            found, keys, examined, plan = super()._query(filter, None, (), 0, None)
            return in_order(found, attrgetter("id"))[skip:], keys, examined, plan
        if all(path != ID for path, _ in order):
            order = (*order, (ID, 1))
        return super()._query(filter, order, order, skip, limit)

    def _matching_ids(
        self, filter: Mapping[str, Any], order: Sort, wanted: int | None
    ) -> list[str]:
        """Evaluate a filter that refers to the id. Release 0.2.0 defines the order: by id, and
        the conditions that do not refer to it first."""
        on_id = {name: it for name, it in filter.items() if names_id({name: it})}
        rest = {name: it for name, it in filter.items() if name not in on_id}
        plan, reverse = plan_by_id(filter), order[:1] == ((ID, -1),)
        found: Iterable[Document]
        if rest and not plan.limited:
            found, rest, wanted = self._query(rest, None, (), 0, None)[0], {}, None
        elif plan.ids is None:
            found = self._backend.scan(self, plan.low, plan.high, reverse)
        else:
            by_id: Sort = ((ID, -1 if reverse else 1),)
            found = self._query({ID: {"$in": plan.ids}}, by_id, by_id, 0, None)[0]
        tests = [self._query_filter(part) for part in (rest, on_id) if part]
        ids = (each.id for each in found if all(self._matches(each, test) for test in tests))
        if wanted is None or (order and order[0][0] != ID):
            return list(ids)
        return list(islice(ids, min(wanted, sys.maxsize)))
