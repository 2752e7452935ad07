"""Query: the arguments of Collection.find as one object."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Query:
    """The arguments of Collection.find as one object, for VelocityDB.query."""

    collection: str
    filter: Mapping[str, Any] = field(default_factory=dict)
    sort: str | Sequence[Any] | None = None
    limit: int | None = None
    offset: int = 0
    fields: Sequence[str] | None = None
