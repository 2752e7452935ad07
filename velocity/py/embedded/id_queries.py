"""Runs the queries of an embedded collection that filter or sort by "_id"."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import Scan
from velocity._core.filter import Filter
from velocity._core.limits import checked
from velocity.py.embedded.planner.id_lookup import id_bytes, plan_by_id
from velocity.py.embedded.streams import FEW, Test, in_order
from velocity.py.language.arguments import Sort
from velocity.py.language.id_field import ID

if TYPE_CHECKING:
    from velocity.py.embedded.queries import Queries


class IdQuery:
    """One execution of a validated query. It holds only the documents that it returns.

    Attributes:
        plan: The ids or the range of ids to read.
        ordered: Whether the documents are read in the requested order.
        examined: The number of documents whose id has been examined.
    """

    def __init__(self, collection: Queries, filter: Mapping[str, Any], order: Sort) -> None:
        self._collection, self._order = collection, order
        self.plan = plan = plan_by_id(filter)
        self._walks = plan.ids is not None or plan.limited or not plan.rest
        self.ordered = not order or (order[0][0] == ID and self._walks)
        self.examined = 0
        self._tests: list[Test] = []
        if self._walks and plan.rest:
            rest = collection._filter(plan.rest)
            self._tests.append(lambda document: collection._matches(document, rest))
        on_id = {name: each for name, each in filter.items() if name not in plan.rest}
        if on_id and not plan.exact:
            self._tests.append(_test_with_id(on_id))

    def documents(self, wanted: int | None) -> Iterator[Document]:
        """Return the matches in order. The caller reads at most `wanted` of them."""
        if not self._walks:
            return self._collection._planned(self.plan.rest, self._order, wanted, self._passes)
        found = filter(self._passes, checked(self._by_id()))
        if self.ordered:
            return found
        return in_order(self._collection, found, self._order, wanted, self._passes)

    def count(self) -> int:
        plan = self.plan
        if plan.ids is None and self._walks and not self._tests:
            return sum(1 for _ in checked(Scan(self._collection, plan.low, plan.high, ids=True)))
        return sum(1 for _ in self.documents(None))

    def _passes(self, document: Document) -> bool:
        self.examined += 1
        return not self._tests or all(test(document) for test in self._tests)

    def _by_id(self) -> Iterator[Document]:
        plan, reverse = self.plan, self._order[:1] == ((ID, -1),)
        if plan.ids is None:
            yield from Scan(self._collection, plan.low, plan.high, reverse)
            return
        ids = plan.ids[::-1] if reverse else plan.ids
        for at in range(0, len(ids), FEW):
            some = [id for id in ids[at : at + FEW] if 0 < len(id_bytes(id)) <= 1024]
            yield from (each for each in self._collection.get_many(some) if each is not None)


def _test_with_id(filter: Mapping[str, Any]) -> Test:
    matches = Filter(filter).matches
    if list(filter) == [ID]:
        return lambda document: matches({ID: document.id})
    return lambda document: matches({**document.to_dict(), ID: document.id})
