"""SharedBackend: a database that another process owns.

If the owner exits, the first process to notice becomes the owner, and is its own client from then
on.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from velocity._core.errors import (
    ConfigError,
    DatabaseLockedError,
    UnavailableError,
    VelocityError,
    database_closed,
)
from velocity._core.interrupts import reraise_interrupt
from velocity.py.client.connection import BROKEN, SILENCE, Connection
from velocity.py.client.pool import Pool
from velocity.py.client.remote import RemoteBackend
from velocity.py.config.settings import Config
from velocity.py.runtime.threads import no_op
from velocity.py.shared.outcomes import MarkFile, current_marks
from velocity.py.shared.owner import Service, own, socket_of
from velocity.py.wire.addresses import Address

PAUSE = 0.01  # seconds between attempts to reach an owner


def owner_unreachable(locked: DatabaseLockedError) -> DatabaseLockedError:
    """Add the reason why sharing failed to a lock error, and return it."""
    cause = "That process did not open it with share=True, or is not responding"
    return locked.amend(problem=f"{locked.problem}. {cause}")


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
        self._service: Service | None = None  # started by this pool in a failover
        self._leave: Callable[[], object] = no_op

    def close(self) -> None:
        super().close()
        self._leave()

    def separate(self) -> Pool:
        return SharedPool(self._config)

    def join(self, end: float) -> Connection | None:
        """Connect to the owner, or return None if none responds."""
        try:
            connection = self._open(self.addresses[0], max(end - time.monotonic(), 0.01))
        except BROKEN as error:
            reraise_interrupt(error)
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
        while (connection := self.join(end)) is None:
            if self.closed:
                raise database_closed()
            try:
                if self._become_owner():
                    end = time.monotonic() + max(self.timeout, SILENCE)  # excludes recovery
                    continue
                cause = VelocityError(
                    f"{self.directory}: this process owns the data directory, but its server is "
                    "not responding"
                )
            except DatabaseLockedError as error:
                cause = owner_unreachable(error)
            if time.monotonic() >= end:
                raise UnavailableError.from_error(cause).amend(
                    outcome="not-applied", code="owner_unreachable"
                )
            time.sleep(PAUSE)
        return connection

    def _become_owner(self) -> bool:
        """Become the owner. Return False if this pool already is. Raises DatabaseLockedError if
        another process is.
        """
        service = own(self._config)
        with self._lock:
            if service is not self._service and not self.closed:
                self._service, self._leave = service, service.leave_with(self)
                return True
        service.leave()
        return False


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
