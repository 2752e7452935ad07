"""Writes plain documents, with each id in a field, in the formats of other programs."""

from collections.abc import Sequence
from typing import IO, Any

from velocity.py.tools.formats import bson_files, yaml_files
from velocity.py.tools.formats.arrow import writer as columnar_writer
from velocity.py.tools.formats.csv import writer as csv_writer
from velocity.py.tools.formats.excel import writer as excel_writer
from velocity.py.tools.formats.extended_json import WRAPPER_NAMES
from velocity.py.tools.formats.json_text import dump_json, to_plain
from velocity.py.tools.formats.msgpack_values import msgpack
from velocity.py.tools.formats.selection import Selection

WITH_TABLES = ("sqlite", "xlsx")  # the formats that keep several collections apart


def write(file: IO[bytes], format: str, selections: Sequence[Selection]) -> None:
    """Write any format but SQLite. Each selection records the values that it cannot hold."""
    if format in ("json", "msgpack"):
        _objects(file, selections[0], format)
    elif format in ("csv", "tsv"):
        csv_writer.write(file, selections[0], "\t" if format == "tsv" else ",")
    elif format == "bson":
        bson_files.write(file, selections[0])
    elif format == "yaml":
        yaml_files.write(file, selections[0])
    elif format == "xlsx":
        excel_writer.write(file, selections)
    else:
        columnar_writer.write(file, selections[0], format)


def _objects(file: IO[bytes], selection: Selection, format: str) -> None:
    packer = msgpack().Packer() if format == "msgpack" else None

    def pack(fields: dict[str, Any]) -> Any:
        if packer is not None:
            return packer.pack(to_plain(fields, True, WRAPPER_NAMES))
        return dump_json(fields, taken=WRAPPER_NAMES).encode() + b"\n"

    for _, fields in selection.rows():
        file.write(pack(fields))
