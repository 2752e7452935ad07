"""How commands select documents: by an id, or by a filter."""

import argparse
from collections.abc import Mapping, Sequence
from typing import Any

from velocity.py.api.collection import Collection
from velocity.py.tools.cli.common.arguments import Parser
from velocity.py.tools.cli.common.console import confirm, print_notice
from velocity.py.tools.cli.common.literals import parse_object
from velocity.py.tools.console.hints import hints
from velocity.py.tools.formats.errors import InputError


def add_selection(parser: Parser, verb: str) -> None:
    parser.add_argument("id", nargs="?", help="document id, unless --filter is given")
    parser.add_argument("--filter", help=f"{verb} all documents that match this JSON filter")
    parser.add_argument(
        "--limit", type=int, metavar="N", help=f"with --filter, {verb} at most N documents"
    )
    parser.add_argument(
        "--batch-size",
        type=int,
        metavar="N",
        help=f"with --filter, {verb} N documents at a time instead of all atomically",
    )
    parser.add_argument(
        "--yes", action="store_true", help="do not ask for confirmation after a warning"
    )


def selected_filter(options: argparse.Namespace, by_id: str) -> dict[str, Any] | None:
    """Return the filter, or None if an id is given. `by_id` lists the arguments of that form."""
    if options.filter is not None:
        if options.id is not None:
            raise InputError("an id and --filter cannot be used together")
        return parse_object(options.filter, "the filter")
    if options.id is None:
        raise InputError(f"no documents selected. Pass {by_id}, or --filter")
    if options.limit is not None:
        raise InputError("--limit requires --filter")
    if options.batch_size is not None:
        raise InputError("--batch-size requires --filter")
    return None


def looks_like_filter(id: str) -> bool:
    return id.startswith("{") and (id == "{}" or ":" in id)


def warn_of_mistakes(
    collection: Collection, filter: Mapping[str, Any], sort: Sequence[str] = ()
) -> bool:
    """Print a warning for each likely mistake in a query. Return whether there is one."""
    found = hints(collection, filter, sort)
    for hint in found:
        print_notice(f"warning: {hint}")
    return bool(found)


def confirm_mistakes(
    options: argparse.Namespace, collection: Collection, filter: Mapping[str, Any], verb: str
) -> None:
    """Raise InputError for a write whose filter is likely a mistake, unless it is confirmed."""
    if warn_of_mistakes(collection, filter) and not options.yes:
        confirm(f"{verb} the matching documents anyway?", f"{verb}d")
