"""Implements `import_file` for typed collections."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from velocity._core.errors import SchemaError
from velocity.py.api.typed.collection import TypedCollection
from velocity.py.formats.conversion import legacy_value
from velocity.py.language.id_field import ID
from velocity.py.records.importing import ImportReport, Paths
from velocity.py.schema.coercion import stored_object
from velocity.py.schema.places import Place
from velocity.py.transfer import collection_import
from velocity.py.transfer.plan import TYPE_NAMES


def import_file(
    typed: TypedCollection[Any], path: Paths, options: Mapping[str, Any]
) -> ImportReport:
    binding = typed._binding
    if options.get("auto_id") and binding.id and not binding.has_text_ids:
        raise SchemaError(
            f"auto_id generates strings, which the id field of {typed.type.__name__} cannot "
            "hold. Pass id_field"
        )
    return collection_import.import_file(typed.untyped, path, options, _Model(typed))


class _Model:
    def __init__(self, typed: TypedCollection[Any]) -> None:
        self._typed, self._root = typed, typed._binding.root
        self.types: Mapping[str, str] = {
            name: _type_of(self._root.child(name)[1]) for name in self._root.names
        }

    def stored(self, id: str, fields: dict[str, Any]) -> dict[str, Any]:
        typed = self._typed
        declared = {name: value for name, value in fields.items() if name in self.types}
        others = {name: value for name, value in fields.items() if name not in declared}
        if str(others.get(ID)) == id:  # as in an export
            others.pop(ID, None)
        if not typed.untyped.native_types:
            others = legacy_value(others)
        stored = stored_object(self._root, declared, False) | others
        return dict(typed._binding.completed(typed.name, id, stored, typed._kept))


def _type_of(place: Place) -> str:
    """Return the column type for a field. That of a datetime depends on the data."""
    if place.element is not place or place.names:
        return "json"
    kinds = {str if issubclass(kind, str) else kind for kind in place.classes} - {type(None)}
    return (
        TYPE_NAMES.get(kinds.pop(), "auto") if len(kinds) == 1 and datetime not in kinds else "auto"
    )
