"""The stored form, in typed collections, of types that documents do not support."""

from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

# Types that are stored as strings, with their parsers.
TEXT_TYPES: dict[Any, Callable[[str], Any]] = {
    date: date.fromisoformat,
    time: time.fromisoformat,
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
