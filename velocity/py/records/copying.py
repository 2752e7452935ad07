"""The progress and the result of a copy."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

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
        caught_up: Whether all changes that the source has reported are applied and verified.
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
        documents: The number of documents in their full verification. With `follow`, later
            changes are verified individually and are not included.
        written: The number of writes and deletions that this run sent to the target.
    """

    collections: list[str]
    documents: int
    written: int
