"""The search command: full-text search."""

import argparse
import re
from typing import Any

from velocity.py.tools.cli.common.database import collection_of, open_database
from velocity.py.tools.cli.common.options import (
    add_collection,
    add_command,
    add_database,
    add_json,
    comma_separated,
)
from velocity.py.tools.cli.common.table import on_terminal
from velocity.py.tools.cli.common.values import print_json, print_rows


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "search",
        run_search,
        "run a full-text search",
        [
            "search -d shop -c articles 'quick fox'",
            "search -d shop -c articles 'jum*' --fields title^2",
        ],
        "Searches the fields that the schema declares with fulltext=True, and requires the extra "
        "'search'. Prints the matching passages on a terminal, and JSON lines otherwise.",
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument(
        "text", help='words, "a phrase", prefix*, fuzzy~1, +required, -excluded or field:word'
    )
    parser.add_argument(
        "--fields",
        metavar="FIELDS",
        type=comma_separated,
        help="fields to search, with optional weights: title^2,body (default: all)",
    )
    parser.add_argument(
        "--limit", type=int, metavar="N", help="maximum number of documents (default: all)"
    )
    add_json(parser, "output JSON lines, even on a terminal")


def run_search(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        collection = collection_of(db, options.collection)
        hits = collection.search(options.text, options.fields, options.limit)
    if on_terminal() and not options.json:
        passages = [{name: _text(each) for name, each in hit.highlights.items()} for hit in hits]
        print_rows(passages, leading=[{"id": hit.id, "score": round(hit.score, 3)} for hit in hits])
        return 0
    for hit in hits:
        about = {"id": hit.id, "score": hit.score, "highlights": hit.highlights}
        print_json({**about, "fields": hit.document.fields})
    return 0


def _text(highlight: str) -> str:
    import html  # slow to import

    return html.unescape(re.sub("</?b>", "", highlight))
