"""Reads the results of a command in batches."""

from __future__ import annotations

import math
from collections.abc import Callable, Generator
from itertools import islice

import pymongo
from pymongo.command_cursor import CommandCursor
from pymongo.cursor import Cursor

from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.source import Source

BATCH = 500  # documents in a reply; MongoDB also limits it to 16 MB
_AT_ONCE = 20  # documents that are taken from the driver in one call; a divisor of BATCH


def results(
    source: Source, start: Callable[[], Cursor[Stored] | CommandCursor[Stored]]
) -> Generator[Stored, None, None]:
    """Yield the documents of a cursor. Closing the generator closes the cursor on the server."""
    with source.call(math.inf):
        cursor = start()
    try:
        while cursor.alive:
            with source.call(math.inf):
                some = list(islice(cursor, _AT_ONCE))
            yield from some
    finally:
        if cursor.alive:
            with pymongo.timeout(source.connection.timeout):
                cursor.close()
