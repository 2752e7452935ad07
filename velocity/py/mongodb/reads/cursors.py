"""Reads the results of a command in batches."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable
from itertools import islice
from typing import Any

import pymongo
from pymongo.command_cursor import CommandCursor
from pymongo.cursor import Cursor

from velocity.py.mongodb.client.connection import StoredCollection
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads import snapshots
from velocity.py.mongodb.reads.source import Source

BATCH = 500  # documents in a reply; MongoDB also limits it to 16 MB
_AT_ONCE = 20  # documents that are taken from the driver in one call; a divisor of BATCH

# Sends a query to a collection, with further options.
Start = Callable[[StoredCollection, dict[str, Any]], Cursor[Stored] | CommandCursor[Stored]]


def results(source: Source, paths: Iterable[str], start: Start) -> Generator[Stored, None, None]:
    """Yield the documents of a query that filters or sorts by `paths`.

    Closing the generator closes the cursor on the server.
    """
    with snapshots.reading(source, paths) as (documents, options):
        with source.query():
            cursor = start(documents, options)
        try:
            while cursor.alive:
                with source.query():
                    some = list(islice(cursor, _AT_ONCE))
                yield from some
        finally:
            if cursor.alive:
                with pymongo.timeout(source.connection.timeout):
                    cursor.close()
