"""Query: the arguments of Collection.find as one object."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Query:
    """The arguments of `Collection.find` as one object, for `VelocityDB.query`.

    Attributes:
        collection: The name of the collection.
        filter: A MongoDB-style filter. An empty one matches all documents.
        sort: The sort order, such as `"-age"`. See `Collection.find`.
        limit: The maximum number of documents to return. None means no limit.
        offset: The number of matching documents to skip.
        fields: The paths to return. None returns all fields.
    """

    collection: str
    filter: Mapping[str, Any] = field(default_factory=dict)
    sort: str | Sequence[Any] | None = None
    limit: int | None = None
    offset: int = 0
    fields: Sequence[str] | None = None
