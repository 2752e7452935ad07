"""Requeues the processes that were claimed for clients that have gone."""

import threading
from concurrent.futures import ThreadPoolExecutor

from velocity._core.errors import VelocityError
from velocity._core.loggers import child_logger
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.scheduling.long_polls import undo_assignment
from velocity.py.colonyos.types.process import Process

_log = child_logger("colonyos")

RETRY_DELAY = 0.5  # seconds


class Returns:
    """Has its own thread, which retries until the database accepts writes again."""

    def __init__(self, adapter: ColonyOSAdapter) -> None:
        self._adapter = adapter
        self._thread = ThreadPoolExecutor(1, "velocity-colonyos-returns")
        self._closing = threading.Event()

    def put_back(self, process: Process) -> None:
        """Requeue a process in the background. Any thread may call this."""
        self._thread.submit(self._undo, process)

    def close(self) -> None:
        """Make a last attempt for each remaining process."""
        self._closing.set()
        self._thread.shutdown()

    def _undo(self, process: Process) -> None:
        while True:
            try:
                return undo_assignment(self._adapter, process)
            except VelocityError as error:
                if self._closing.wait(RETRY_DELAY):
                    _log.error("cannot requeue process %s: %s", process.processid, error)
                    return None
