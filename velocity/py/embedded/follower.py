"""Keeps databases that are only read up with the process that owns their directory.

The core sees documents as they are written (follow.h). What needs Python is here: indexes are built
and dropped as the owner does it. Each such database has a thread that waits for both.
"""

from __future__ import annotations

import math
import weakref
from typing import Any

from velocity._core.engine import catalog_changes, follow_catch_up, follow_run
from velocity._core.errors import DatabaseClosedError, VelocityError
from velocity.py.embedded.collection import Collection
from velocity.py.embedded.indexes import follow_indexes
from velocity.py.embedded.search.index import close_lost
from velocity.py.runtime.threads import BackgroundThread

WAIT = 0.25  # seconds between two looks at whether the program still has the database


def refresh(engine: Any, timeout: float = math.inf) -> None:
    """Apply everything that was written before the call, and build the indexes."""
    follow_catch_up(engine, timeout)
    _keep_up(engine.root)


def start_following(engine: Any) -> None:
    """Follow the owner until the engine closes, or the program forgets it."""
    BackgroundThread("velocity-follow", _follow, weakref.ref(engine))


def _follow(reference: weakref.ref[Any]) -> None:
    while (engine := reference()) is not None:
        try:
            if follow_run(engine, WAIT):
                _keep_up(engine)
        except DatabaseClosedError:
            return
        del engine  # the program may have forgotten it meanwhile


def _keep_up(engine: Any) -> None:
    """Give all collections the indexes that the owner has given them."""
    changes = catalog_changes(engine)
    if changes == engine.changes_indexed:
        return
    numbers = set()
    for name in engine.list_collections():
        try:
            collection = Collection(engine, name)
            numbers.add(collection._number)
            follow_indexes(collection)
        except DatabaseClosedError:
            raise
        except VelocityError:
            pass  # it was dropped meanwhile, or cannot be read: queries go without the index
    close_lost(engine, numbers)
    engine.changes_indexed = changes
