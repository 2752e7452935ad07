"""Files that other programs read: the documents of collections, each with its id in a field.

Tables have a column for each field that any document has. What a format does not have becomes text:
lists and objects as JSON, times as ISO 8601.
"""

from __future__ import annotations

import io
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
from velocity.py.cli.common.console import say
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import dump_json, to_plain
from velocity.py.cli.formats.cells import guarded
from velocity.py.cli.formats.csv_rows import writer
from velocity.py.cli.formats.extended_json import EXTENDED
from velocity.py.cli.formats.json_values import msgpack
from velocity.py.cli.formats.sqlite import quoted
from velocity.py.cli.formats.streams import needs
from velocity.py.cli.formats.yaml_files import write_list
from velocity.py.embedded.collection import Collection
from velocity.py.embedded.columns import array_of

ONE_EACH = ("csv", "tsv", "parquet", "arrow", "bson", "yaml")  # files that hold one collection

CELL_MAX = 32_767  # characters in a cell of Excel
ROWS_MAX = 1 << 20  # in a sheet of Excel, with the names
EXACT_MAX = 1 << 53  # Excel keeps all numbers as floats


def write(file: IO[bytes], format: str, collections: Sequence[Collection], id_field: str) -> None:
    if format in ("json", "msgpack", "bson"):
        pack = _packer(format)
        for collection in collections:
            for _, document in _documents(collection, id_field):
                file.write(pack(document))
    elif format in ("csv", "tsv"):
        _delimited(file, collections[0], id_field, "\t" if format == "tsv" else ",")
    elif format == "yaml":
        write_list(file, (document for _, document in _documents(collections[0], id_field)))
    elif format == "xlsx":
        _workbook(file, collections, id_field)
    elif format == "sqlite":
        _tables(file, collections, id_field)
    else:
        _columnar(file, collections[0], id_field, format)


def _documents(collection: Collection, id_field: str) -> Iterator[tuple[str, dict[str, Any]]]:
    """Each id and its fields, with the id in front, unless the field holds it already."""
    for document in collection.scan():
        fields, id = document.fields, _written_id(collection, document, id_field)
        rest = fields if id_field in fields else {id_field: id, **fields}
        yield document.id, {**rest, id_field: id}


def _written_id(collection: Collection, document: Document, id_field: str) -> Any:
    """What stands in the field for the document's id: a text, or the number that it was made of.
    Raises InputError if the document has something else there."""
    own = document.fields.get(id_field, document.id)
    if isinstance(own, float) and own.is_integer():  # as text it would be another id
        own = int(own)
    if str(own) != document.id:
        raise InputError(
            f"document {document.id!r} of {collection.name!r} has {id_field!r} of its own "
            f"({own!r}): name another field for the ids with --id-field"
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
        raise needs("--format bson", "pymongo") from None
    rounded = False

    def encode(document: dict[str, Any]) -> bytes:
        nonlocal rounded
        if not rounded and _is_finer(document):
            rounded = True
            say("velocity export: BSON keeps milliseconds: what is finer in times is cut off")
        return bson.encode(document)

    return encode


def _is_finer(value: Any) -> bool:
    """Whether there is a time in it that is no whole number of milliseconds."""
    if isinstance(value, (dict, list)):
        return any(map(_is_finer, value.values() if isinstance(value, dict) else value))
    return isinstance(value, datetime) and value.microsecond % 1000 > 0


def _names(collection: Collection, id_field: str) -> list[str]:
    names: dict[str, None] = {id_field: None}
    for _, document in _documents(collection, id_field):
        names.update(dict.fromkeys(document))
    return list(names)


def _text(value: Any) -> Any:
    """What a cell holds: a number, a text, or None."""
    if isinstance(value, datetime):
        return value.isoformat()
    if value is None or isinstance(value, (int, float, str)):
        return value
    return dump_json(value)


def _delimited(file: IO[bytes], collection: Collection, id_field: str, separator: str) -> None:
    """In UTF-8 with a byte-order mark, without which Excel takes it for a code page."""
    names = _names(collection, id_field)
    text = io.TextIOWrapper(file, "utf-8-sig", newline="")
    rows = writer(text, delimiter=separator)
    rows.writerow(map(guarded, names))
    for _, document in _documents(collection, id_field):
        rows.writerow([_cell(document.get(name)) for name in names])
    text.detach()


def _cell(value: Any) -> Any:
    if isinstance(value, bool):
        return str(value).lower()
    text = _text(value)
    if isinstance(text, float) and "." not in (short := repr(text)):
        return short.replace("e", ".0e")  # 1e+300 alone may be the name of something
    return guarded(text) if isinstance(text, str) else text


def _workbook(file: IO[bytes], collections: Sequence[Collection], id_field: str) -> None:
    try:
        import openpyxl
        from openpyxl.cell import WriteOnlyCell
        from openpyxl.utils.exceptions import IllegalCharacterError
    except ImportError:
        raise needs("--format xlsx", "openpyxl") from None
    book = openpyxl.Workbook(write_only=True)

    def cell(sheet: Any, id: str, value: Any) -> Any:
        value = _text(value)
        if isinstance(value, (int, float)) and not _is_in_excel(value):
            value = str(value)
        if not isinstance(value, str):
            return value
        if len(value) > CELL_MAX:
            raise InputError(f"document {id!r}: a cell of Excel holds {CELL_MAX} characters")
        try:
            made = WriteOnlyCell(sheet, value)
        except IllegalCharacterError:
            raise InputError(f"document {id!r}: Excel has no place for {value!r}") from None
        made.data_type = "s"  # never a formula
        return made

    try:
        for collection in collections:
            if len(collection) >= ROWS_MAX:
                raise InputError(f"{collection.name!r} has more rows than a sheet of Excel")
            sheet = book.create_sheet(re.sub(r"[\\/*?:\[\]]", " ", collection.name)[:31])
            names = _names(collection, id_field)
            sheet.append([cell(sheet, "", name) for name in names])
            for id, document in _documents(collection, id_field):
                sheet.append([cell(sheet, id, document.get(name)) for name in names])
    except InputError:
        for sheet in book.worksheets:
            sheet.close()
        raise
    book.save(file)


def _is_in_excel(number: float) -> bool:
    return math.isfinite(number) if isinstance(number, float) else abs(number) <= EXACT_MAX


def _tables(file: IO[bytes], collections: Sequence[Collection], id_field: str) -> None:
    with tempfile.NamedTemporaryFile() as made:
        base = sqlite3.connect(made.name)
        try:
            for collection in collections:
                names = _names(collection, id_field)
                table, *columns = map(quoted, (collection.name, *names))
                base.execute(
                    f"CREATE TABLE {table} ({', '.join(columns)}, PRIMARY KEY ({columns[0]}))"
                )
                marks = ", ".join("?" * len(names))
                base.executemany(
                    f"INSERT INTO {table} VALUES ({marks})",
                    (
                        [_stored(document.get(name)) for name in names]
                        for _, document in _documents(collection, id_field)
                    ),
                )
                base.commit()
        except sqlite3.Error as error:
            raise InputError(f"SQLite: {error}") from None
        finally:
            base.close()
        shutil.copyfileobj(made, file)


def _stored(value: Any) -> Any:
    return value if isinstance(value, bytes) else _text(value)


def _columnar(file: IO[bytes], collection: Collection, id_field: str, format: str) -> None:
    try:
        import pyarrow
        import pyarrow.feather
        import pyarrow.parquet
    except ImportError:
        raise needs(f"--format {format}", "pyarrow") from None
    holding = 0  # how many documents have the field
    for document in collection.scan():
        _written_id(collection, document, id_field)
        holding += id_field in document.fields
    try:
        table = collection.to_arrow()
        fits = all(_has_place(format, kind) for kind in table.schema.types)
    except QueryError:  # for one of its columns
        fits = False
    if not fits or 0 < holding < table.num_rows:  # the other ids go into the same column
        table = _with_texts(collection, id_field, format)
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


def _has_place(format: str, kind: Any) -> bool:
    """Whether a file has the type: Parquet has no objects without fields."""
    from pyarrow import types

    if format != "parquet":
        return True
    if types.is_struct(kind):
        inner = [kind.field(number).type for number in range(kind.num_fields)]
        return bool(inner) and all(_has_place(format, each) for each in inner)
    return not types.is_list(kind) or _has_place(format, kind.value_type)


def _with_texts(collection: Collection, id_field: str, format: str) -> Any:
    """The table, with texts in columns whose values the format has no common type for."""
    import pyarrow

    documents = [document for _, document in _documents(collection, id_field)]
    columns = {}
    for name in _names(collection, id_field):
        values = [document.get(name) for document in documents]
        with suppress(QueryError):
            columns[name] = array_of(pyarrow, name, values)
        if name not in columns or not _has_place(format, columns[name].type):
            columns[name] = pyarrow.array([None if v is None else _as_text(v) for v in values])
            say(f"velocity export: column {name!r} is text: {format} has no type for its values")
    return pyarrow.table(columns)


def _as_text(value: Any) -> str:
    text = _text(value)
    return text if isinstance(text, str) else dump_json(text)
