"""One operation of a batch."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from velocity._core.foreign import TimeToLive
from velocity.py.language.operators import has_operators


@dataclass(frozen=True)
class BatchOperation:
    """One operation of a batch or of `transact`.

    kind: "insert", "put", "update", "replace", "delete"; in `transact` also "get". fields: not for
    delete and get. ttl: seconds until the document expires; None: it does not (an update keeps it).

    filter, in place of the id: update, replace or delete all documents that match, at most `limit`
    of them; the result is their number. upsert: if none matches, insert one, which counts.
    array_filters: which elements of lists $[name] means in an update.
    """

    kind: str
    collection: str
    id: str | None = None
    fields: Any = None  # a document, or for an update also operators or a pipeline
    ttl: TimeToLive | None = None
    filter: Mapping[str, Any] | None = None
    limit: int | None = None
    upsert: bool = False
    array_filters: Sequence[Mapping[str, Any]] | None = None

    @property
    def reads(self) -> bool:
        """Whether what it does depends on documents."""
        changes = self.kind == "update" and (
            isinstance(self.fields, (list, tuple)) or has_operators(self.fields or {})
        )
        return self.kind == "get" or self.filter is not None or changes
