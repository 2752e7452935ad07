"""The commands find, count and aggregate."""

import argparse
import sys
from typing import Any

from velocity._core.engine import is_output
from velocity.py.api.database import VelocityDB
from velocity.py.external.backend import StorageBackend
from velocity.py.tools.cli.common.database import collection_of, open_database
from velocity.py.tools.cli.common.decimals import (
    filter_for,
    pipeline_for,
)
from velocity.py.tools.cli.common.literals import parse_argument, parse_object
from velocity.py.tools.cli.common.options import (
    add_collection,
    add_command,
    add_database,
    add_json,
    comma_separated,
)
from velocity.py.tools.cli.common.table import on_terminal
from velocity.py.tools.cli.common.values import print_json, print_result, print_rows
from velocity.py.tools.cli.common.writing import open_for_writing
from velocity.py.tools.cli.data.documents import described
from velocity.py.tools.cli.data.selection import (
    warn_of_mistakes,
)
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import json_type

TABLE_LIMIT = 100  # the default of --limit for a table
FILTER_HELP = "MongoDB-style filter as JSON (default: all documents)"


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "find",
        run_find,
        "print the documents that match a filter",
        [
            """find -d shop -c users '{"age": {"$gte": 18}}' --sort -age --limit 10""",
            """find -d shop -c users '{"city": "Oslo"}' --explain""",
        ],
        "Prints a table on a terminal, and JSON lines otherwise.",
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument("filter", nargs="?", default="{}", help=FILTER_HELP)
    parser.add_argument(
        "--sort",
        metavar="FIELDS",
        type=comma_separated,
        help="fields to sort by, with - for descending: -age,name",
    )
    parser.add_argument(
        "--fields",
        metavar="FIELDS",
        type=comma_separated,
        help="fields to print, such as name,address.city (default: all)",
    )
    parser.add_argument(
        "--limit",
        type=int,
        metavar="N",
        help=f"maximum number of documents (by default {TABLE_LIMIT} in a table, otherwise all)",
    )
    parser.add_argument(
        "--offset",
        type=int,
        metavar="N",
        default=0,
        help="skip the first N matches; a filter then requires --sort (default: 0)",
    )
    parser.add_argument(
        "--explain", action="store_true", help="print the query plan instead of the documents"
    )
    parser.add_argument("--meta", action="store_true", help="include versions and timestamps")
    add_json(parser, "output JSON lines, even on a terminal")

    parser = add_command(
        commands,
        "count",
        run_count,
        "count the documents that match a filter",
        ["""count -d shop -c users '{"city": "Oslo"}'"""],
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument("filter", nargs="?", default="{}", help=FILTER_HELP)
    add_json(parser)

    parser = add_command(
        commands,
        "aggregate",
        run_aggregate,
        "run an aggregation pipeline",
        ["""aggregate -d shop -c users '[{"$sortByCount": "$city"}]'"""],
        "Prints a table on a terminal, and JSON lines otherwise.",
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument("pipeline", help="aggregation stages as a JSON array")
    add_json(parser, "output JSON lines, even on a terminal")


def _streams(db: VelocityDB) -> bool:
    """Whether to print lines from a cursor. A server would close one while a pager waits."""
    return isinstance(db._backend, StorageBackend)


def run_find(options: argparse.Namespace) -> int:
    filter = parse_object(options.filter, "the filter")
    sort, fields = options.sort, options.fields
    with open_database(options, read_only=True) as db:
        collection = collection_of(db, options.collection)
        filter = filter_for(collection, filter)
        warn_of_mistakes(collection, filter, sort or ())
        page = {"sort": sort, "limit": options.limit, "offset": options.offset}
        if options.explain:
            print_json(collection.explain(filter, **page), indent=2)
            return 0
        if options.json or not on_terminal():
            read = collection.cursor if _streams(db) else collection.find
            for document in read(filter, fields=fields, **page):
                print_json(described(document, options.meta))
            return 0
        limit = TABLE_LIMIT if options.limit is None else options.limit
        found = collection.find(
            filter, sort=sort, limit=limit, offset=options.offset, fields=fields
        )
        leading = [described(document, options.meta) for document in found]
        rows = [each.pop("fields") for each in leading]
        print_rows(rows, fields or (), leading)
        if found.has_more:
            print(f"showing {len(rows)} of {found.total:,}. Use --limit for more", file=sys.stderr)
    return 0


def run_count(options: argparse.Namespace) -> int:
    filter = parse_object(options.filter, "the filter")
    with open_database(options, read_only=True) as db:
        collection = collection_of(db, options.collection)
        filter = filter_for(collection, filter)
        warn_of_mistakes(collection, filter)
        count = collection.count(filter)
    print_result(options, {"count": count}, count)
    return 0


def run_aggregate(options: argparse.Namespace) -> int:
    pipeline = parse_argument(options.pipeline)
    if not isinstance(pipeline, list):
        raise InputError(f"the pipeline must be a JSON array, got {json_type(pipeline)}")
    writes = any(map(is_output, pipeline))
    with open_for_writing(options) if writes else open_database(options, read_only=True) as db:
        collection = collection_of(db, options.collection)
        pipeline = pipeline_for(collection, pipeline)
        match pipeline:
            case [{"$match": dict() as filter}, *_]:
                warn_of_mistakes(collection, filter)
        table = on_terminal() and not options.json
        if _streams(db) and not table and not writes:
            for result in collection.aggregate_cursor(pipeline):
                print_json(result)
            return 0
        results = collection.aggregate(pipeline)
    if table:
        print_rows(results)
        return 0
    for result in results:
        print_json(result)
    return 0
