"""Numbers the repeated names of columns, so that each column becomes a field."""

from bisect import bisect_left
from collections.abc import Sequence

from velocity.py.tools.formats.notes import quoted
from velocity.py.tools.formats.spelling import option

RECORD = "_record"  # the column in which the export of a queue has each document's export record


def unique_names(names: Sequence[str]) -> list[str]:
    """Return the names, with a suffix such as _2 for each repetition.

    A numbered name is never that of another column, nor of an object that dotted names form.
    """
    ordered = sorted(names)
    numbers: dict[str, int] = {}  # the last that each name has received
    unique = []
    for name in names:
        number = numbers.get(name, 0) + 1
        while number > 1 and _is_taken(f"{name}_{number}", ordered):
            number += 1
        numbers[name] = number
        unique.append(name if number == 1 else f"{name}_{number}")
    return unique


def _is_taken(name: str, ordered: list[str]) -> bool:
    """Return whether a sorted list has a name, or a dotted name below it."""

    def first_from(text: str) -> str:
        at = bisect_left(ordered, text)
        return ordered[at] if at < len(ordered) else ""

    return first_from(name) == name or first_from(f"{name}.").startswith(f"{name}.")


def numbering_notes(names: Sequence[str], unique: Sequence[str]) -> list[str]:
    """Return a note that lists the numbered names, if there are any."""
    numbered = [new for old, new in zip(names, unique, strict=True) if new != old]
    if not numbered:
        return []
    return [
        f"columns that repeat a name are imported as {quoted(numbered)}. To name them, use "
        f"{option('rename')}"
    ]
