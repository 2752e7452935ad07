"""The summary of an import: how many documents were stored, replaced and skipped."""

from collections.abc import Iterable
from itertools import repeat
from typing import Any, NamedTuple

from velocity.py.tools.formats.errors import CorruptInputError

ERRORS_SHOWN = 20


class InputPosition(NamedTuple):
    """The position of a document in its file.

    `number` counts the documents of all files. `line` is the line, row or document number,
    according to `unit`, which may start with a file name. `nth` counts the documents in a line.
    """

    number: int
    unit: str
    line: int
    nth: int

    @classmethod
    def of_rows(
        cls, numbers: Iterable[int], unit: str, lines: Iterable[int]
    ) -> list[InputPosition]:
        return list(map(tuple.__new__, repeat(cls), zip(numbers, repeat(unit), lines, repeat(1))))

    def __str__(self) -> str:
        return f"{self.unit} {self.line}" + (f", document {self.nth}" if self.nth > 1 else "")


class InputDocument(NamedTuple):
    """A document to store."""

    position: InputPosition
    collection: str
    id: str
    fields: dict[str, Any]
    expiry: int  # ns since 1970; 0: never

    @classmethod
    def of_rows(
        cls,
        positions: Iterable[InputPosition],
        collection: str,
        ids: list[str],
        rows: Iterable[dict[str, Any]],
    ) -> list[InputDocument]:
        values = zip(positions, repeat(collection), ids, rows, repeat(0))
        return list(map(tuple.__new__, repeat(cls), values))  # much faster than calling the class


class Summary:
    """Counts the outcomes of the documents that were read."""

    def __init__(self) -> None:
        self.expired = self.invalid = self.repeated = 0
        self.errors: list[str] = []  # of the first invalid documents
        self.corrupt_at = ""  # the position after which the file could not be read
        self.unit = "line"
        self.forget_writes()

    def forget_writes(self) -> None:
        self.documents = self.replaced = self.skipped_existing = 0

    def count_error(self, position: InputPosition, error: Exception) -> None:
        self.invalid += 1
        if isinstance(error, CorruptInputError):
            self.corrupt_at = str(position)
        if self.invalid <= ERRORS_SHOWN:
            self.errors.append(f"{position}: {error}")

    def count(self, documents: int, existing: int, insert_only: bool) -> None:
        """Count a stored batch, of whose documents `existing` were in the target before."""
        if insert_only:
            self.documents += documents - existing
            self.skipped_existing += existing
        else:
            self.documents += documents
            self.replaced += existing

    def notes(self) -> list[str]:
        notes = []
        if self.replaced:
            notes.append(f"existing documents replaced: {self.replaced}")
        if self.skipped_existing:
            notes.append(f"documents skipped because their id exists: {self.skipped_existing}")
        if self.expired:
            notes.append(f"expired documents skipped: {self.expired}")
        if self.invalid:
            notes.append(f"invalid documents skipped: {self.invalid}")
        if self.corrupt_at:
            notes.append(
                f"the file is unreadable after {self.corrupt_at}. Repair it and import it again"
            )
        return notes
