"""One result of a full-text search."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from velocity._core.document import Document


@dataclass(frozen=True)
class SearchHit:
    """A document that fits. score: higher fits better, to be compared within one search only.

    highlights: for each field with words that were sought, the part of its text with the most of
    them, as HTML: escaped, these words in <b>.
    """

    document: Document
    score: float
    highlights: dict[str, str]

    @property
    def id(self) -> str:
        return self.document.id

    def __getitem__(self, name: str) -> Any:
        return self.document[name]
