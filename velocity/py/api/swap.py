"""The comparison of compare_and_swap, for transactions and for backends without their own."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import SchemaError
from velocity._core.foreign import Default, plain
from velocity.py.values.equality import copied, fields_match, is_object
from velocity.py.values.ordering import is_integer


def checked_object(what: str, fields: Any, default: Default | None) -> Mapping[str, Any]:
    """Return the argument as a mapping of storable values. Of a Document these are its current
    `fields`, except that what is expected of it is what was read."""
    if isinstance(fields, Document):
        fields = fields.to_dict() if what == "expected" else fields.fields
    known: Mapping[str, Any] = plain(fields, default)
    if not is_object(known):
        raise SchemaError(f"{what}: wants an object, not {type(fields).__name__}")
    return known


class Swap:
    """The checked arguments of one compare_and_swap."""

    def __init__(
        self,
        expected: Any,
        value: Any,
        expected_version: Any,
        replace: bool,
        default: Default | None,
    ) -> None:
        self._value, self._replace = checked_object("value", value, default), replace
        self._expected = None if expected is None else checked_object("expected", expected, default)
        self._version = plain(expected_version)
        if self._version is not None and not is_integer(self._version):
            kind = type(self._version).__name__
            raise SchemaError(f"expected_version must be an int, not {kind}")

    def holds(self, document: Document | None) -> bool:
        """Whether the document is as expected."""
        if self._expected is None and not self._version:
            return document is None
        if document is None or self._version not in (None, document.version):
            return False
        return fields_match(document, self._expected or {})

    def write(self, document: Document | None) -> tuple[str, dict[str, Any]]:
        """Return the kind of the write and the complete new fields."""
        if document is None or self._replace:
            return "put" if document is None else "replace", dict(self._value)
        return "rewrite", {**copied(document.to_dict()), **self._value}


def value_of(document: Document | None) -> dict[str, Any] | None:
    """Return the `current_value` of a CASResult."""
    return None if document is None else copied(document.to_dict())
