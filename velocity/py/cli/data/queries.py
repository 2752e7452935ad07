"""find, count, query: documents by what is in them."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Sequence
from typing import Any

from velocity.py.cli.common.database import collection_of, open_database
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import dump_json, load_fields, load_json, print_result
from velocity.py.cli.common.options import add_command, add_database, add_json
from velocity.py.cli.common.table import on_terminal, print_table
from velocity.py.cli.data.documents import described

SHOWN = 100  # documents on a terminal, unless --limit says otherwise
FILTER = """a filter as JSON, such as '{"age": {"$gte": 18}}' (default: all)"""


def add_commands(commands: Any) -> None:
    find = add_command(commands, "find", run_find, "print the documents that a filter describes")
    add_database(find)
    find.add_argument("collection")
    find.add_argument("filter", nargs="?", default="{}", help=FILTER)
    find.add_argument("--sort", metavar="FIELDS", help="such as -age,name")
    find.add_argument("--fields", metavar="FIELDS", help="only these, such as name,address.city")
    find.add_argument("--limit", type=int, metavar="N", help=f"most documents ({SHOWN} in a table)")
    find.add_argument("--offset", type=int, metavar="N", default=0, help="leave out the first N")
    find.add_argument("--explain", action="store_true", help="print the plan, not the documents")
    find.add_argument("--meta", action="store_true", help="version and times as well")

    count = add_command(commands, "count", run_count, "count the documents that a filter describes")
    add_database(count)
    count.add_argument("collection")
    count.add_argument("filter", nargs="?", default="{}", help=FILTER)

    query = add_command(commands, "query", run_query, "run an aggregation pipeline")
    add_database(query)
    query.add_argument("collection")
    query.add_argument("pipeline", help="""stages as JSON, such as '[{"$sortByCount": "$city"}]'""")
    add_json(count)
    for parser in (find, query):
        add_json(parser, "print JSON lines on a terminal, too")


def run_find(options: argparse.Namespace) -> int:
    filter = load_fields(options.filter)
    sort, fields = _names(options.sort), _names(options.fields)
    with open_database(options, reads=True) as db:
        collection = collection_of(db, options.collection)
        if options.explain:
            print(dump_json(collection.explain(filter, sort, options.limit), indent=2))
            return 0
        table = on_terminal() and not options.json
        limit = SHOWN if options.limit is None and table else options.limit
        found = collection.find(filter, sort, limit, options.offset, fields)
        if not table:
            for document in found:
                plain = {"id": document.id, "fields": document.fields}
                print(dump_json(described(document) if options.meta else plain))
            return 0
        rows = []
        for document in found:
            meta = described(document) if options.meta else {"id": document.id}
            rows.append({**document.fields, **meta})
        _print_rows(rows, first=["id", *([] if fields is None else fields)])
        if found.has_more:
            print(f"{len(rows)} of {found.total:,}: --limit shows more", file=sys.stderr)
    return 0


def run_count(options: argparse.Namespace) -> int:
    filter = load_fields(options.filter)
    with open_database(options, reads=True) as db:
        count = collection_of(db, options.collection).count(filter)
    print_result(options, {"count": count}, count)
    return 0


def run_query(options: argparse.Namespace) -> int:
    pipeline = load_json(options.pipeline)
    if not isinstance(pipeline, list):
        raise InputError(f"a pipeline is a JSON array of stages, not {type(pipeline).__name__}")
    stages = {name for stage in pipeline if isinstance(stage, dict) for name in stage}
    writes = stages & {"$out", "$merge"}
    with open_database(options, reads=not writes) as db:
        results = collection_of(db, options.collection).aggregate(pipeline)
    if on_terminal() and not options.json:
        _print_rows(results)
        return 0
    for result in results:
        print(dump_json(result))
    return 0


def _names(text: str | None) -> list[str] | None:
    return None if text is None else [name.strip() for name in text.split(",")]


def _print_rows(rows: Sequence[dict[str, Any]], first: Iterable[str] = ()) -> None:
    """A table of objects; a column for each field that one of them has."""
    names = list(dict.fromkeys([*first, *(name for row in rows for name in row)]))
    names = [name for name in names if any(name in row for row in rows)]
    if names:
        print_table(names, [[_cell(row, name) for name in names] for row in rows])
    else:
        print("nothing found")


def _cell(row: dict[str, Any], name: str) -> str:
    value = row.get(name)
    if isinstance(value, str):
        return value
    return dump_json(value) if name in row else ""
