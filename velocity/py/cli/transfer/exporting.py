"""export: whole collections as lines that import reads, or as files for other programs.

A line is {"collection": ..., "id": ..., "fields": {...}}, with "expires" where the document does.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import IO, Any

from velocity._core.document import Document
from velocity.py.api.collection import Collection
from velocity.py.cli.common.console import Progress, open_stream
from velocity.py.cli.common.database import collection_of, open_database
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import to_plain
from velocity.py.cli.common.options import add_command, add_database
from velocity.py.cli.formats import FORMATS
from velocity.py.cli.formats.compressions import compressed
from velocity.py.cli.formats.extensions import format_of
from velocity.py.cli.formats.json_values import msgpack
from velocity.py.cli.formats.writers import SINGLE_COLLECTION, write
from velocity.py.cli.transfer.schema_lines import schema_line
from velocity.py.language.id_field import ID
from velocity.py.runtime.files import retry_interrupted, sync_file


def add_commands(commands: Any) -> None:
    save = add_command(commands, "export", run, "write documents to a file")
    add_database(save)
    save.add_argument("collection", nargs="*", help="default: all")
    save.add_argument("-o", "--output", metavar="FILE", default="-")
    save.add_argument("--format", choices=FORMATS, help="default: as FILE is named, or json")
    save.add_argument("--id-field", metavar="NAME", help="write the documents, their ids as NAME")
    save.add_argument("--schemas", action="store_true", help="with schemas, levels and indexes")


def run(options: argparse.Namespace) -> int:
    format = options.format or format_of(options.output) or "json"
    with open_database(options, reads=True) as db:
        names = list(dict.fromkeys(options.collection)) or db.list_collections()
        collections = [collection_of(db, name) for name in names]
        if options.id_field is None and format in ("json", "msgpack"):
            _export(collections, options, format == "msgpack")
            return 0
        if options.schemas:
            raise InputError("--schemas goes with exported lines, not with documents themselves")
        if format in SINGLE_COLLECTION and len(collections) != 1:
            there = ", ".join(names) or "none"
            raise InputError(f"--format {format} holds one collection: name it ({there})")
        with _output(options.output) as whole, compressed(whole, options.output) as file:
            write(file, format, collections, options.id_field or ID)
    return 0


def _export(collections: list[Collection], options: argparse.Namespace, binary: bool) -> None:
    pack = msgpack().packb if binary else _line
    progress = Progress("export", sum(map(len, collections)))
    count = 0
    with _output(options.output) as whole, compressed(whole, options.output) as file:
        for collection in collections if options.schemas else ():
            file.write(pack(schema_line(collection, binary)))
        for document in _exported(collections, binary):
            file.write(pack(document))
            count += 1
            progress.show(count)
    progress.end(count)


def _exported(collections: list[Collection], binary: bool) -> Iterator[dict[str, Any]]:
    for collection in collections:
        for document in collection.scan():
            yield _to_line(collection.name, document, binary)


def _to_line(collection: str, document: Document, binary: bool) -> dict[str, Any]:
    fields = {name: to_plain(value, binary) for name, value in document.fields.items()}
    line: dict[str, Any] = {"collection": collection, "id": document.id, "fields": fields}
    if document.expires is not None:
        line["expires"] = document.expires.isoformat()
    return line


def _line(document: dict[str, Any]) -> bytes:
    text = json.dumps(document, ensure_ascii=False, allow_nan=False)
    return text.encode() + b"\n"


@contextmanager
def _output(path: str) -> Iterator[IO[bytes]]:
    """The file to write, which comes into place when it is whole; a failure leaves what was there.

    Standard output, and what is no regular file (a pipe, a device), are written as they are.
    """
    if path == "-" or (os.path.exists(path) and not os.path.isfile(path)):
        with open_stream(path, "wb") as file:
            yield file
        return
    target = os.path.realpath(path)  # a link stays one
    temporary = f"{target}.{os.getpid()}.tmp"
    try:
        with open_stream(temporary, "xb", named=path) as file:
            yield file
            file.flush()
            sync_file(file.fileno(), path)
        if os.path.exists(target):
            retry_interrupted(shutil.copymode, target, temporary)
        retry_interrupted(os.replace, temporary, target)
    except BaseException:
        with suppress(OSError):
            os.unlink(temporary)
        raise
