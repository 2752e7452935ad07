"""The stored form, in typed collections, of types that documents do not support."""

import re
from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID


def _time_of(text: str) -> time:
    """Parse a time. Python 3.10 accepts only three or six fractional digits, and no Z."""
    text = re.sub(r"(?<=\.)[0-9]+", lambda digits: digits[0][:6].ljust(6, "0"), text)
    return time.fromisoformat(text[:-1] + "+00:00" if text.endswith("Z") else text)


# Types that are stored as strings, with their parsers.
TEXT_TYPES: dict[Any, Callable[[str], Any]] = {
    date: date.fromisoformat,
    time: _time_of,
    UUID: UUID,
    Decimal: Decimal,
}


def written(value: Any) -> Any:
    """Return the stored form of a value. Values of other types are returned unchanged."""
    if isinstance(value, (date, time)) and not isinstance(value, datetime):
        return value.isoformat()
    if isinstance(value, (set, frozenset)):
        return list(value)
    if isinstance(value, Enum):
        return value.value
    return str(value) if isinstance(value, (UUID, Decimal)) else value
