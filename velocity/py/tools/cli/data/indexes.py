"""The index command: lists, creates and drops indexes."""

import argparse
from typing import Any

from velocity.py.tools.cli.common.database import collection_of, open_database
from velocity.py.tools.cli.common.decimals import (
    filter_for,
)
from velocity.py.tools.cli.common.literals import parse_object
from velocity.py.tools.cli.common.options import (
    add_collection,
    add_command,
    add_database,
    add_json,
    comma_separated,
)
from velocity.py.tools.cli.common.table import NUMBER, Cell, on_terminal, one_line, print_table
from velocity.py.tools.cli.common.values import print_json, print_result
from velocity.py.tools.cli.common.writing import open_for_writing
from velocity.py.tools.formats.json_arguments import load_argument
from velocity.py.tools.formats.json_text import dump_json


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "index",
        None,
        "list, create and drop indexes",
        ["index -d shop", "index create -d shop -c users city,-age"],
        "Without an action, it lists the indexes. Each action accepts -d and --connect.",
    )
    parser.set_defaults(on_database=True)
    parser.default_command = "list"
    actions = parser.add_commands("action", help="the action to run (default: list)")

    parser = add_command(actions, "list", run_list, "list indexes", ["index list -d shop -c users"])
    add_database(parser)
    add_collection(parser, "collection name (default: all)", nargs="?")
    add_json(parser, "output one JSON line per index")

    parser = add_command(
        actions,
        "create",
        run_create,
        "build an index and print its name",
        [
            "index create -d shop -c users email --unique",
            """index create -d shop -c users '{"age": -1}' --where '{"city": "Oslo"}' --name old""",
        ],
        "Writes continue during the build. Creating an identical index again does nothing.",
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument(
        "fields",
        help='fields to index, with - for descending: city,-age or age:-1 or {"age": -1}',
    )
    parser.add_argument("--unique", action="store_true", help="reject duplicate values")
    parser.add_argument(
        "--where", metavar="FILTER", help="index only the documents that match this JSON filter"
    )
    parser.add_argument("--name", help="name of the index (default: derived from the fields)")
    add_json(parser)

    parser = add_command(
        actions, "drop", run_drop, "drop an index", ["index drop -d shop -c users age_1"]
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument("index", help="index name")


def run_list(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        names = db.list_collections() if options.collection is None else [options.collection]
        indexes = [
            {
                "collection": name,
                "name": index.name,
                "fields": index.fields,
                "unique": index.unique,
                "where": index.where,
                "multikey": index.multikey,
                "entries": index.entries,
            }
            for name in names
            for index in collection_of(db, name).indexes
        ]
    if options.json:
        for index in indexes:
            print_json(index)
    elif not on_terminal():
        for index in indexes:
            print(*map(one_line, _texts(index)), index["entries"], sep="\t")
    elif indexes:
        rows: list[list[str | Cell]] = [
            [*_texts(each), Cell(f"{each['entries']:,}", NUMBER)] for each in indexes
        ]
        print_table(["collection", "index", "fields", "unique", "where", "entries"], rows)
    else:
        print("no indexes")
    return 0


def _texts(index: dict[str, Any]) -> list[str]:
    where = "" if index["where"] is None else dump_json(index["where"])
    unique = "yes" if index["unique"] else "no"
    return [index["collection"], index["name"], ",".join(index["fields"]), unique, where]


def run_create(options: argparse.Namespace) -> int:
    is_json = options.fields.lstrip().startswith(("{", "["))
    fields = (
        load_argument(options.fields)
        if is_json
        else list(map(_field, comma_separated(options.fields)))
    )
    if isinstance(fields, dict):
        fields = list(fields.items())
    where = None if options.where is None else parse_object(options.where, "--where")
    with open_for_writing(options) as db:
        collection = collection_of(db, options.collection)
        where = filter_for(collection, where)
        name = collection.create_index(fields, options.unique, where, options.name)
    print_result(options, {"name": name}, one_line(name))
    return 0


def _field(text: str) -> str | tuple[str, int]:
    name, _, direction = text.rpartition(":")
    return (name, int(direction)) if name and direction in ("1", "-1") else text


def run_drop(options: argparse.Namespace) -> int:
    with open_for_writing(options) as db:
        collection_of(db, options.collection).drop_index(options.index)
    return 0
