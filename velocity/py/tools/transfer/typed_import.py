"""Implements `import_file` and `put_arrow` for typed collections."""

import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime, time, timedelta, tzinfo
from decimal import Decimal
from enum import EnumMeta
from pathlib import PurePath
from typing import Any
from uuid import UUID

from velocity._core.document import Document
from velocity._core.engine import Scan
from velocity._core.errors import SchemaError
from velocity._core.limits import checked
from velocity.py.api.collection import Collection
from velocity.py.api.dataframes import columns
from velocity.py.api.typed.collection import TypedCollection
from velocity.py.api.writes.bulk import put_in_chunks
from velocity.py.language.id_field import ID
from velocity.py.records.importing import ImportReport, Paths
from velocity.py.schema.coercion import stored_object
from velocity.py.schema.hints import class_of, literal_values
from velocity.py.schema.places import Place
from velocity.py.schema.text_types import written
from velocity.py.tools.formats.conversion import in_zone
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import ReadOptions, TargetType
from velocity.py.tools.formats.spelling import keyword_spelling
from velocity.py.tools.transfer import collection_import
from velocity.py.tools.transfer.null_cells import NullCells
from velocity.py.tools.transfer.plan import TYPE_NAMES
from velocity.py.tools.transfer.retyping import Retyping

_SECONDS = re.compile(r"-?[0-9]+(?:\.[0-9]+)?")


def import_file(
    typed: TypedCollection[Any], path: Paths, options: Mapping[str, Any]
) -> ImportReport:
    _check_auto_id(typed, bool(options.get("auto_id")))
    return collection_import.import_file(
        typed.untyped, path, options, _Model(typed, options.get("id_field"))
    )


def put_arrow(
    typed: TypedCollection[Any],
    target: Collection,
    data: Any,
    id_field: str,
    auto_id: bool,
    timezone: str | None,
) -> int:
    _check_auto_id(typed, auto_id)
    zone = columns.fixed_zone(timezone)
    rows = columns.in_memory(typed.name, ())
    count = columns.put_arrow(rows, data, id_field, auto_id, None)
    documents = _validated(_Model(typed, id_field), checked(Scan(rows, b"", None)), zone)
    with keyword_spelling():
        validated = columns.in_memory(typed.name, documents)
    put_in_chunks(target, Scan(validated, b"", None))
    return count


def _validated(model: _Model, rows: Iterable[Document], zone: tzinfo | None) -> Iterator[Document]:
    """Convert rows as an import does: to the types of their fields, and then with the model."""
    types = {name: TargetType(type, "model") for name, type in model.types.items()}
    retyping = Retyping(ReadOptions(target_types=types), is_sheet=False)
    for row in rows:
        try:
            fields = retyping.applied(row.to_dict())
            fields = in_zone(fields, zone) if zone else fields
            yield Document(row.id, model.stored(row.id, fields, is_row=True))
        except InputError as error:
            raise SchemaError(f"document {row.id!r}: {error}") from None


def _check_auto_id(typed: TypedCollection[Any], auto_id: bool) -> None:
    if auto_id and typed._binding.id and not typed._binding.has_text_ids:
        raise SchemaError(
            f"auto_id generates strings, which the id field of {typed.type.__name__} cannot "
            "hold. Pass id_field"
        )


class _Model:
    def __init__(self, typed: TypedCollection[Any], id_field: object) -> None:
        self._typed, self._root = typed, typed._binding.root
        self.types: Mapping[str, str] = {
            name: _type_of(self._root.child(name)[1]) for name in self._root.names
        }
        self._nulls = NullCells(self._root)
        self._has_durations = any(timedelta in place.native for place in self._root.reachable)
        self._id_columns = [ID]  # of an export, which do not become fields
        if isinstance(id_field, str) and self._root.find_undeclared(id_field):
            self._id_columns.append(id_field)

    def stored(self, id: str, fields: dict[str, Any], is_row: bool) -> dict[str, Any]:
        typed = self._typed
        fields = self._without_id(id, fields)
        if self._has_durations:
            fields = _with_seconds(self._root, fields)
        if is_row:
            fields = self._nulls.omitted(fields)
        declared = {name: value for name, value in fields.items() if name in self.types}
        others = {name: value for name, value in fields.items() if name not in declared}
        given = stored_object(self._root, declared, False) | others
        return dict(typed._binding.fields(typed.name, id, given, typed._declared, False, None))

    def _without_id(self, id: str, fields: dict[str, Any]) -> dict[str, Any]:
        """Omit the columns that only hold the id. Raises InputError if one has another."""
        binding = self._typed._binding
        kept = {
            name: value
            for name, value in fields.items()
            if name in self.types or name not in self._id_columns or str(value) != id
        }
        if binding.id is None or binding.id.implicit:  # the latter may be ordinary data
            return kept
        if (own := binding.own_id(fields)) not in (None, id):
            raise InputError(
                f"{binding.id.attribute!r} is the id field of the model, and must be the "
                f"document's id, got {own!r:.80}. Pass its column as id_field"
            )
        return {name: value for name, value in kept.items() if name not in binding.id.aliases}


def _with_seconds(place: Place, value: Any) -> Any:
    """Convert the durations that a file has as text, as YAML does, to their stored decimals."""
    if type(value) is list:
        return [_with_seconds(place.element, each) for each in value]
    if type(value) is dict:
        return {name: _with_seconds(place.child(name)[1], each) for name, each in value.items()}
    if type(value) is str and place.classes == [timedelta] and _SECONDS.fullmatch(value):
        return Decimal(value)
    return value


def _type_of(place: Place) -> str:
    """Return the column type for a field. That of a datetime depends on the data."""
    if place.element is not place or place.names:
        return "json"
    types = {_type_of_class(place, kind) for hint in place.hints for kind in _classes(hint)}
    return types.pop() if len(types) == 1 else "auto"


def _classes(hint: Any) -> Iterable[Any]:
    """Return the class of a hint, or the classes of the values that it enumerates."""
    kind = class_of(hint)
    values = kind.__members__.values() if isinstance(kind, EnumMeta) else literal_values(hint)
    return {type(written(each)) for each in values if each is not None} or [kind]


def _type_of_class(place: Place, kind: Any) -> str:
    if not isinstance(kind, type) or kind is datetime:
        return "auto"
    if kind is timedelta and kind in place.native:
        return "decimal"
    if issubclass(kind, (str, UUID, time, PurePath)):
        return "string"
    return "json" if issubclass(kind, Mapping) else TYPE_NAMES.get(kind, "auto")
