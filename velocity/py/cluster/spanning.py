"""Transactions over quorum, strong and eventual collections together, for steps that read no
eventual documents.

The part that the log judges goes first. When it has taken effect, the node writes the eventual
part.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.errors import ConsistencyError
from velocity.py.api.transaction import Op, Transaction
from velocity.py.client.collection import RemoteCollection
from velocity.py.client.transaction import RemoteTransaction

if TYPE_CHECKING:
    from velocity.py.cluster.database import ClusterDatabase


class Spanning:
    """What a transaction asks of a database and its engine."""

    def __init__(self, db: ClusterDatabase) -> None:
        self._engine = self
        self.default = db._engine.default
        self.collection = db.collection
        self._call = db._replicated._call
        self._parts = db._replicated._engine, db._eventual._engine

    def apply(self, ops: Iterable[Op]) -> list[int]:
        """As Engine.apply, but for the versions: there are none."""
        ops = list(ops)
        logged = [op for op in ops if isinstance(op[1], RemoteCollection)]
        others = [op for op in ops if not isinstance(op[1], RemoteCollection)]
        for kind, collection, *_ in others:
            if kind in ("check", "unchanged", "unwritten"):
                raise ConsistencyError(
                    f"collection {collection.name!r} is eventual: a transaction only writes there"
                )
        for engine, part in zip(self._parts, (logged, others), strict=True):
            if part:
                engine.apply(part)
        return []


class SpanningTransaction(RemoteTransaction):
    """db: a Spanning."""

    def _fitted(self, op: Op) -> Mapping[str, Any]:
        if isinstance(op[1], RemoteCollection):
            return super()._fitted(op)
        return Transaction._fitted(self, op)
