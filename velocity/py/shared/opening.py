"""Opens a directory that several processes share: as its owner, or as a client of the owner."""

from __future__ import annotations

import time

from velocity._core.errors import DatabaseLockedError
from velocity.py.api.backend import Backend
from velocity.py.config.settings import Config
from velocity.py.embedded.opening import OtherSettingsError
from velocity.py.shared.fork import OwnerBackend
from velocity.py.shared.guest import PAUSE, SharedBackend, SharedPool, anchored, owner_unreachable


def open_shared(config: Config) -> Backend:
    """Try both in turn until the timeout: the owner may be starting or exiting."""
    end = time.monotonic() + config.timeout
    while True:
        try:
            return OwnerBackend(config)
        except OtherSettingsError:
            raise
        except DatabaseLockedError as error:
            locked = error
        pool = SharedPool(anchored(config))
        if (connection := pool.join(end)) is not None:
            pool.keep(connection)
            return SharedBackend(config, pool)
        if time.monotonic() >= end:
            raise owner_unreachable(locked)
        time.sleep(PAUSE)
