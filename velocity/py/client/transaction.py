"""RemoteTransaction: what it has read and will write is kept here, and goes to the server at the
commit, as one batch with its conditions. No lock is held between calls."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from velocity.py.api.transaction import Op, Transaction
from velocity.py.client.scan import RemoteScan


class RemoteTransaction(Transaction):
    """A transaction on a served database."""

    _range = RemoteScan

    def _fitted(self, op: Op) -> Mapping[str, Any]:
        kind, handle, id, fields, ttl, _ = op
        fitted: Mapping[str, Any] = self._db._call(  # type: ignore[attr-defined]
            "_fitted", handle, (kind, id, fields, ttl)
        )
        return fitted
