"""The summary of an import: how many documents were stored, replaced and skipped."""

from collections.abc import Iterable
from itertools import repeat
from typing import Any, NamedTuple

from velocity.py.tools.formats.errors import CorruptInputError
from velocity.py.tools.formats.spelling import option

ERRORS_SHOWN = 20
OWN = -1  # in place of the commit timestamp of a document that this import has written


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
        self.expired = self.invalid = 0
        self.errors: list[str] = []  # of the first invalid documents
        self.corrupt_at = ""  # the position after which the file could not be read
        self.hidden_ids = False
        self.unit = "line"
        self.forget_writes()

    def forget_writes(self) -> None:
        self.first_stamp = 0  # commit timestamp of the first document that was stored
        self.documents = self.repeated = self.replaced = self.skipped_existing = 0
        self._first_repeated = ""

    def count_error(self, position: InputPosition, error: Exception) -> None:
        self.invalid += 1
        if isinstance(error, CorruptInputError):
            self.corrupt_at = str(position)
        if self.invalid <= ERRORS_SHOWN:
            self.errors.append(f"{position}: {error}")

    def count(
        self,
        batch: list[InputDocument],
        existing: dict[tuple[str, str], int],
        insert_only: bool,
    ) -> None:
        """Count a stored batch. `existing` has the commit timestamps from before the batch."""
        if not existing and len({each.id for each in batch}) == len(batch):
            self.documents += len(batch)
            return
        for each in batch:
            key = each.collection, each.id
            stamp = existing.get(key)
            if self._is_repeated(stamp):
                self._repeat(each)
            elif insert_only and stamp is not None:
                self.skipped_existing += 1
            else:
                self.documents += 1
                self.replaced += stamp is not None
                existing[key] = OWN

    def _is_repeated(self, stamp: int | None) -> bool:
        return stamp is not None and (stamp == OWN or 0 < self.first_stamp <= stamp)

    def _repeat(self, each: InputDocument) -> None:
        self.repeated += 1
        self._first_repeated = self._first_repeated or f"{each.position}, id {each.id!r}"

    def notes(self, insert_only: bool) -> list[str]:
        notes = []
        if self.repeated:
            total = self.documents + self.repeated
            kept = "first" if insert_only else "last"
            notes.append(
                f"{self.repeated} of {total} {self.unit}s repeated an earlier id "
                f"(first: {self._first_repeated}). The {kept} document with each id was kept. To "
                f"keep all, use {option('auto_id', True)}, or {option('id_field')} for each column "
                "of a compound id"
            )
        if self.replaced:
            notes.append(f"existing documents replaced: {self.replaced}")
        if self.skipped_existing:
            notes.append(f"documents skipped because their id exists: {self.skipped_existing}")
        if self.expired:
            notes.append(f"expired documents skipped: {self.expired}")
        if self.hidden_ids:
            notes.append(
                "the imported field '_id' cannot be queried, because '_id' in a query refers to "
                f"the document's id. Use {option('id_field', '_id')} to make it the id"
            )
        if self.invalid:
            notes.append(f"invalid documents skipped: {self.invalid}")
        if self.corrupt_at:
            notes.append(
                f"the file is unreadable after {self.corrupt_at}. Repair it and import it again"
            )
        return notes
