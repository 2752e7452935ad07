"""The validated arguments of a copy."""

from collections.abc import Callable
from typing import NamedTuple

from velocity.py.records.copying import CopyProgress
from velocity.py.records.enums import Consistency

PARALLEL, PARALLEL_MAX = 4, 64  # ranges that are copied at a time


class Options(NamedTuple):
    collections: frozenset[str] | None
    unsharded: frozenset[str]
    consistency: Consistency | None
    overwrite: bool
    follow: bool
    parallel: int
    progress: Callable[[CopyProgress], object]

    def selects(self, name: str) -> bool:
        return self.collections is None or name in self.collections
