"""The owner's backend, and its replacement in a forked child.

The child keeps the program's handles, but the engine belongs to the parent. So its calls go to the
parent over a connection, like those of any other process. This also covers methods that were bound
before the fork, and forks that do not run Python's hooks.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from velocity._core.engine import Engine, detect_fork
from velocity.py.api.backend import Backend
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Method
from velocity.py.client.remote import RemoteCollection
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.runtime.threads import native_lock
from velocity.py.shared.guest import SharedBackend, SharedPool, anchored
from velocity.py.shared.owner import own

if TYPE_CHECKING:
    from velocity.py.api.queue.store import JobStore


class OwnerCollection(EmbeddedCollection):
    """In a child, the core's methods forward to `_moved`, and all others through `_intercept`."""

    __slots__ = ()
    _backend: OwnerBackend

    def _successor(self) -> Collection | None:
        client = self._backend.client()
        return None if client is None else RemoteCollection(client, self.name, self._number)

    def _job_store(self) -> JobStore:
        successor = self._successor()
        return super()._job_store() if successor is None else successor._job_store()

    def _intercept(
        self,
        method: Method,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> Any:
        return method.invoke(self._moved, *args, **kwargs)


class OwnerBackend(EmbeddedBackend):
    """A handle in the process that owns the directory: calls are as fast as without sharing.
    Raises DatabaseLockedError if another process owns it."""

    def __init__(self, config: Config) -> None:
        self._absolute = anchored(config)  # the program may call chdir before it forks
        service = own(self._absolute)
        try:
            super().__init__(config, OwnerCollection)
        except BaseException:
            service.leave()
            raise
        # A program may keep only a collection, which holds the engine's handle.
        self._leave = service.leave_with(self.engine)
        self._pid, self._lock = os.getpid(), native_lock()
        self._client: SharedBackend | None = None

    @property
    def transaction_engine(self) -> Engine:
        return self.engine  # in a forked child, the core declines each call

    def close(self) -> None:
        super().close()
        self._leave()

    def current(self) -> Backend:
        return self.client() or self

    def client(self) -> SharedBackend | None:
        """Return the backend that replaces this one in a forked child, or None.

        There is none in the parent, or if this backend was closed before one was needed.
        """
        if self._pid == os.getpid():
            return None
        detect_fork()
        with self._lock:
            if self._client is None and not self.closed:
                self._client = SharedBackend(self._config, SharedPool(self._absolute))
        return self._client
