"""Recognizes spreadsheet dates that have lost their format, and so have become numbers."""

import re
from datetime import date, timedelta

_DATE_NAME = re.compile(
    r"(?<![a-z])(?:date|datum|fecha|born|birth\w*|day|when)(?![a-z])|_(?:at|on)$", re.IGNORECASE
)
_HUMP = re.compile(r"(?<=[a-z])(?=[A-Z])")  # dueDate has two words

is_serial = re.compile(r" *[1-7]\d{4}(?:[.,]\d+)? *", re.ASCII).fullmatch  # 1927 or later


def is_date_name(name: str) -> bool:
    return _DATE_NAME.search(_HUMP.sub(" ", name[:200])) is not None


def serial_note(name: str, serial: str, position: str) -> str:
    """Return the note for a column that has such a number."""
    day = date(1899, 12, 30) + timedelta(int(serial[:5]))
    return (
        f"column {name!r} is imported as numbers. If they are spreadsheet dates ({serial} in "
        f"{position} would be {day}), save the column with a date format"
    )
