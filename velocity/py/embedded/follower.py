"""Keeps read-only databases up to date with the process that owns their directory.

The core tails the log for documents (follow.h). This module does the part that requires Python: it
builds and drops indexes as the owner does. Each read-only database has one thread for both.
"""

import math
import weakref
from typing import Any

from velocity._core.engine import CollectionBase, catalog_changes, follow_catch_up, follow_run
from velocity._core.errors import DatabaseClosedError, VelocityError
from velocity.py.embedded.indexes import follow_indexes
from velocity.py.runtime.threads import BackgroundThread

WAIT = 0.25  # seconds between two checks that the database is still referenced


def refresh(engine: Any, timeout: float = math.inf) -> None:
    """Apply everything that was written before the call, and build the indexes."""
    follow_catch_up(engine, timeout)
    _sync_indexes(engine.root)


def start_following(engine: Any) -> BackgroundThread:
    """Follow the owner until the engine is closed or garbage collected."""
    return BackgroundThread("velocity-follow", _follow, weakref.ref(engine))


def _follow(reference: weakref.ref[Any]) -> None:
    while (engine := reference()) is not None:
        try:
            if follow_run(engine, WAIT):
                _sync_indexes(engine)
        except DatabaseClosedError:
            return
        del engine  # allow it to be garbage collected


def _sync_indexes(engine: Any) -> None:
    """Build and drop indexes to match the owner's catalog."""
    changes = catalog_changes(engine)
    if changes == engine.changes_indexed:
        return
    numbers = set()
    for name in engine.list_collections():
        try:
            collection = CollectionBase(engine, name)
            numbers.add(collection._number)
            follow_indexes(collection)
        except DatabaseClosedError:
            raise
        except VelocityError:
            pass  # concurrently dropped, or unreadable: queries run without the index
    _close_dropped(engine, numbers)
    engine.changes_indexed = changes


def _close_dropped(engine: Any, numbers: set[int]) -> None:
    """Close the full-text indexes of collections not in `numbers`, which the owner has dropped."""
    with engine.searches_lock:
        for number in engine.searches.keys() - numbers:
            engine.searches.pop(number).close()
