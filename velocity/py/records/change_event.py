"""One change of one document."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from velocity._core.document import Document

ChangeKind = Literal["insert", "update", "delete", "expire"]


@dataclass(frozen=True, slots=True)
class ChangeEvent:
    """One change of one document.

    Attributes:
        document: The document after the change, or None if it was removed.
        version: The document's version; for a removal, its last one.
        sequence: The sequence number of the batch, which increases.
        position: The position within the batch.
    """

    kind: ChangeKind
    id: str
    document: Document | None
    version: int
    sequence: int
    position: int = 0
