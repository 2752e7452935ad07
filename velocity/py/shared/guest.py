"""SharedBackend: a database that another process owns.

If the owner exits, the first process to notice becomes the owner, and is its own client from then
on.
"""

import errno
import os
import time
from dataclasses import replace
from functools import partial

from velocity._core.errors import (
    ConfigError,
    DatabaseLockedError,
    StorageError,
    UnavailableError,
    VelocityError,
    database_closed,
)
from velocity.py.client.connection import BROKEN, SILENCE, Connection
from velocity.py.client.pool import Pool
from velocity.py.client.remote import RemoteBackend
from velocity.py.client.socket_errors import reraise_unless_broken
from velocity.py.config.settings import Config
from velocity.py.embedded.opening import OtherSettingsError
from velocity.py.shared.outcomes import MarkFile, current_marks
from velocity.py.shared.owner import socket_of
from velocity.py.shared.ownership import Ownership
from velocity.py.wire.addresses import Address

PAUSE = 0.01  # seconds between attempts to reach an owner


def anchored(config: Config) -> Config:
    """Return the settings with an absolute data_dir."""
    return replace(config, data_dir=os.path.abspath(str(config.data_dir)))


class SharedPool(Pool):
    """Connections to the owner of a directory, whichever process that is."""

    def __init__(self, config: Config) -> None:
        """config.data_dir must be absolute: the program may change its working directory."""
        self.directory: str = str(config.data_dir)
        super().__init__([socket_of(self.directory)], config.timeout)
        self._config = replace(config, create=False)  # a failover never starts an empty database
        self._ownership = Ownership()
        self._denied = False  # the latest attempt to connect lacked the permission

    def close(self) -> None:
        super().close()
        self._ownership.close()

    def separate(self) -> Pool:
        return SharedPool(self._config)

    def join(self, end: float) -> Connection | None:
        """Connect to the owner, or return None if none responds."""
        try:
            connection = self._open(self.addresses[0], max(end - time.monotonic(), 0.01))
        except BROKEN as error:
            reraise_unless_broken(error)
            self._denied = isinstance(error, PermissionError)
            return None
        theirs, ours = connection.server_info.storage_mode, self._config.storage_mode.value
        if theirs != ours:
            connection.close()
            raise ConfigError(
                f"{self._config.data_dir}: storage_mode must be {theirs!r}, as in the process "
                f"that owns the data directory, got {ours!r}. Use the same settings in every "
                "process"
            )
        return connection

    def unreachable(self, locked: DatabaseLockedError) -> VelocityError:
        """Return the error for an owner that `join` has not reached."""
        if self._denied:
            return StorageError(
                errno.EACCES,
                f"{self.addresses[0].path}: user {os.geteuid()} cannot connect to the owner of the "
                "data directory: permission denied. Give the directory mode 2770 and a group that "
                "both users belong to, and restart the owner",
            )
        cause = "That process did not open it with share=True, or is not responding"
        if locked._is_explained:  # a delegate has reported it
            return locked
        return locked.amend(problem=f"{locked.problem}. {cause}", _is_explained=True)

    def _open(self, address: Address, timeout: float) -> Connection:
        connection = super()._open(address, timeout)
        # Opened for each connection: an engine that is served again has a new file.
        mark = connection.server_info.mark
        if mark and (marks := current_marks(self.directory)):
            if marks.instance == connection.instance:
                connection.had_no_effect = partial(self._had_no_effect, marks, *mark)
        return connection

    def _had_no_effect(self, marks: MarkFile, slot: int, generation: int, request: int) -> bool:
        """Return whether the owner was killed before it applied the request."""
        try:
            another = self._connect(time.monotonic() + self.timeout)
        except VelocityError:
            return False
        self.keep(another)
        if another.instance == marks.instance:
            return False  # it may still be executing the request
        return marks.proves_no_effect(slot, generation, request)

    def _connect(self, end: float, only: Address | None = None) -> Connection:
        """Connect to the owner, failing over to this process if there is none."""
        reached = self.reach(self._config, end)
        if isinstance(reached, Connection):
            return reached
        raise UnavailableError.from_error(reached).amend(
            outcome="not-applied", code="owner_unreachable"
        )

    def reach(self, config: Config, end: float) -> Connection | VelocityError:
        """Connect to the owner, first opening `config` if there is none. At the deadline, return
        the reason instead.
        """
        extended = False
        while (connection := self.join(end)) is None:
            if self.closed:
                raise database_closed()
            try:
                if self._ownership.acquire(config, end) and not extended:
                    end = time.monotonic() + max(self.timeout, SILENCE)  # excludes recovery
                    extended = True
                    continue
                cause: VelocityError = UnavailableError(
                    f"{self.directory}: this process or its child owns the data directory, but its "
                    "server is not responding",
                    "not-applied",
                )
            except OtherSettingsError as error:
                return error
            except DatabaseLockedError as error:
                cause = self.unreachable(error)
            if time.monotonic() >= end:
                return cause
            time.sleep(PAUSE)
        return connection


class SharedBackend(RemoteBackend):
    """A client of the process that owns a shared directory."""

    def __init__(self, config: Config, pool: SharedPool) -> None:
        super().__init__(pool, config.default)
        self._config = config

    def __str__(self) -> str:
        return f"{self._config.data_dir!r}, {'closed' if self.closed else 'shared'}"

    @property
    def config(self) -> Config:
        return self._config
