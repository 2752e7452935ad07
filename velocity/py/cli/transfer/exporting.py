"""The export command: writes collections as export records, or as plain documents.

An export record is {"collection": ..., "id": ..., "fields": {...}}, plus "expires" if the document
has a TTL.
"""

from __future__ import annotations

import argparse
import json
from typing import Any

from velocity._core.document import Document
from velocity.py.cli.common.arguments import one_of
from velocity.py.cli.common.console import Progress, print_notice
from velocity.py.cli.common.database import collection_of, open_database
from velocity.py.cli.common.options import add_command, add_database
from velocity.py.cli.common.skipping import SkipReport, add_skip_entry
from velocity.py.cli.transfer.export_files import check_replaceable, replacing, write_sqlite
from velocity.py.cli.transfer.schema_lines import schema_line
from velocity.py.cluster.offline import with_complete_log
from velocity.py.formats.errors import InputError
from velocity.py.formats.extensions import extension_of, format_of
from velocity.py.formats.json_text import load_fields, to_plain
from velocity.py.formats.msgpack_values import msgpack
from velocity.py.formats.readers import FORMATS
from velocity.py.formats.selection import Selection
from velocity.py.formats.writers import SINGLE_COLLECTION, write
from velocity.py.language.id_field import ID

# These can link to a file that the shell has opened for appending, which must not be replaced.
_STANDARD_OUTPUT = "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "export",
        run,
        "export collections to a file",
        [
            "export -d shop --schemas -o shop.jsonl.gz",
            "export -d shop users -o users.csv",
            """export -d shop users --filter '{"age": {"$gte": 18}}' -o adults.parquet""",
        ],
        "JSON and msgpack files contain export records, which 'velocity import' reads without "
        "further options. Other formats contain plain documents. A warning names the fields whose "
        "values the format cannot hold. In an existing SQLite database, only the exported tables "
        "are replaced.",
    )
    add_database(parser)
    parser.add_argument("collection", nargs="*", help="collections to export (all by default)")
    parser.add_argument(
        "-o",
        "--output",
        metavar="FILE",
        default="-",
        type=lambda path: "-" if path in _STANDARD_OUTPUT else path,
        help="output file; .gz, .bz2, .xz and .zst are compressed (standard output by default)",
    )
    parser.add_argument(
        "--format",
        metavar="FORMAT",
        help=f"file format: {', '.join(FORMATS)} (by default from the file name, else json)",
        **one_of(FORMATS),
    )
    parser.add_argument(
        "--filter",
        metavar="FILTER",
        default="{}",
        help="export only the documents that match this MongoDB-style filter (all by default)",
    )
    parser.add_argument(
        "--id-field",
        metavar="NAME",
        help=f"write plain documents, with the id in this field (by default {ID} in formats that "
        "have no export records)",
    )
    parser.add_argument(
        "--schemas", action="store_true", help="include schemas, consistency levels and indexes"
    )
    add_skip_entry(parser)


def run(options: argparse.Namespace) -> int:
    format = options.format or format_of(options.output) or "json"
    filter = load_fields(options.filter, "the filter")
    if not options.format and not format_of(options.output) and extension_of(options.output):
        print_notice(
            f"velocity export: the extension {extension_of(options.output)!r} is not that of a "
            "supported format, so the file is JSON Lines. Use --format to select another"
        )
    with (
        open_database(options, read_only=True) as opened,
        with_complete_log(SkipReport(options).attach(opened)) as db,
    ):
        names = list(dict.fromkeys(options.collection)) or db.list_collections()
        id_field = options.id_field or ID
        selections = [Selection(collection_of(db, name), filter, id_field) for name in names]
        check_replaceable(options.output, format, selections)
        if options.id_field is None and format in ("json", "msgpack"):
            _export(selections, options, format == "msgpack")
            return 0
        if options.schemas:
            raise InputError("--schemas requires the json or msgpack format, without --id-field")
        if format in SINGLE_COLLECTION and len(selections) != 1:
            listed = ", ".join(names) or "none"
            raise InputError(f"format {format} requires exactly one collection, got {listed}")
        if format == "sqlite":
            for warning in write_sqlite(options.output, selections):
                print_notice(f"velocity export: {warning}")
        else:
            with replacing(options.output) as file:
                write(file, format, selections)
    for name, selection in zip(names, selections):
        where = f"collection {name!r}: " if len(names) > 1 else ""
        for warning in selection.warnings():
            print_notice(f"velocity export: {where}{warning}")
    return 0


def _export(selections: list[Selection], options: argparse.Namespace, binary: bool) -> None:
    pack = msgpack().packb if binary else _line
    progress = Progress("export", sum(map(len, selections)))
    count = 0
    with replacing(options.output) as file:
        for selection in selections if options.schemas else ():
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
