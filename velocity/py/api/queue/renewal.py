"""Renewal: the thread that renews the leases of one queue, and gives them up when it stops."""

import threading

from velocity._core.engine import Renewer
from velocity._core.errors import DatabaseClosedError, NotFoundError, PermissionDeniedError
from velocity._core.loggers import logger
from velocity.py.api.queue.events import EXTEND, RENEW
from velocity.py.api.queue.store import JobStore
from velocity.py.runtime.threads import BackgroundThread

STOP_TIMEOUT = 3.0  # seconds to wait for the thread's last calls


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
        self._inside.is_thread = True
        try:
            self._renew(store)
        finally:
            self.renewer.stop()
        try:
            self._give_up(store)
        except Exception as error:  # they end by themselves
            logger.info("cannot end the leases in %r: %s", store.jobs.name, error)

    def _renew(self, store: JobStore) -> None:
        failing = False
        while (leases := store.run_renewer(self.renewer)) is not None:
            held: list[bool] | None = None
            try:
                held = store.change_leases(RENEW, leases, 0)
            except (DatabaseClosedError, NotFoundError, PermissionDeniedError) as error:
                if not hasattr(error, "outcome"):  # otherwise a node may resume
                    held = [False] * len(leases)
            except Exception as error:
                if not failing:
                    logger.warning(
                        "cannot renew a lease in %r, retrying: %s", store.jobs.name, error
                    )
            failing = held is None
            self.renewer.finish(held)

    def _give_up(self, store: JobStore) -> None:
        """End the leases of the unsettled jobs. Their attempts count."""
        held, dropped = self.renewer.give_up()
        if leases := [[id, token, None] for id, token in held + dropped]:
            store.change_leases(EXTEND, leases, 0)
