"""What is known of one index."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class IndexInfo:
    """One index of a collection. `fields` as create_index takes them: "-" means descending."""

    name: str
    fields: tuple[str, ...]
    unique: bool
    where: Mapping[str, Any] | None
    multikey: bool  # some document may have a list in one of the fields
    entries: int
    memory: int  # bytes

    @property
    def bytes_per_entry(self) -> float:
        """Memory for each entry, its key included."""
        return self.memory / self.entries if self.entries else 0.0
