"""One result of a full-text search."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from velocity._core.document import Document


@dataclass(frozen=True)
class SearchHit:
    """A document that matches a full-text search.

    Attributes:
        score: The relevance; higher is better. Comparable only within one search.
        highlights: For each field with matching words, the passage that has the most, as escaped
            HTML with those words in <b>.
    """

    document: Document
    score: float
    highlights: dict[str, str]

    @property
    def id(self) -> str:
        return self.document.id

    def __getitem__(self, name: str) -> Any:
        return self.document[name]
