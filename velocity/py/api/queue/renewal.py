"""Renewal: the thread that renews the leases of one queue in this process."""

from __future__ import annotations

import logging
import threading

from velocity._core.engine import Renewer
from velocity._core.errors import DatabaseClosedError, NotFoundError, PermissionDeniedError
from velocity.py.api.queue.store import JobStore
from velocity.py.runtime.threads import BackgroundThread

logger = logging.getLogger("velocity")

STOP_TIMEOUT = 1.0  # seconds to wait for a renewal in progress


class Renewal:
    """The thread stays in the core, without the GIL, except for renewals that need Python."""

    def __init__(self, store: JobStore) -> None:
        self.renewer = Renewer()
        self._inside = threading.local()
        self._thread = BackgroundThread("velocity-leases", self._run, store)
        self.renewer.wait_running()  # the caller may keep the GIL from now on

    def stop(self) -> None:
        """Also wait for the thread, which keeps the database open."""
        self.renewer.stop()
        if not hasattr(self._inside, "is_thread"):  # a finalizer may run in any thread
            self._thread.join(STOP_TIMEOUT)

    def _run(self, store: JobStore) -> None:
        self._inside.is_thread, failing = True, False
        try:
            while (lease := store.run_renewer(self.renewer)) is not None:
                held: bool | None = None
                try:
                    held = store.renew(*lease)
                except (DatabaseClosedError, NotFoundError, PermissionDeniedError) as error:
                    held = None if hasattr(error, "outcome") else False  # a node may resume
                except Exception as error:
                    if not failing:
                        logger.warning(
                            "cannot renew a lease in %r, retrying: %s", store.jobs.name, error
                        )
                failing = held is None
                self.renewer.finish(held)
        finally:
            self.renewer.stop()
