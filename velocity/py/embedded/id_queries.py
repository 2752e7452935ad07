"""Runs the queries of an embedded collection that filter or sort by "_id"."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import IndexGone, Scan
from velocity._core.errors import NotFoundError
from velocity._core.filter import Filter
from velocity._core.limits import checked
from velocity.py.embedded.planner.id_lookup import id_bytes, plan_by_id
from velocity.py.embedded.streams import FEW, Test, in_order
from velocity.py.language.arguments import Sort
from velocity.py.language.conditions import conditions_of, has_document_operator
from velocity.py.language.id_field import ID

if TYPE_CHECKING:
    from velocity.py.embedded.queries import EmbeddedQueries

_BEFORE_PLANNING = 64  # documents of a range that are examined in the time of making a plan
_INDEX_COST = 4  # documents of a range that are examined in the time of one match of an index


class IdQuery:
    """One execution of a validated query. It holds only the documents that it returns.

    Attributes:
        plan: The ids or the range of ids to read.
        ordered: Whether the documents are read in the requested order.
        examined: The number of documents whose id has been examined.
    """

    def __init__(self, collection: EmbeddedQueries, filter: Mapping[str, Any], order: Sort) -> None:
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
        found = self._walk(wanted if self.ordered else None, sort=True)
        if self.ordered:
            return found
        return in_order(self._collection, found, self._order, wanted, self._passes)

    def count(self) -> int:
        plan = self.plan
        if not self._walks:
            return sum(1 for _ in self.documents(None))
        if plan.ids is None and not self._tests:
            return sum(1 for _ in checked(Scan(self._collection, plan.low, plan.high, ids=True)))
        return sum(1 for _ in self._walk(None, sort=False))

    def _passes(self, document: Document) -> bool:
        self.examined += 1
        return not self._tests or all(test(document) for test in self._tests)

    def _walk(self, wanted: int | None, sort: bool) -> Iterator[Document]:
        """Return the matches among the plan's ids, in id order if `sort` is set."""
        plan, reverse = self.plan, self._order[:1] == ((ID, -1),)
        if plan.ids is not None:
            return filter(self._passes, checked(self._read(plan.ids[:: -1 if reverse else 1])))
        scan = checked(Scan(self._collection, plan.low, plan.high, reverse))
        if not plan.rest:
            return filter(self._passes, scan)
        return self._scan_or_index(iter(scan), reverse, wanted, sort)

    def _read(self, ids: list[str]) -> Iterator[Document]:
        for at in range(0, len(ids), FEW):
            some = [id for id in ids[at : at + FEW] if 0 < len(id_bytes(id)) <= 1024]
            yield from (each for each in self._collection.get_many(some) if each is not None)

    def _scan_or_index(
        self, scan: Iterator[Document], reverse: bool, wanted: int | None, sort: bool
    ) -> Iterator[Document]:
        """Scan the range until that has cost as much as an index on the other conditions would,
        then find the remaining matches with that index. The size of a range is not known before.
        """
        for document in islice(scan, _BEFORE_PLANNING):
            if self._passes(document):
                yield document
        if self.examined < _BEFORE_PLANNING:
            return
        budget = self._scan_budget()
        for document in islice(scan, budget):
            if self._passes(document):
                yield document
        if budget is None or self.examined < _BEFORE_PLANNING + budget:
            return
        last = id_bytes(document.id)
        low, high = (self.plan.low, last) if reverse else (last + b"\0", self.plan.high)

        def remains(document: Document) -> bool:
            id = id_bytes(document.id)
            return low <= id and (high is None or id < high) and self._passes(document)

        order: Sort = ((ID, -1 if reverse else 1),) if sort else ()
        yield from self._collection._planned(self.plan.rest, order, wanted, remains)

    def _scan_budget(self) -> int | None:
        """Return the cost of the best index in scanned documents, or None if none can be used."""
        rest = self.plan.rest
        if has_document_operator(rest):  # $expr could fail on a document outside the range
            return None
        try:
            plan = self._collection._planner().plan(rest, conditions_of(rest), (), None)
        except (IndexGone, NotFoundError):
            return None
        return None if plan.kind == "scan" else plan.estimate * _INDEX_COST


def _test_with_id(filter: Mapping[str, Any]) -> Test:
    matches = Filter(filter).matches
    if list(filter) == [ID]:
        return lambda document: matches({ID: document.id})
    return lambda document: matches({**document.to_dict(), ID: document.id})
