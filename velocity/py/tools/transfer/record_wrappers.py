"""Decides whether {"$numberDecimal": ...} in an export record is a decimal or an object.

Earlier releases exported a legacy collection without a line that describes it, and did not escape
such objects. A part that was cut from another export also lacks that line, and has decimals.
"""

from functools import partial
from typing import Any

from velocity._core.usage import advisory
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import WRAPPERS, Wrappers, without_decimals
from velocity.py.tools.transfer.schema_lines import missing_line, wrappers_after
from velocity.py.tools.transfer.target import Target


class RecordWrappers:
    """The notation of the records of each collection in the input."""

    def __init__(self, target: Target) -> None:
        self._target = target
        self._known: dict[str | None, Wrappers] = {None: WRAPPERS}  # as `scan` prints them
        self.notes: list[str] = []

    def follow(self, line: dict[str, Any]) -> None:
        """Use the notation that a schema line specifies."""
        self._known[line["collection"]] = wrappers_after(line)

    def of(self, named: str | None, destination: str) -> Wrappers:
        """Return the wrappers of a record that names a collection, or None."""
        if named not in self._known:
            notice = _reject if self._may_hold_decimals(destination) else self._report
            self._known[named] = without_decimals(partial(notice, str(named)))
        return self._known[named]

    def _may_hold_decimals(self, name: str) -> bool:
        found = self._target.find(name)
        if found is not None and not found._is_legacy:
            with advisory():  # it requires the permission to read
                return bool(list(found._unpinned().scan(limit=1)))
        return False

    def _report(self, name: str) -> None:
        note = f"$numberDecimal in the records of {name!r} is imported as an ordinary field name"
        if (note := f"{note}. {missing_line(name)}") not in self.notes:
            self.notes.append(note)


def _reject(name: str) -> None:
    raise InputError(f"$numberDecimal is ambiguous without a schema line. {missing_line(name)}")
