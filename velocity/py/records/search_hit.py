"""One result of a full-text search."""

from dataclasses import dataclass
from typing import Any

from velocity._core.document import Document


@dataclass(frozen=True)
class SearchHit:
    """One result of `Collection.search`. `hit[name]` returns a field of the document.

    Attributes:
        document: The matching document.
        score: Its relevance, where higher is better. Scores are comparable only within one search.
        highlights: For each field with matching words, the passage that contains the most. It is
            escaped HTML, with those words in `<b>` tags.
    """

    document: Document
    score: float
    highlights: dict[str, str]

    @property
    def id(self) -> str:
        """The document's id."""
        return self.document.id

    def __getitem__(self, name: str) -> Any:
        return self.document[name]
