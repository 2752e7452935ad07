"""StoredForm: converts between a dataclass and the fields of its document."""

import dataclasses
from typing import Any

from velocity._core.document import Document


class StoredForm[R]:
    """Stores each field of a dataclass under its own name, in the order of the class.

    Args:
        kind: The dataclass.
        *omitted: The fields that are not stored.
        last: The fields that are stored after the others, in this order.
    """

    def __init__(self, kind: type[R], *omitted: str, last: tuple[str, ...] = ()) -> None:
        declared = dataclasses.fields(kind)  # type: ignore[arg-type]
        self._kind = kind
        first = [field.name for field in declared if field.name not in (*omitted, *last)]
        self._names = (*first, *last)

    def fields(self, record: R, /, **values: Any) -> dict[str, Any]:
        """Return the fields to store. `values` replace those of the record, or follow them."""
        return {name: getattr(record, name) for name in self._names} | values

    def record(self, document: Document, /, **values: Any) -> R:
        """Return the record that a document holds. `values` replace or complete its fields."""
        stored = {name: document[name] for name in self._names if name not in values}
        return self._kind(**stored, **values)
