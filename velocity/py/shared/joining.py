"""SharedDatabase: a database that another process owns, until that one ends.

The process that misses the owner first takes its place, and is served by itself from then on.
"""

from __future__ import annotations

import contextlib
import os
import time
import weakref
from collections.abc import Callable

from velocity._core.errors import (
    ConfigError,
    DatabaseClosedError,
    DatabaseLockedError,
    UnavailableError,
    VelocityError,
)
from velocity.py.client.database import RemoteDatabase
from velocity.py.client.pool import BROKEN, Connection, Pool
from velocity.py.config import Config
from velocity.py.database import VelocityDB
from velocity.py.shared.marks import Marks
from velocity.py.shared.service import own, socket_of
from velocity.py.wire.addresses import Address

PAUSE = 0.01  # seconds between two looks for an owner


class SharedPool(Pool):
    """Connections to the owner of a directory, whichever process that is."""

    def __init__(self, config: Config) -> None:
        super().__init__([socket_of(str(config.data_dir))], config.timeout)
        self._config = config
        self.directory: str = os.path.abspath(str(config.data_dir))
        self._owned_by = 0  # the pid of the process that owns it through this
        self._leave: Callable[[], object] = int

    def close(self) -> None:
        super().close()
        self._leave()

    def join(self, end: float) -> Connection:
        """A connection to the owner. Raises what a broken one does."""
        connection = self._open(self.addresses[0], max(end - time.monotonic(), 0.01))
        theirs, ours = connection.about["storage_mode"], self._config.storage_mode.value
        if theirs != ours:
            connection.close()
            raise ConfigError(
                f"{self._config.data_dir}: is shared with storage_mode={theirs!r}, not {ours!r}: "
                "use the same settings in all processes"
            )
        return connection

    def _open(self, address: Address, timeout: float) -> Connection:
        connection = super()._open(address, timeout)
        # Without marks less is known, that is all. `velocity serve` keeps none.
        with contextlib.suppress(OSError, ValueError, KeyError):
            marks = Marks(self.directory, connection.about["instance"], connection.about["place"])
            own = weakref.proxy(connection)  # which closes as soon as nobody has it
            connection.had_no_effect = lambda: self._had_no_effect(own, marks)
        return connection

    def _had_no_effect(self, connection: Connection, marks: Marks) -> bool:
        """Whether the owner was killed before the last request of a connection was applied."""
        try:
            another = self._connect(time.monotonic() + self.timeout)
        except VelocityError:
            return False
        self.keep(another)
        if another.about["instance"] == connection.about["instance"]:
            return False  # it may still be at it
        return marks.tell_no_effect(connection.asked)

    def _connect(self, end: float, only: Address | None = None) -> Connection:
        """A connection to the owner, which may be this process from now on."""
        while True:
            try:
                return self.join(end)
            except BROKEN:
                pass
            if self.closed:
                raise DatabaseClosedError("the database is closed: open it again")
            try:
                self._take_over()
                continue
            except DatabaseLockedError as error:
                if time.monotonic() >= end:
                    raise UnavailableError(
                        f"{error}, and does not answer", "not-applied"
                    ) from None
            time.sleep(PAUSE)

    def _take_over(self) -> None:
        """Own the directory. Raises DatabaseLockedError when another process does."""
        service = own(self._config)
        with self._lock:
            if self._owned_by != os.getpid() and not self.closed:
                self._owned_by = os.getpid()
                self._leave = weakref.finalize(self, service.leave)  # also when it is forgotten
                return
        service.leave()


class SharedDatabase(RemoteDatabase):
    """A handle of a directory that several processes share."""

    _kind: type[VelocityDB] = VelocityDB  # what it is to the program
    _pool: SharedPool
    _way = "its path"

    def __init__(self, config: Config, pool: SharedPool | None = None) -> None:
        super().__init__(pool or SharedPool(config), config.default)
        self._settings = config

    def __repr__(self) -> str:
        state = "closed" if self.closed else "shared"
        return f"<velocity.VelocityDB {self._settings.data_dir!r}, {state}>"

    @property
    def config(self) -> Config:  # type: ignore[override]
        """The settings that this handle was opened with."""
        return self._settings
