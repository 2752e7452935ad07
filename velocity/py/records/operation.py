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

    Attributes:
        kind: "insert", "put", "update", "replace" or "delete"; in `transact` also "get".
        fields: The fields to write. Not allowed for "delete" and "get".
        ttl: Seconds until the document expires. None means never; an update keeps the expiry.
        filter: Used instead of `id` to update, replace or delete up to `limit` matching documents.
            The result is their number.
        upsert: If nothing matches, insert a document, which counts as one.
        array_filters: The list elements that $[name] selects in an update.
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
        """Whether the operation needs to read documents."""
        changes = self.kind == "update" and (
            isinstance(self.fields, (list, tuple)) or has_operators(self.fields or {})
        )
        return self.kind == "get" or self.filter is not None or changes
