"""The documents that export writes, the types in their fields, and warnings about lost values."""

import struct
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import IO, Any

from velocity._core.document import Document
from velocity.py.api.collection import Collection
from velocity.py.api.dataframes.shapes import Bounds, Shape
from velocity.py.language.id_field import ID
from velocity.py.platform.temporary import temporary_directory
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import option
from velocity.py.wire.values import decode_value, encode_value

FIELDS_SHOWN = 10  # in one warning
_SIZE = struct.Struct("<I")  # precedes each row in a table's file

Row = tuple[str, dict[str, Any]]  # an id, and the fields including the id field

# Readers of Arrow and Parquet limit the depth of a schema. More names suggest a map, whose keys
# are data.
BOUNDS = Bounds(depth=30, fields=1000)


class Selection:
    """The documents of a collection that match a filter."""

    def __init__(self, collection: Collection, filter: Mapping[str, Any], id_field: str) -> None:
        self.collection = collection
        self.id_field = id_field
        self.count = 0  # of the documents that have been read
        self._filter = filter
        self._effects: dict[str, dict[str, str | None]] = {}  # the first id of each field
        self._general: dict[str, None] = {}

    def documents(self) -> Iterator[Document]:
        """Yield the documents in id order."""
        for document in self._matches():
            self.count += 1
            yield document

    def _matches(self) -> Iterator[Document]:
        if not self._filter:
            # Without an end, the scan would follow a writer of ascending ids for ever.
            for last in list(self.collection.scan(reverse=True, limit=1)):
                yield from self.collection.scan(end=last.id)
                yield last
            return
        with self.collection.cursor(self._filter, sort=ID) as cursor:
            yield from cursor

    def rows(self) -> Iterator[Row]:
        """Yield plain documents. The id field comes first unless the document has it."""
        kind = None
        for document in self.documents():
            fields, id = document.fields, self._exported_id(document)
            kind = kind or type(id)
            if type(id) is not kind:
                effect = "import requires ids of one type, but strings and integers are mixed"
                self.warn(self.id_field, document.id, effect)
            if document.expires is not None:
                self.add_warning(
                    "expiry times are not exported. To keep them, export JSON or msgpack without "
                    f"{option('id_field')}"
                )
            rest = fields if self.id_field in fields else {self.id_field: id, **fields}
            yield document.id, {**rest, self.id_field: id}

    @contextmanager
    def table(self) -> Iterator[Table]:
        """Provide the rows as a table, which has a column for every field of any document."""
        with tempfile.TemporaryFile(dir=temporary_directory()) as file:
            table = Table(self.rows(), self.id_field, file)
            for name in table.shape.optional_fields():
                self.warn(name, None, "missing fields are exported as null")
            yield table

    def warn(self, field: str, id: str | None, effect: str) -> None:
        """Record that a field would not be imported unchanged. `id` is an affected document."""
        self._effects.setdefault(effect, {}).setdefault(field, id)

    def add_warning(self, warning: str) -> None:
        """Record a complete warning."""
        self._general[warning] = None

    def warnings(self) -> list[str]:
        """Return one line for each effect, with the fields that it applies to."""
        lines = [f"{effect}: {_listed(fields)}" for effect, fields in self._effects.items()]
        return [*lines, *self._general]

    def _exported_id(self, document: Document) -> Any:
        """Return the value of the id field: the id, or the number from which it was derived.

        Raises InputError if the document has a different value in that field.
        """
        own = document.fields.get(self.id_field, document.id)
        if isinstance(own, float) and own.is_integer():  # "1.0" would be a different id
            own = int(own)
            self.warn(self.id_field, document.id, "ids that are floats are exported as integers")
        if type(own) not in (str, int) or str(own) != document.id:
            raise InputError(
                f"document {document.id!r} in {self.collection.name!r} already has a field "
                f"{self.id_field!r} with a different value ({own!r:.80}). Use "
                f"{option('id_field')} to export ids to another field"
            )
        return own


class Table:
    """Rows and the shapes of their columns.

    The rows are kept in a file, because a second scan could find fields that have no column.
    """

    def __init__(self, rows: Iterator[Row], id_field: str, file: IO[bytes]) -> None:
        self.shape = Shape(BOUNDS)
        self.columns = self.shape.fields
        self.columns[id_field] = Shape(BOUNDS)
        self._file = file
        for row in rows:
            self.shape.add_fields(row[1])
            encoded = encode_value(list(row))
            file.write(_SIZE.pack(len(encoded)) + encoded)
        self.size = file.tell()  # approximate, in bytes

    def __len__(self) -> int:
        return self.shape.objects

    def rows(self) -> Iterator[Row]:
        self._file.seek(0)
        for _ in range(len(self)):
            (size,) = _SIZE.unpack(self._file.read(_SIZE.size))
            id, fields = decode_value(self._file.read(size))
            yield id, fields


def _listed(fields: dict[str, str | None]) -> str:
    shown = list(fields.items())[:FIELDS_SHOWN]
    text = ", ".join(f"{name!r:.80}" for name, _ in shown)
    if len(fields) > len(shown):
        text += f" and {len(fields) - len(shown)} more"
    first = "" if shown[0][1] is None else f" (first in document {shown[0][1]!r:.80})"
    return f"{'field' if len(fields) == 1 else 'fields'} {text}{first}"
