"""What an import did to the documents that it read."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

FAULTS_SHOWN = 20


class Place(NamedTuple):
    """The place of a document. number: among those of the file; line: its line, or its row or
    number, as unit says; nth: its position in the line."""

    number: int
    unit: str
    line: int
    nth: int

    def __str__(self) -> str:
        return f"{self.unit} {self.line}" + (f", document {self.nth}" if self.nth > 1 else "")


class Incoming(NamedTuple):
    """A document to store."""

    place: Place
    collection: str
    id: str
    fields: dict[str, Any]
    expiry: int  # ns since 1970; 0: never


class Tally:
    """Counts what happened to the documents that were read."""

    def __init__(self) -> None:
        self.began = 0  # stamp of the first document that was stored
        self.documents = self.repeated = self.replaced = self.kept = self.expired = 0
        self.faults = 0  # lines that --on-error skip left out
        self.damaged = ""  # the place behind which nothing could be read
        self.hidden_ids = False
        self.unit = "line"
        self._first_repeated = ""

    def count(self, batch: Iterable[Incoming], there: dict[tuple[str, str], int]) -> None:
        """there: the stamps of those that were there before the batch."""
        for each in batch:
            key = each.collection, each.id
            stamp = there.get(key)
            if self._is_repeated(stamp):
                self._repeat(each)
            else:
                self.documents += 1
                self.replaced += stamp is not None
            there[key] = -1  # by this batch

    def new(self, batch: list[Incoming], there: dict[tuple[str, str], int]) -> list[Incoming]:
        """Those of a batch whose ids are free, for --insert-only; the others are counted."""
        free = []
        for each in batch:
            key = each.collection, each.id
            if key not in there:
                free.append(each)
                there[key] = -1
            elif self._is_repeated(there[key]):
                self._repeat(each)
            else:
                self.kept += 1
        return free

    def _is_repeated(self, stamp: int | None) -> bool:
        return stamp is not None and (stamp == -1 or 0 < self.began <= stamp)

    def _repeat(self, each: Incoming) -> None:
        self.repeated += 1
        self._first_repeated = self._first_repeated or f"{each.place}, id {each.id!r}"

    def notes(self, insert_only: bool) -> list[str]:
        notes = []
        if self.repeated:
            lines = self.documents + self.repeated
            what = "were left out for" if insert_only else "took the place of"
            notes.append(
                f"{lines} {self.unit}s are {self.documents} documents: {self.repeated} {what} "
                f"an earlier one with the same id (first: {self._first_repeated})"
            )
        if self.replaced:
            notes.append(f"{self.replaced} replaced documents that the database had")
        if self.kept:
            notes.append(f"{self.kept} were left out: the database has documents with their ids")
        if self.expired:
            notes.append(f"{self.expired} were left out, since they have expired")
        if self.hidden_ids:
            notes.append(
                "queries do not reach the field '_id', which means a document's id: "
                "--id-field _id makes it the id"
            )
        if self.faults:
            notes.append(f"{self.faults} could not be taken and were left out")
        if self.damaged:
            notes.append(f"nothing behind {self.damaged} could be read: mend it and import again")
        return notes
