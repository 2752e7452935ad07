"""collections, drop: what a database holds."""

from __future__ import annotations

import argparse
import sys
from typing import Any

from velocity.py.api.collection import Collection
from velocity.py.cli.common.database import collection_of, open_database
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import dump_json
from velocity.py.cli.common.options import add_command, add_database, add_json
from velocity.py.cli.common.table import on_terminal, print_table


def add_commands(commands: Any) -> None:
    names = add_command(commands, "collections", run_collections, "list the collections")
    add_database(names)
    add_json(names, "print a JSON line for each, with schema and indexes")

    drop = add_command(commands, "drop", run_drop, "drop a collection with all its documents")
    add_database(drop)
    drop.add_argument("collection")
    drop.add_argument("--yes", action="store_true", help="do not ask")


def run_collections(options: argparse.Namespace) -> int:
    with open_database(options, reads=True) as db:
        about = [described(db.collection(name)) for name in db.list_collections()]
    if options.json:
        for each in about:
            print(dump_json(each))
    elif not on_terminal():
        for each in about:
            print(each["name"])
    elif about:
        rows = [
            [
                each["name"],
                f"{each['documents']:,}",
                each["consistency"],
                ", ".join(index["name"] for index in each["indexes"]),
            ]
            for each in about
        ]
        print_table(["collection", "documents", "consistency", "indexes"], rows)
    else:
        print("no collection yet")
    return 0


def described(collection: Collection) -> dict[str, Any]:
    """What a person asks of a collection."""
    schema = collection.schema
    return {
        "name": collection.name,
        "documents": len(collection),
        "consistency": collection.consistency.value,
        "indexes": [
            {"name": index.name, "fields": list(index.fields), "unique": index.unique}
            for index in collection.indexes
        ],
        "schema": None if schema is None else schema.to_dict(),
    }


def run_drop(options: argparse.Namespace) -> int:
    with open_database(options) as db:
        documents = len(collection_of(db, options.collection))
        if not options.yes:
            _ask(f"drop {options.collection!r} with {documents:,} documents?")
        db.drop_collection(options.collection)
    return 0


def _ask(question: str) -> None:
    """Raise InputError unless the answer is yes."""
    if sys.stdin is None or not sys.stdin.isatty():
        raise InputError(f"{question} Say so with --yes")
    print(f"{question} [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise InputError("nothing was dropped")
