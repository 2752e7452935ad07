"""Writes collections in the formats of other programs, with each document's id in a field.

Tables have a column for every field that occurs in any document. Values that a format lacks become
strings: lists and objects as JSON, datetimes as ISO 8601.
"""

from __future__ import annotations

import math
import re
import shutil
import sqlite3
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from typing import IO, Any

from velocity._core.document import Document
from velocity._core.errors import QueryError
from velocity.py.api.collection import Collection
from velocity.py.cli.common.console import print_notice
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import dump_json, to_plain
from velocity.py.cli.formats import csv_writer
from velocity.py.cli.formats.extended_json import EXTENDED
from velocity.py.cli.formats.json_values import msgpack
from velocity.py.cli.formats.sqlite import quoted
from velocity.py.cli.formats.streams import missing_library
from velocity.py.cli.formats.yaml_files import write_list
from velocity.py.embedded.columns import array_of

SINGLE_COLLECTION = ("csv", "tsv", "parquet", "arrow", "bson", "yaml")  # one collection per file

CELL_MAX = 32_767  # characters per Excel cell
ROWS_MAX = 1 << 20  # rows per Excel sheet, including the header
EXACT_MAX = 1 << 53  # Excel stores all numbers as floats


def write(file: IO[bytes], format: str, collections: Sequence[Collection], id_field: str) -> None:
    if format in ("json", "msgpack", "bson"):
        pack = _packer(format)
        for collection in collections:
            for _, document in _documents(collection, id_field):
                file.write(pack(document))
    elif format in ("csv", "tsv"):
        names = _column_names(collections[0], id_field)
        rows = _documents(collections[0], id_field)
        csv_writer.write(file, names, rows, "\t" if format == "tsv" else ",")
    elif format == "yaml":
        write_list(file, (document for _, document in _documents(collections[0], id_field)))
    elif format == "xlsx":
        _workbook(file, collections, id_field)
    elif format == "sqlite":
        _sqlite(file, collections, id_field)
    else:
        _columnar(file, collections[0], id_field, format)


def _documents(collection: Collection, id_field: str) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield each id and its fields. The id field comes first unless the document has it."""
    for document in collection.scan():
        fields, id = document.fields, _exported_id(collection, document, id_field)
        rest = fields if id_field in fields else {id_field: id, **fields}
        yield document.id, {**rest, id_field: id}


def _exported_id(collection: Collection, document: Document, id_field: str) -> Any:
    """Return the value of the id field: the id, or the number from which it was derived.

    Raises InputError if the document has a different value in that field.
    """
    own = document.fields.get(id_field, document.id)
    if isinstance(own, float) and own.is_integer():  # "1.0" would be a different id
        own = int(own)
    if str(own) != document.id:
        raise InputError(
            f"document {document.id!r} in {collection.name!r} already has a field {id_field!r} "
            f"with a different value ({own!r:.80}). Use --id-field to export ids to another field"
        )
    return own


def _packer(format: str) -> Any:
    if format == "json":
        return lambda document: dump_json(document, taken=EXTENDED).encode() + b"\n"
    if format == "msgpack":
        pack = msgpack().packb
        return lambda document: pack(to_plain(document, True, EXTENDED))
    try:
        import bson
    except ImportError:
        raise missing_library("--format bson", "pymongo") from None
    rounded = False

    def encode(document: dict[str, Any]) -> bytes:
        nonlocal rounded
        if not rounded and _has_submilliseconds(document):
            rounded = True
            print_notice(
                "velocity export: datetimes are truncated to milliseconds, the precision of BSON"
            )
        return bson.encode(document)

    return encode


def _has_submilliseconds(value: Any) -> bool:
    """Return whether the value contains a datetime with a fraction of a millisecond."""
    if isinstance(value, (dict, list)):
        return any(map(_has_submilliseconds, value.values() if isinstance(value, dict) else value))
    return isinstance(value, datetime) and value.microsecond % 1000 > 0


def _column_names(collection: Collection, id_field: str) -> list[str]:
    names: dict[str, None] = {id_field: None}
    for _, document in _documents(collection, id_field):
        names.update(dict.fromkeys(document))
    return list(names)


def _scalar(value: Any) -> Any:
    """Convert a value to a number, a string or None."""
    if isinstance(value, datetime):
        return value.isoformat()
    if value is None or isinstance(value, (int, float, str)):
        return value
    return dump_json(value)


def _workbook(file: IO[bytes], collections: Sequence[Collection], id_field: str) -> None:
    try:
        import openpyxl
        from openpyxl.cell import WriteOnlyCell
        from openpyxl.utils.exceptions import IllegalCharacterError
    except ImportError:
        raise missing_library("--format xlsx", "openpyxl") from None
    book = openpyxl.Workbook(write_only=True)

    def cell(sheet: Any, id: str, value: Any) -> Any:
        value = _scalar(value)
        if isinstance(value, (int, float)) and not _fits_excel(value):
            value = str(value)
        if not isinstance(value, str):
            return value
        if len(value) > CELL_MAX:
            raise InputError(
                f"document {id!r}: an Excel cell can hold at most {CELL_MAX} characters, "
                f"got {len(value)}"
            )
        try:
            text_cell = WriteOnlyCell(sheet, value)
        except IllegalCharacterError:
            raise InputError(
                f"document {id!r}: Excel cannot store the control characters in {value!r:.80}"
            ) from None
        text_cell.data_type = "s"  # never a formula
        return text_cell

    try:
        for collection in collections:
            if len(collection) >= ROWS_MAX:
                raise InputError(
                    f"collection {collection.name!r} has more documents than the "
                    f"{ROWS_MAX - 1:,} that fit in an Excel sheet"
                )
            sheet = book.create_sheet(re.sub(r"[\\/*?:\[\]]", " ", collection.name)[:31])
            names = _column_names(collection, id_field)
            sheet.append([cell(sheet, "", name) for name in names])
            for id, document in _documents(collection, id_field):
                sheet.append([cell(sheet, id, document.get(name)) for name in names])
    except InputError:
        for sheet in book.worksheets:
            sheet.close()
        raise
    book.save(file)


def _fits_excel(number: float) -> bool:
    return math.isfinite(number) if isinstance(number, float) else abs(number) <= EXACT_MAX


def _sqlite(file: IO[bytes], collections: Sequence[Collection], id_field: str) -> None:
    with tempfile.NamedTemporaryFile() as temporary:
        connection = sqlite3.connect(temporary.name)
        try:
            for collection in collections:
                names = _column_names(collection, id_field)
                table, *columns = map(quoted, (collection.name, *names))
                connection.execute(
                    f"CREATE TABLE {table} ({', '.join(columns)}, PRIMARY KEY ({columns[0]}))"
                )
                marks = ", ".join("?" * len(names))
                connection.executemany(
                    f"INSERT INTO {table} VALUES ({marks})",
                    (
                        [_sqlite_value(document.get(name)) for name in names]
                        for _, document in _documents(collection, id_field)
                    ),
                )
                connection.commit()
        except sqlite3.Error as error:
            raise InputError(f"SQLite: {error}") from None
        finally:
            connection.close()
        shutil.copyfileobj(temporary, file)


def _sqlite_value(value: Any) -> Any:
    return value if isinstance(value, bytes) else _scalar(value)


def _columnar(file: IO[bytes], collection: Collection, id_field: str, format: str) -> None:
    try:
        import pyarrow
        import pyarrow.feather
        import pyarrow.parquet
    except ImportError:
        raise missing_library(f"--format {format}", "pyarrow") from None
    with_id_field = 0
    for document in collection.scan():
        _exported_id(collection, document, id_field)
        with_id_field += id_field in document.fields
    try:
        table = collection.to_arrow()
        fits = all(_supports_type(format, kind) for kind in table.schema.types)
    except QueryError:  # a column has no Arrow type
        fits = False
    if not fits or 0 < with_id_field < table.num_rows:  # the other ids share that column
        table = _table_with_string_fallback(collection, id_field, format)
    else:
        ids, *others = table.column_names
        if id_field in others:
            table = table.drop_columns([ids])
        else:
            table = table.rename_columns([id_field, *others])
    if format == "parquet":
        pyarrow.parquet.write_table(table, file)
    else:
        pyarrow.feather.write_feather(table, file)


def _supports_type(format: str, kind: Any) -> bool:
    """Return whether the format supports an Arrow type. Parquet has no empty structs."""
    from pyarrow import types

    if format != "parquet":
        return True
    if types.is_struct(kind):
        inner = [kind.field(number).type for number in range(kind.num_fields)]
        return bool(inner) and all(_supports_type(format, each) for each in inner)
    return not types.is_list(kind) or _supports_type(format, kind.value_type)


def _table_with_string_fallback(collection: Collection, id_field: str, format: str) -> Any:
    """Build the table, using strings for columns that have no common type in the format."""
    import pyarrow

    documents = [document for _, document in _documents(collection, id_field)]
    columns = {}
    for name in _column_names(collection, id_field):
        values = [document.get(name) for document in documents]
        with suppress(QueryError):
            columns[name] = array_of(pyarrow, name, values)
        if name not in columns or not _supports_type(format, columns[name].type):
            columns[name] = pyarrow.array([None if v is None else _as_string(v) for v in values])
            print_notice(
                f"velocity export: column {name!r} is exported as strings because {format} has no "
                "type that fits all of its values"
            )
    return pyarrow.table(columns)


def _as_string(value: Any) -> str:
    text = _scalar(value)
    return text if isinstance(text, str) else dump_json(text)
