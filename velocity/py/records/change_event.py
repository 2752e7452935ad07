"""One change of one document."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from velocity._core.document import Document

ChangeKind = Literal["insert", "update", "delete", "expire"]


@dataclass(frozen=True, slots=True)
class ChangeEvent:
    """One change of one document.

    document: as it is after the change, None when it is gone. version: the document's; of one that
    is gone, the last it had. sequence: of the batch, rising; position: within the batch, rising.
    """

    kind: ChangeKind
    id: str
    document: Document | None
    version: int
    sequence: int
    position: int = 0
