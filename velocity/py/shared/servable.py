"""ServableClient: a client whose own process, or its delegate, may be the directory's owner."""

import contextlib
from dataclasses import replace

from velocity._core.errors import DatabaseLockedError, database_closed
from velocity.py.api.backend import Backend
from velocity.py.config.settings import Config
from velocity.py.shared.fork import OwnerBackend
from velocity.py.shared.guest import SharedBackend, SharedPool
from velocity.py.shared.ownership import without_delegate


class ServableClient(SharedBackend):
    """`velocity.serve` accepts it, unless an unrelated process owns the directory."""

    def __init__(self, config: Config, pool: SharedPool) -> None:
        super().__init__(config, pool)
        self._absolute = replace(config, data_dir=pool.directory, create=False, lock_timeout=0)
        self._owner: OwnerBackend | None = None

    def for_serving(self) -> Backend:
        if self.closed:
            raise database_closed()
        if self._owner is None:
            directory = str(self._absolute.data_dir)
            with without_delegate(directory), contextlib.suppress(DatabaseLockedError):
                self._owner = OwnerBackend(self._absolute)
        return self if self._owner is None else self._owner.current()

    def close(self) -> None:
        super().close()
        if self._owner is not None:
            self._owner.close()
