"""The commands get, put, delete and scan."""

import argparse
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NotFoundError
from velocity.py.tools.cli.common.arguments import Parser
from velocity.py.tools.cli.common.database import collection_of, open_database
from velocity.py.tools.cli.common.decimals import (
    document_for,
    filter_for,
)
from velocity.py.tools.cli.common.literals import parse_object
from velocity.py.tools.cli.common.options import (
    add_collection,
    add_command,
    add_database,
    add_json,
    add_retired,
    add_unsharded,
)
from velocity.py.tools.cli.common.values import print_json, print_result
from velocity.py.tools.cli.common.writing import collection_to_write, open_for_writing
from velocity.py.tools.cli.data.selection import (
    add_selection,
    confirm_mistakes,
    looks_like_filter,
    selected_filter,
)
from velocity.py.tools.console.descriptions import with_metadata
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.streams import standard_input


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands, "get", run_get, "print a document as JSON", ["get -d shop -c users ada --meta"]
    )
    _add_document(parser)
    parser.add_argument(
        "--meta", action="store_true", help="include the id, version and timestamps"
    )
    add_json(parser, "output the document on one line")

    parser = add_command(
        commands,
        "put",
        run_put,
        "insert or replace a document",
        [
            """put -d shop -c users ada '{"name": "Ada", "age": 36}'""",
            """put -d shop -c sessions s1 '{"user": "ada"}' --ttl 3600""",
        ],
        "Creates the database and the collection if necessary, and prints the new version.",
    )
    _add_document(parser)
    parser.add_argument("fields", help="the document as a JSON object, or - for standard input")
    parser.add_argument(
        "--ttl",
        type=float,
        metavar="SECONDS",
        help="time until the document expires (default: never)",
    )
    add_unsharded(parser)
    add_retired(parser)
    add_json(parser)

    parser = add_command(
        commands,
        "delete",
        run_delete,
        "delete one document, or all that match a filter",
        [
            "delete -d shop -c users ada",
            """delete -d shop -c users --filter '{"age": {"$lt": 18}}'""",
        ],
        "The deletion is atomic, except with --batch-size. With --filter, prints the number of "
        "documents.",
    )
    add_database(parser)
    add_collection(parser)
    add_selection(parser, "delete")
    add_json(parser)

    parser = add_command(
        commands,
        "scan",
        run_scan,
        "print documents in id order",
        ["scan -d shop -c users --prefix a --limit 10"],
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument("--prefix", help="print only ids that start with this prefix")
    parser.add_argument("--start", metavar="ID", help="lower bound of the ids, inclusive")
    parser.add_argument("--end", metavar="ID", help="upper bound of the ids, exclusive")
    parser.add_argument(
        "--limit", type=int, metavar="N", help="maximum number of documents (default: all)"
    )
    parser.add_argument("--reverse", action="store_true", help="scan in descending id order")
    parser.add_argument("--meta", action="store_true", help="include versions and timestamps")
    add_json(parser, "output JSON lines (the default)")


def _add_document(parser: Parser) -> None:
    add_database(parser)
    add_collection(parser)
    parser.add_argument("id", help="document id")


def _not_found(options: argparse.Namespace) -> NotFoundError:
    return NotFoundError(f"document {options.id!r} not found in collection {options.collection!r}")


def run_get(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        collection = collection_of(db, options.collection)
        document = collection.get(options.id)
        if document is None:
            raise _not_found(options)
        shown = with_metadata(document) if options.meta else document.fields
        print_json(shown, indent=None if options.json else 2)
    return 0


def run_put(options: argparse.Namespace) -> int:
    fields = parse_object(
        _read_standard_input() if options.fields == "-" else options.fields, "the document"
    )
    with open_for_writing(options, create=True) as db:
        collection = collection_to_write(options, db, options.collection, fields)
        fields = document_for(collection, options.id, fields)
        version = collection.put(options.id, fields, ttl=options.ttl)
    print_result(options, {"id": options.id, "version": version}, version)
    return 0


def _read_standard_input() -> str:
    try:
        return standard_input().buffer.read().decode("utf-8-sig")
    except UnicodeDecodeError as error:
        raise InputError(f"standard input must be UTF-8 text: {error.reason}") from None


def run_delete(options: argparse.Namespace) -> int:
    filter = selected_filter(options, "an id")
    with open_for_writing(options) as db:
        collection = collection_of(db, options.collection)
        if filter is not None:
            filter = filter_for(collection, filter)
            confirm_mistakes(options, collection, filter, "delete")
            count = collection.delete_where(
                filter, limit=options.limit, batch_size=options.batch_size
            )
            print_result(options, {"deleted": count}, count)
        elif collection.delete(options.id):
            print_result(options, {"deleted": 1})
        elif looks_like_filter(options.id):
            raise NotFoundError(f"{_not_found(options)}. Pass a filter with --filter")
        else:
            raise _not_found(options)
    return 0


def run_scan(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        collection = collection_of(db, options.collection)
        documents = collection.scan(
            options.prefix,
            options.start,
            options.end,
            options.reverse,
            options.limit,
        )
        for document in documents:
            print_json(described(document, options.meta))
    return 0


def described(document: Document, meta: bool) -> dict[str, Any]:
    """Return a document's id and fields, and with `meta` its version and timestamps."""
    return with_metadata(document) if meta else {"id": document.id, "fields": document.fields}
