"""The update command: changes one document, or all that match a filter."""

import argparse
from typing import Any

from velocity.py.tools.cli.common.database import collection_of
from velocity.py.tools.cli.common.decimals import (
    array_filters_for,
    filter_for,
    update_for,
)
from velocity.py.tools.cli.common.literals import parse_argument
from velocity.py.tools.cli.common.options import (
    add_collection,
    add_command,
    add_database,
    add_json,
    add_retired,
    add_unsharded,
)
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.cli.common.writing import collection_to_write, open_for_writing
from velocity.py.tools.cli.data.selection import (
    add_selection,
    confirm_mistakes,
    looks_like_filter,
    selected_filter,
)
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import json_type


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "update",
        run_update,
        "change fields of one document, or of all that match a filter",
        [
            """update -d shop -c users ada '{"city": "London"}'""",
            """update -d shop -c visits home '{"$inc": {"count": 1}}' --upsert""",
            """update -d shop -c users --filter '{"age": {"$gte": 18}}' '{"adult": true}'""",
        ],
        "The update is atomic, except with --batch-size. Prints the new version, or with --filter "
        "the number of documents.",
    )
    add_database(parser)
    add_collection(parser)
    add_selection(parser, "update")
    parser.add_argument(
        "update", help="top-level fields to set, update operators or a pipeline, as JSON"
    )
    parser.add_argument(
        "--upsert",
        action="store_true",
        help="insert a document if none is found, and create the collection if necessary",
    )
    parser.add_argument(
        "--ttl", type=float, metavar="SECONDS", help="with an id, set the time until it expires"
    )
    parser.add_argument(
        "--array-filters", metavar="JSON", help="array of filters that select elements for $[name]"
    )
    add_unsharded(parser)
    add_retired(parser)
    add_json(parser)


def run_update(options: argparse.Namespace) -> int:
    filter = selected_filter(options, "an id and the update")
    if filter is None and looks_like_filter(options.id):
        raise InputError(f"expected an id, got {options.id!r:.80}. Pass a filter with --filter")
    if filter is not None and options.ttl is not None:
        raise InputError("--ttl requires an id, got --filter")
    update = _load_update(options.update)
    elements = None if options.array_filters is None else parse_argument(options.array_filters)
    with open_for_writing(options, create=options.upsert) as db:
        name = options.collection
        target = (
            collection_to_write(options, db, name, [filter, update])
            if options.upsert
            else collection_of(db, name)
        )
        filter = filter_for(target, filter)
        written = {"_id": options.id} if filter is None else filter
        elements = array_filters_for(target, written, update, elements)
        update = update_for(target, written, update)
        shared = {"upsert": options.upsert, "array_filters": elements}
        if filter is None:
            version = target.update(options.id, update, ttl=options.ttl, **shared)
            print_result(options, {"id": options.id, "version": version}, version)
        else:
            confirm_mistakes(options, target, filter, "update")
            count = target.update_where(
                filter, update, limit=options.limit, batch_size=options.batch_size, **shared
            )
            print_result(options, {"updated": count}, count)
    return 0


def _load_update(text: str) -> Any:
    update = parse_argument(text)
    if not isinstance(update, (dict, list)):
        raise InputError(f"the update must be a JSON object or array, got {json_type(update)}")
    return update
