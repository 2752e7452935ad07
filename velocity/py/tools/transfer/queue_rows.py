"""The documents of a queue in the formats that have no export records.

Those formats change values, and a worker needs its job exactly. So each row has the document's
export record as JSON in one more field, from which an import restores it.
"""

import json
from collections.abc import Iterator
from itertools import count, takewhile
from typing import Any

from velocity.py.api.queue.recognition import queue_fields
from velocity.py.tools.formats.column_names import RECORD
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.excel.workbooks import CELL_MAX
from velocity.py.tools.formats.json_text import WRAPPERS
from velocity.py.tools.formats.limits import DOCUMENT_MAX
from velocity.py.tools.formats.selection import Row, Selection
from velocity.py.tools.formats.tabular.cells import text_of
from velocity.py.tools.transfer.records import expiry_of, fields_of, record_of
from velocity.py.tools.transfer.summary import InputDocument

_REPEATED_MAX = DOCUMENT_MAX // 3  # characters of a record. A larger one fits a row only once


class QueueSelection(Selection):
    """The documents of a queue, each with its export record."""

    def rows(self) -> Iterator[Row]:
        for document in self.documents():
            record = record_of(self.collection.name, document)
            id = {self.id_field: self._exported_id(document)}
            text = json.dumps(record, ensure_ascii=False)
            is_large = len(text) > _REPEATED_MAX
            fields = {"state": document.get("state")} if is_large else document.fields
            yield document.id, {**id, **fields, **id, RECORD: text}

    def warn(self, field: str, id: str | None, effect: str) -> None:
        """Record only what affects the id field, which an import reads before the record."""
        if field == self.id_field:
            super().warn(field, id, effect)


class QueueSheetSelection(QueueSelection):
    """In Excel, a long record continues in more cells. Other long values are omitted."""

    def rows(self) -> Iterator[Row]:
        for id, row in super().rows():
            text = row.pop(RECORD)
            if len(text) > CELL_MAX:
                row = {name: each for name, each in row.items() if len(text_of(each)) <= CELL_MAX}
            parts = (text[at : at + CELL_MAX] for at in range(0, len(text), CELL_MAX))
            yield id, row | dict(zip(_record_columns(), parts))


def _record_columns() -> Iterator[str]:
    yield RECORD
    yield from (f"{RECORD}_{number}" for number in count(2))


def restored(row: InputDocument) -> InputDocument:
    """Return the document of a queue that a plain document stands for, or else that itself."""
    document = _recorded(row) if isinstance(row.fields.get(RECORD), str) else None
    if document is not None:
        return document
    fields = queue_fields(row.id, row.fields)
    return row if fields is None else row._replace(fields=fields)


def _recorded(row: InputDocument) -> InputDocument | None:
    """Return the document in a row's record, or None if it is not that of a queue."""
    try:
        parts = takewhile(bool, (row.fields.get(name, "") for name in _record_columns()))
        record: dict[str, Any] = json.loads("".join(parts))
        fields = fields_of(record["fields"], WRAPPERS)
        if queue_fields(record["id"], fields) is None:
            return None
        return row._replace(id=record["id"], fields=fields, expiry=expiry_of(record.get("expires")))
    except InputError, AttributeError, LookupError, RecursionError, TypeError, ValueError:
        return None  # a field of another program
