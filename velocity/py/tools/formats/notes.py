"""Collects what a reader reports about the values that it changes."""

from collections.abc import Sequence

NOTES_MAX = 50
QUOTED_MAX = 8  # texts in one note


def quoted(texts: Sequence[str]) -> str:
    """Quote the first texts that are not blank, for a note."""
    shown = [repr(text[:60]) for each in texts if (text := each.strip())]
    return ", ".join(shown[:QUOTED_MAX] + ["..."] * (len(shown) > QUOTED_MAX))


class Remedy(str):
    """A note that names the option which converts the strings of a column."""

    column: str

    def __new__(cls, column: str, reason: str) -> Remedy:
        note = super().__new__(cls, strings_note(column, reason))
        note.column = column
        return note


def strings_note(column: str, reason: str) -> str:
    return f"column {column!r} is imported as strings because {reason}"


class Notes:
    """Appends one note per subject to a list. The subject of a note is its text by default."""

    def __init__(self, lines: list[str]) -> None:
        self._lines = lines
        self._subjects: set[object] = set()

    def add(self, text: str, subject: object = None) -> None:
        subject = subject or text
        if subject not in self._subjects and len(self._subjects) <= NOTES_MAX:
            self._subjects.add(subject)
            is_last = len(self._subjects) > NOTES_MAX
            self._lines.append("further notes about values are not shown" if is_last else text)

    def rounded(self, literal: str) -> None:
        self.add(
            f"numbers with more digits than a float can hold, such as {literal:.80}, are rounded. "
            "To keep all digits, put them in quotes",
            "rounded",
        )

    def nanoseconds(self) -> None:
        self.add("datetimes with nanoseconds are truncated to microseconds")
