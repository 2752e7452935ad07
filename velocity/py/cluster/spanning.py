"""SpanningTransaction: a transaction that spans quorum, strong and eventual collections. It must
not read eventual documents.

The part that goes through the Raft log is committed first. Once it has taken effect, the node
writes the rest.
"""

from itertools import groupby

from velocity._core.errors import ConsistencyError
from velocity.py.api.backend import CONDITIONS, Op
from velocity.py.api.collection import Collection
from velocity.py.api.transactions.transaction import Transaction
from velocity.py.rpc.backend import RpcCollection


class SpanningTransaction(Transaction):
    """A transaction on a node's database."""

    def _handle(self, name: str) -> Collection:
        return self._db._handle(name)

    def _apply(self, ops: list[Op]) -> list[int]:
        """Returns no versions."""
        logged = [op for op in ops if isinstance(op[1], RpcCollection)]
        others = [op for op in ops if not isinstance(op[1], RpcCollection)]
        for kind, collection, *_ in others:
            if kind in CONDITIONS:
                raise ConsistencyError(
                    f"cannot read eventual collection {collection.name!r} in a transaction, only "
                    "write to it. Use a quorum or strong collection"
                )
        for backend, part in groupby(logged + others, lambda op: op[1]._backend):
            backend.apply(part)
        return []
