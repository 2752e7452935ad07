"""Opens a directory that several processes share: as its owner, or served by the owner."""

from __future__ import annotations

import time
import weakref
from typing import Any

from velocity._core.errors import DatabaseLockedError
from velocity.py.client.pool import BROKEN
from velocity.py.config import Config
from velocity.py.database import VelocityDB
from velocity.py.opening import OtherSettingsError
from velocity.py.shared.inherited import become, note_owner
from velocity.py.shared.joining import PAUSE, SharedDatabase, SharedPool
from velocity.py.shared.service import own


class OwnDatabase(VelocityDB):
    """A handle in the process that owns the directory: calls are as quick as without others."""

    _kind: type[VelocityDB] = VelocityDB  # what it is to the program
    _leave: weakref.finalize[Any, Any]

    def close(self) -> None:
        super().close()
        self._leave()


def begin(db: VelocityDB, config: Config) -> None:
    """Make a new handle what it is to be: the owner's, or one that the owner serves."""
    end = time.monotonic() + config.timeout
    while True:
        try:
            return _own(db, config)
        except OtherSettingsError:
            raise
        except DatabaseLockedError as error:
            locked = error
        pool = SharedPool(config)
        try:
            pool.keep(pool.join(end))
        except BROKEN:
            if time.monotonic() >= end:
                raise DatabaseLockedError(
                    f"{locked}. That process does not share it, or stands still", locked.pid
                ) from None
            time.sleep(PAUSE)
        else:
            become(db, SharedDatabase)
            SharedDatabase.__init__(db, config, pool)  # type: ignore[arg-type]
            return None


def _own(db: VelocityDB, config: Config) -> None:
    service = own(config)
    become(db, OwnDatabase)
    try:
        db._open(config)
    except BaseException:
        service.leave()
        raise
    # A program may keep a collection alone. That holds the engine's handle, and so the directory.
    db._leave = weakref.finalize(db._engine, service.leave)  # type: ignore[attr-defined]
    note_owner(db)
