"""The commands collections, migrate-types, rename and drop."""

import argparse
from typing import Any

from velocity._core.plurals import counted
from velocity.py.tools.cli.common.console import confirm
from velocity.py.tools.cli.common.database import collection_of, open_database
from velocity.py.tools.cli.common.options import add_collection, add_command, add_database, add_json
from velocity.py.tools.cli.common.table import NUMBER, Cell, on_terminal, print_table
from velocity.py.tools.cli.common.values import print_json
from velocity.py.tools.cli.common.writing import open_for_writing
from velocity.py.tools.console.descriptions import describe_collection


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands, "collections", run_collections, "list the collections", ["collections -d shop"]
    )
    add_database(parser)
    add_json(parser, "output one JSON line per collection, with its schema and indexes")

    parser = add_command(
        commands,
        "migrate-types",
        run_migrate_types,
        "convert a collection to native decimals and dates",
        ["migrate-types -d shop -c orders lines.net=decimal due=date"],
        "The change is atomic, and writes to the collection wait for it. Running programs must "
        "then get new handles of the collection. Without paths, no value is converted.",
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument(
        "types",
        nargs="*",
        default=[],
        type=_path_and_type,
        metavar="PATH=TYPE",
        help="field to convert: to decimal, date, naive_time, time or duration",
    )

    parser = add_command(
        commands,
        "rename",
        run_rename,
        "rename a collection",
        ["rename -d shop -c users customers"],
        "The documents and indexes are not copied. The new name must not be in use.",
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument("new_name", help="new name of the collection")

    parser = add_command(
        commands,
        "drop",
        run_drop,
        "drop a collection and all its documents",
        ["drop -d shop -c users --yes"],
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")


def run_collections(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        descriptions = [describe_collection(db.collection(name)) for name in db.list_collections()]
    if options.json:
        for each in descriptions:
            print_json(each)
    elif not on_terminal():
        for each in descriptions:
            print(each["name"])
    elif descriptions:
        rows = [
            [
                each["name"],
                Cell(f"{each['documents']:,}", NUMBER),
                each["consistency"],
                ", ".join(index["name"] for index in each["indexes"]),
            ]
            for each in descriptions
        ]
        headings = ["collection", "documents", "consistency", "indexes"]
        marks = {"legacy": "native_types", "unsharded": "shard"}  # each applies if its key is false
        for heading, key in marks.items():
            if not all(each[key] for each in descriptions):
                headings.insert(-1, heading)
                for row, each in zip(rows, descriptions):
                    row.insert(-1, "no" if each[key] else "yes")
        print_table(headings, rows)
    else:
        print("no collections")
    return 0


def _path_and_type(text: str) -> tuple[str, str]:
    path, _, name = text.rpartition("=")
    if not path:
        raise argparse.ArgumentTypeError(f"must be like price=decimal, got {text!r}")
    return path, name


def run_migrate_types(options: argparse.Namespace) -> int:
    with open_for_writing(options) as db:
        collection_of(db, options.collection).migrate_types(dict(options.types))
    return 0


def run_rename(options: argparse.Namespace) -> int:
    with open_for_writing(options) as db:
        db.rename_collection(collection_of(db, options.collection).name, options.new_name)
    return 0


def run_drop(options: argparse.Namespace) -> int:
    with open_for_writing(options) as db:
        documents = collection_of(db, options.collection)._estimated_count()
        if not options.yes:
            question = f"drop {options.collection!r} with {counted(documents, 'documents')}?"
            confirm(question, "dropped")
        db.drop_collection(options.collection)
    return 0
