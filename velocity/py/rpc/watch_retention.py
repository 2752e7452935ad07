"""Retains the change history of a memory-only database after a watching client disconnects.

Such a database keeps its changes only while it is being watched. Retaining them briefly lets the
client reconnect and resume.
"""

from __future__ import annotations

from typing import Any

from velocity._core.engine import ChangeReader, CollectionBase
from velocity._core.errors import VelocityError
from velocity._core.waiting import Wait
from velocity.py.runtime.threads import BackgroundThread, native_lock

RETENTION = 10.0  # seconds

_retained: dict[Any, Wait] = {}  # by engine; ends the retention early
_lock = native_lock()  # guards _retained


def retain_changes(collection: CollectionBase) -> None:
    """Retain the changes of a collection's database for the next RETENTION seconds."""
    engine: Any = collection._engine.root
    if engine.data_dir is not None:
        return  # its log retains them
    try:
        reader = ChangeReader(collection)
    except VelocityError:  # for example, the database is closed
        return
    replaced = Wait()
    with _lock:
        before, _retained[engine] = _retained.get(engine), replaced
    BackgroundThread("velocity-retain_changes", _retain, engine, reader, replaced)
    if before is not None:
        before.end()


def _retain(engine: Any, reader: ChangeReader, replaced: Wait) -> None:
    replaced.wait(RETENTION)
    with _lock:
        if _retained.get(engine) is replaced:
            del _retained[engine]
    reader.stop()
