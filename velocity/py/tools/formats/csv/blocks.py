"""Consecutive rows of a delimited file, held as columns."""

import re
from collections.abc import Sequence
from itertools import compress, count
from operator import not_
from typing import Any, NamedTuple


class Cells:
    """The cells of one column of a block."""

    def __init__(self, texts: Sequence[str]) -> None:
        self._texts = texts

    def texts(self) -> Sequence[str]:
        return self._texts

    def filled(self) -> int:
        """Return the number of cells that are not empty."""
        return len(self._texts) - self._texts.count("")

    def other_than(self, pattern: str) -> list[int]:
        """Return the indexes of the cells that do not match a pattern, which must match ""."""
        return list(compress(count(), map(not_, map(re.compile(pattern).fullmatch, self._texts))))

    def strings(self) -> list[Any]:
        """Return the cells, with None for the empty ones."""
        return [text or None for text in self._texts]

    def numbers(self, kind: type[int] | type[float]) -> list[Any]:
        """Convert the cells, with None for the empty ones. Raises ValueError."""
        return [kind(text) if text else None for text in self._texts]


class Block(NamedTuple):
    """Rows with the first line of each, and the approximate number of their characters."""

    lines: Sequence[int]
    columns: Sequence[Cells]
    size: int = 0

    def row(self, index: int) -> list[str]:
        return [cells.texts()[index] for cells in self.columns]

    def part(self, rows: slice) -> Block:
        return Block(self.lines[rows], [Cells(cells.texts()[rows]) for cells in self.columns])


def block_of(lines: Sequence[int], rows: Sequence[Sequence[str]], size: int) -> Block:
    return Block(lines, [Cells(column) for column in zip(*rows)], size)
