"""Writes collections as export records, or as plain documents."""

import json
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from velocity._core.errors import SchemaError
from velocity._core.usage import warn_application
from velocity.py.api.collection import Collection
from velocity.py.api.definitions.definition import is_queue
from velocity.py.api.reads.one_state import one_state
from velocity.py.language.id_field import ID
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.extensions import extension_of, format_of
from velocity.py.tools.formats.msgpack_values import msgpack
from velocity.py.tools.formats.readers import FORMATS
from velocity.py.tools.formats.selection import Selection
from velocity.py.tools.formats.spelling import keyword_spelling, option
from velocity.py.tools.formats.writers import WITH_TABLES, write
from velocity.py.tools.transfer.export_files import check_replaceable, replacing, write_sqlite
from velocity.py.tools.transfer.progress import NoProgress, Progress
from velocity.py.tools.transfer.queue_rows import QueueSelection, QueueSheetSelection
from velocity.py.tools.transfer.records import record_of
from velocity.py.tools.transfer.schema_lines import decimals_line, schema_line

_WITH_RECORDS = "json", "msgpack"  # the formats that have export records


class Exported(NamedTuple):
    documents: int
    warnings: list[str]


def export_file(
    collection: Collection,
    path: Any,
    format: str | None,
    filter: Mapping[str, Any] | None,
    id_field: str | None,
    schemas: bool,
) -> int:
    """Implement Collection.export_file."""
    if not isinstance(path, (str, os.PathLike)):
        raise SchemaError(f"path must be a string or a path, got {type(path).__name__}")
    if format not in (None, *FORMATS):
        raise SchemaError(f"format must be one of {', '.join(FORMATS)}, got {format!r:.80}")
    if not isinstance(id_field, str | None):
        raise SchemaError(f"id_field must be a string, got {type(id_field).__name__}")
    path = os.path.abspath(os.path.expanduser(path))
    filter = collection._plain_filter(filter) or {}
    try:
        with keyword_spelling():
            done = export(
                [collection],
                path,
                format=format,
                filters=[filter],
                id_field=id_field,
                schemas=schemas,
            )
    except InputError as error:
        raise SchemaError(str(error)) from None
    for warning in done.warnings:
        warn_application(warning)
    return done.documents


def export(
    collections: Sequence[Collection],
    path: str,
    *,
    format: str | None,
    filters: Sequence[Mapping[str, Any]],
    id_field: str | None,
    schemas: bool,
    progress: Callable[[str, int | None], Progress] = NoProgress,
) -> Exported:
    """Write one state of the collections to a file, or to "-" for standard output.

    `filters` has one filter for each collection. Raises InputError.
    """
    if not format and not format_of(path) and extension_of(path):
        raise InputError(
            f"the extension {extension_of(path)!r} is not that of a supported format. Use "
            f"{option('format')} with one of {', '.join(FORMATS)}"
        )
    warnings = []
    format = format or format_of(path) or "json"
    with one_state(collections) as state:
        selections = [
            _selection(state[each.name], format, filter, id_field)
            for each, filter in zip(collections, filters, strict=True)
        ]
        check_replaceable(path, format, selections)
        if id_field is None and format in _WITH_RECORDS:
            # Counting the matches would run the query twice, once with no position to resume from.
            total = None if any(filters) else sum(each._estimated_count() for each in collections)
            bar = progress("export", total)
            _write_records(path, selections, schemas, format == "msgpack", bar)
        elif schemas:
            raise InputError(
                f"{option('schemas', True)} requires the json or msgpack format, without "
                f"{option('id_field')}"
            )
        else:
            warnings = _write_documents(path, format, selections)
    return Exported(sum(each.count for each in selections), warnings)


def _selection(
    collection: Collection, format: str, filter: Mapping[str, Any], id_field: str | None
) -> Selection:
    kind = Selection
    if format not in _WITH_RECORDS and is_queue(collection.indexes):
        kind = QueueSheetSelection if format == "xlsx" else QueueSelection
    return kind(collection, filter, id_field or ID)


def _write_documents(path: str, format: str, selections: list[Selection]) -> list[str]:
    """Write plain documents, and return the warnings."""
    if format not in WITH_TABLES and len(selections) != 1:
        listed = ", ".join(each.collection.name for each in selections) or "none"
        plain = f" with {option('id_field')}" if format in _WITH_RECORDS else ""
        raise InputError(f"format {format}{plain} requires exactly one collection, got {listed}")
    warnings = []
    if format == "sqlite":
        warnings += write_sqlite(path, selections)
    else:
        with replacing(path) as file:
            write(file, format, selections)
    for selection in selections:
        where = f"collection {selection.collection.name!r}: " if len(selections) > 1 else ""
        warnings += [where + warning for warning in selection.warnings()]
    return warnings


def _write_records(
    path: str, selections: list[Selection], schemas: bool, binary: bool, progress: Progress
) -> None:
    pack = msgpack().packb if binary else _line
    count = 0
    with replacing(path) as file:
        for selection in selections if schemas else ():
            file.write(pack(schema_line(selection.collection, binary)))
        for selection in selections:
            name = selection.collection.name
            is_announced = schemas and not selection.collection._rejects_native
            for document in selection.documents():
                record = pack(record_of(name, document, binary))
                if not is_announced and b"$numberDecimal" in record:
                    is_announced = True
                    file.write(pack(decimals_line(name)))
                file.write(record)
                count += 1
                progress.show(count)
    progress.end(count)


def _line(document: dict[str, Any]) -> bytes:
    text = json.dumps(document, ensure_ascii=False, allow_nan=False)
    return text.encode() + b"\n"
