"""A memory-only database has its changes only while somebody watches. Here they stay for a while
after a client's connection has ended, so that it can come back and go on where it was."""

from __future__ import annotations

from typing import Any

from velocity._core.engine import ChangeReader
from velocity._core.errors import VelocityError
from velocity._core.waiting import Wait
from velocity.py.embedded.collection import Collection
from velocity.py.runtime.threads import BackgroundThread, native_lock

LINGER = 10.0  # seconds

_kept: dict[Any, Wait] = {}  # by engine: ends the lingering early
_lock = native_lock()  # guards it


def linger(collection: Collection) -> None:
    """Keep the changes of a collection's database, from now on for LINGER seconds."""
    engine: Any = collection._engine.root
    if engine.data_dir is not None:
        return  # its log has them
    try:
        reader = ChangeReader(collection)
    except VelocityError:  # it is closed, say
        return
    replaced = Wait()
    with _lock:
        before, _kept[engine] = _kept.get(engine), replaced
    BackgroundThread("velocity-linger", _keep, engine, reader, replaced)
    if before is not None:
        before.end()


def _keep(engine: Any, reader: ChangeReader, replaced: Wait) -> None:
    replaced.wait(LINGER)
    with _lock:
        if _kept.get(engine) is replaced:
            del _kept[engine]
    reader.stop()
