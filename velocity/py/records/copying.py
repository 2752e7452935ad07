"""The progress and the result of a copy, and the name of its marker."""

from dataclasses import dataclass
from typing import Literal

MARKER = "_velocity_copy"  # a collection that the target has until its copies are finished

CopyPhase = Literal["copying", "verifying", "following", "finishing"]


@dataclass(frozen=True)
class CopyProgress:
    """The state of a copy, as passed to the `progress` function of `velocity.copy`.

    Attributes:
        phase: `"copying"` or `"verifying"` while a collection is read in full. With `follow`, it
            is `"following"` while all collections are verified and only changes remain, and
            `"finishing"` after `stop`.
        collection: The collection that is being read, or None in the last two phases.
        documents: The number of its documents read so far. In the last two phases, the number of
            changes received from the source.
        total: The number of documents in the collection, or None if counting them is expensive.
            It is never below `documents`, and equals it once the collection has been read.
        caught_up: Whether all collections are verified, and all changes that the source has
            reported are applied. The latest changes are verified later.
    """

    phase: CopyPhase
    collection: str | None
    documents: int
    total: int | None = None
    caught_up: bool = False


@dataclass(frozen=True)
class CopyReport:
    """The result of `velocity.copy`.

    Attributes:
        collections: The names of the copied collections, sorted.
        documents: The number of their documents. It is None after `follow` between two MongoDB
            databases, where counting would prolong the cut-over.
        written: The number of writes and deletions that this run sent to the target.
        deleted: The number of those deletions that removed a document which only the target had,
            as after resuming or `overwrite`. Deletions that `follow` applied are not included.
    """

    collections: list[str]
    documents: int | None
    written: int
    deleted: int = 0
