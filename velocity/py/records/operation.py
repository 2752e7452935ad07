"""One operation of a batch."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from velocity._core.foreign import TimeToLive
from velocity.py.language.arguments import has_operators


@dataclass(frozen=True)
class BatchOperation:
    """One operation of `VelocityDB.batch` or `VelocityDB.transact`.

    Attributes:
        kind: `"insert"`, `"put"`, `"update"`, `"replace"` or `"delete"`. `transact` also accepts
            `"get"`.
        collection: The name of the collection.
        id: The document's id. Required unless `filter` is given.
        fields: The fields to write. An update also accepts operators or a pipeline. Not allowed for
            `"delete"` and `"get"`.
        ttl: Time to live, in seconds or as a `timedelta`. None means no expiry, except that an
            update keeps the current one.
        filter: Selects the documents to update, replace or delete, instead of `id`. The result of
            the operation is their number.
        limit: The maximum number of documents that `filter` selects. None means no limit.
        upsert: Insert a document if `filter` matches none. The result is then 1.
        array_filters: Filters that select the list elements for `$[name]` in an update's paths.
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
