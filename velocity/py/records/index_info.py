"""The definition of an index, and its statistics."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple


class IndexDefinition(NamedTuple):
    """The validated arguments of `Collection.create_index`.

    Attributes:
        name: The name of the index.
        fields: `(path, direction)` pairs, where the direction is 1 (ascending) or -1 (descending).
        unique: Whether the index rejects duplicate values.
        where: The filter of a partial index, or None.
    """

    name: str
    fields: list[tuple[str, int]]
    unique: bool
    where: Mapping[str, Any] | None


def signed_fields(fields: list[tuple[str, int]]) -> tuple[str, ...]:
    """Convert the fields of a definition to the form in IndexInfo."""
    return tuple(path if direction > 0 else f"-{path}" for path, direction in fields)


@dataclass(frozen=True)
class IndexInfo:
    """The definition and size of an index, as listed by `Collection.indexes`.

    Attributes:
        name: The name of the index.
        fields: The indexed paths. A leading `-` means descending order.
        unique: Whether the index rejects duplicate values.
        where: The filter of a partial index, or None.
        multikey: Whether a document may have a list in one of the indexed fields.
        entries: The number of entries.
        memory: The memory that the index uses, in bytes.
    """

    name: str
    fields: tuple[str, ...]
    unique: bool
    where: Mapping[str, Any] | None
    multikey: bool
    entries: int
    memory: int

    @property
    def bytes_per_entry(self) -> float:
        """The average memory per entry in bytes, including its key."""
        return self.memory / self.entries if self.entries else 0.0
