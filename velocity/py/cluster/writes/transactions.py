"""Commits a transaction that has run queries on replicated collections.

The standard implementation (api/transactions/revalidation.py) repeats the queries on the local
replica. The proposed writes then have conditions under which those results still hold when the
entry is applied. If one fails, the commit validates the queries again, finally during a pause of
their collections.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from velocity._core.document import Document
from velocity.py.api.backend import Op
from velocity.py.api.collection import Collection
from velocity.py.cluster.state.claims import key_of
from velocity.py.cluster.state.closed import deterministic_part, is_deterministic_filter
from velocity.py.cluster.state.operations import Count
from velocity.py.cluster.writes.evaluation import EffectsBackend
from velocity.py.cluster.writes.proposer import named
from velocity.py.language.arguments import sort_of


class CommitBackend(EffectsBackend):
    """The backend of one `revalidate`. Every search adds conditions to the next batch."""

    validates_reads = True

    def _forget_searches(self) -> None:
        super()._forget_searches()
        self._checks: list[Op] = []

    def _require_unchanged(self, checksum: Count) -> None:
        super()._require_unchanged(checksum)
        self._checks = [op for op in self._checks if named(op[1]) != checksum[0]]

    def _require(self, collection: Collection, documents: Sequence[Document]) -> None:
        self._checks += [("check", collection, it.id, None, None, it._stamp) for it in documents]

    def find(
        self,
        collection: Collection,
        filter: Mapping[str, Any],
        sort: Any = None,
        skip: int = 0,
        limit: int | None = None,
    ) -> list[Document]:
        end = None if limit is None else skip + limit
        found: list[Document] = self.call("find", collection, filter, sort, end).documents
        self._require(collection, found)
        searched = named(collection), deterministic_part(filter)
        if len(found) != end:
            self._searches.append((*searched, (), b""))
        elif found and (order := sort_of(sort)):
            self._searches.append((*searched, order, key_of(found[-1], order)))
        return found[skip:]

    def count(self, collection: Collection, filter: Mapping[str, Any]) -> int:
        if not is_deterministic_filter(filter):
            return len(self.find(collection, filter))
        count = super().count(collection, filter)
        self._counts.append((named(collection), filter, count))
        return count

    def scan(self, collection: Collection, low: bytes, high: bytes | None, *rest: Any) -> Any:
        count = 0
        for document in super().scan(collection, low, high, *rest):
            self._require(collection, [document])
            count += 1
            yield document
        self._counts.append((named(collection), [low, high], count))

    def _propose(self, ops: list[Op]) -> list[int]:
        return super()._propose(self._checks + ops)[len(self._checks) :]
