"""Case: a call, and how its work may grow with the database."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from support.growth.counts import CONSTANT


@dataclass(frozen=True)
class Case:
    """Its name is that of its method, optionally followed by a space and a variant.

    Attributes:
        call: The measured call. It takes a Dataset, and returns whether its result is right.
        linear: The counts that may be linear in the size. All others must be constant.
        bounds: Counts that grow until a batch or buffer is full, which the small size does not
            fill. Each bound is far below what the count would be without that limit.
        before: Runs first, unmeasured. `call` finds its result in the dataset's `prepared`.
        needs: As for the mark `needs`.
        indexed: Whether `linear` assumes that queries use indexes.
        destructive: Whether later cases require a new database.
    """

    call: Callable[[Any], object]
    linear: frozenset[str] = CONSTANT
    bounds: Mapping[str, int] = field(default_factory=dict)
    before: Callable[[Any], object] = lambda data: None
    needs: tuple[str, ...] = ()
    indexed: bool = False
    destructive: bool = False


def drain(results: Iterable[object]) -> int:
    """Return the number of results, and keep none."""
    return sum(1 for _ in results)
