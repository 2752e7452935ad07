"""The watch command: prints the changes of a collection as they happen."""

import argparse
import select
import sys
from contextlib import ExitStack, suppress
from typing import Any

from velocity._core.errors import QueryError
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.offline import offline_admin
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.resume_token import since_of, token_of
from velocity.py.tools.cli.common.console import print_notice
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
    check_minimum,
)
from velocity.py.tools.cli.common.values import print_json
from velocity.py.tools.cli.common.writing import open_for_writing
from velocity.py.tools.cli.data.selection import (
    warn_of_mistakes,
)

IDLE = 0.25  # seconds without a change after which the output is checked for a reader


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "watch",
        run_watch,
        "print the changes of a collection as they happen",
        ["""watch -d shop -c users '{"city": "Oslo"}' --since 0 --limit 1"""],
        "Outputs one JSON line per change until Ctrl-C, or until the reader closes the pipe.",
    )
    add_database(parser)
    add_collection(parser)
    parser.add_argument(
        "filter",
        nargs="?",
        help="print only removals, and changes after which the document matches this JSON filter",
    )
    parser.add_argument(
        "--since",
        metavar="POSITION",
        type=_position,
        help="continue after the line with this 'resume' value, or after this sequence number; "
        "0 is the start of the history (by default, start with the next change)",
    )
    parser.add_argument("--limit", type=int, metavar="N", help="exit after N changes")
    add_json(parser, "output JSON lines (the default)")


def _position(text: str) -> int | ChangeEvent:
    try:
        return since_of(text if ":" in text else f"{text}:end")
    except QueryError:
        raise argparse.ArgumentTypeError(
            f"must be a sequence number or a 'resume' value such as 12:0, got {text!r:.80}"
        ) from None


def run_watch(options: argparse.Namespace) -> int:
    filter = None if options.filter is None else parse_object(options.filter, "the filter")
    if options.limit is not None:
        check_minimum("--limit", options.limit, 0)
    with suppress(KeyboardInterrupt), _open(options) as db, ExitStack() as stack:
        collection = collection_of(db, options.collection)
        filter = filter_for(collection, filter)
        changes = stack.enter_context(collection.watch(filter, options.since))
        warn_of_mistakes(collection, filter or {})
        print_notice(f"watching {options.collection!r}. Press Ctrl-C to stop")
        printed = 0
        while printed != options.limit:
            if (event := changes.next(IDLE)) is not None:
                print_json(_described(event))
                sys.stdout.flush()
                printed += 1
            elif _reader_has_left():
                break
    return 0


def _open(options: argparse.Namespace) -> VelocityDB:
    """Follow the files, which outlasts a restart of their owner, or else connect to their node."""
    db = open_database(options, read_only=True)
    if (admin := offline_admin(db)) is None or not admin.is_running():
        return db
    db.close()
    return open_for_writing(options)  # a node's sequence numbers differ from those in its files


def _described(event: ChangeEvent) -> dict[str, Any]:
    return {
        "kind": event.kind,
        "id": event.id,
        "version": event.version,
        "sequence": event.sequence,
        "resume": token_of((event.sequence, event.position)),
        "fields": None if event.document is None else event.document.fields,
    }


def _reader_has_left() -> bool:
    """Whether the output is a closed pipe. Otherwise only the next change would reveal that."""
    poll = select.poll()
    try:
        poll.register(sys.stdout, select.POLLOUT)  # macOS ignores an entry without events
    except OSError:  # it is not a file
        return False
    return any(events & (select.POLLERR | select.POLLHUP) for _, events in poll.poll(0))
