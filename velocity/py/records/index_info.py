"""The definition of an index, and its statistics."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple


class IndexDefinition(NamedTuple):
    """The checked arguments of create_index. Each field is a path and a direction, 1 or -1."""

    name: str
    fields: list[tuple[str, int]]
    unique: bool
    where: Mapping[str, Any] | None


def signed_fields(fields: list[tuple[str, int]]) -> tuple[str, ...]:
    """Convert the fields of a definition to the form in IndexInfo."""
    return tuple(path if direction > 0 else f"-{path}" for path, direction in fields)


@dataclass(frozen=True)
class IndexInfo:
    """One index of a collection. In `fields`, as for create_index, "-" means descending."""

    name: str
    fields: tuple[str, ...]
    unique: bool
    where: Mapping[str, Any] | None
    multikey: bool  # a document may have a list in one of the fields
    entries: int
    memory: int  # bytes

    @property
    def bytes_per_entry(self) -> float:
        """Memory per entry, including its key."""
        return self.memory / self.entries if self.entries else 0.0
