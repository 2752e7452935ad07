"""Opens a directory that several processes share: as its owner, or served by the owner."""

from __future__ import annotations

import time

from velocity._core.errors import DatabaseLockedError
from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import Config
from velocity.py.embedded.opening import OtherSettingsError
from velocity.py.shared.fork import OwnerDatabase, become, become_client, note_owner
from velocity.py.shared.guest import PAUSE, SharedDatabase, SharedPool, anchored
from velocity.py.shared.owner import own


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
        pool = SharedPool(anchored(config))
        if (connection := pool.join(end)) is not None:
            pool.keep(connection)
            return become_client(db, SharedDatabase, config, pool)
        if time.monotonic() >= end:
            raise DatabaseLockedError(
                f"{locked}. That process does not share it, or stands still", locked.pid
            )
        time.sleep(PAUSE)


def _own(db: VelocityDB, config: Config) -> None:
    service = own(anchored(config))
    become(db, OwnerDatabase)
    try:
        db._open(config)
    except BaseException:
        service.leave()
        raise
    # A program may keep a collection alone. That holds the engine's handle, and so the directory.
    db._leave = service.leave_with(db._engine)  # type: ignore[attr-defined]
    note_owner(db)
