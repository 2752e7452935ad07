"""Writes collections as export records, or as plain documents.

An export record is {"collection": ..., "id": ..., "fields": {...}}, plus "expires" if the document
has a TTL.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any

from velocity._core.document import Document
from velocity.py.api.collection import Collection
from velocity.py.formats.errors import InputError
from velocity.py.formats.extensions import extension_of, format_of
from velocity.py.formats.json_text import to_plain
from velocity.py.formats.msgpack_values import msgpack
from velocity.py.formats.selection import Selection
from velocity.py.formats.writers import SINGLE_COLLECTION, write
from velocity.py.language.id_field import ID
from velocity.py.transfer.export_files import check_replaceable, replacing, write_sqlite
from velocity.py.transfer.progress import NoProgress, Progress
from velocity.py.transfer.schema_lines import schema_line


def export(
    collections: Sequence[Collection],
    path: str,
    *,
    format: str | None,
    filter: dict[str, Any],
    id_field: str | None,
    schemas: bool,
    progress: Callable[[str, int], Progress] = NoProgress,
) -> list[str]:
    """Write a file, or standard output for "-", and return the warnings. Raises InputError."""
    warnings = []
    if not format and not format_of(path) and extension_of(path):
        warnings.append(
            f"the extension {extension_of(path)!r} is not that of a supported format, so the file "
            "is JSON Lines. Use --format to select another"
        )
    format = format or format_of(path) or "json"
    selections = [Selection(each, filter, id_field or ID) for each in collections]
    check_replaceable(path, format, selections)
    if id_field is None and format in ("json", "msgpack"):
        bar = progress("export", sum(map(len, selections)))
        _write_records(path, selections, schemas, format == "msgpack", bar)
        return warnings
    if schemas:
        raise InputError("--schemas requires the json or msgpack format, without --id-field")
    if format in SINGLE_COLLECTION and len(selections) != 1:
        listed = ", ".join(each.name for each in collections) or "none"
        raise InputError(f"format {format} requires exactly one collection, got {listed}")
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
            for document in selection.documents():
                file.write(pack(_to_line(selection.collection.name, document, binary)))
                count += 1
                progress.show(count)
    progress.end(count)


def _to_line(collection: str, document: Document, binary: bool) -> dict[str, Any]:
    fields = {name: to_plain(value, binary) for name, value in document.fields.items()}
    line: dict[str, Any] = {"collection": collection, "id": document.id, "fields": fields}
    if document.expires is not None:
        line["expires"] = document.expires.isoformat()
    return line


def _line(document: dict[str, Any]) -> bytes:
    text = json.dumps(document, ensure_ascii=False, allow_nan=False)
    return text.encode() + b"\n"
