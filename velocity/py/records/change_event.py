"""One change of one document."""

from dataclasses import dataclass
from typing import Literal

from velocity._core.document import Document

ChangeKind = Literal["insert", "update", "delete", "expire"]


@dataclass(frozen=True, slots=True)
class ChangeEvent:
    """One change to one document, as yielded by a change stream.

    Attributes:
        kind: `"insert"`, `"update"`, `"delete"` or `"expire"`.
        id: The document's id.
        document: The document after the change, or None if it was removed.
        version: The document's version. For a removal, this is its last version.
        sequence: The sequence number of the atomic batch that made the change. Later batches have
            higher numbers.
        position: The position of the change within its batch.
    """

    kind: ChangeKind
    id: str
    document: Document | None
    version: int
    sequence: int
    position: int = 0
