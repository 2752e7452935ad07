"""The scheduler's periodic tasks, which run several times per second."""

import threading

from velocity.colonyos import ColonyOSAdapter

PERIOD = 0.2  # seconds


class Server(threading.Thread):
    """Enforces deadlines, and runs the generators and crons that are due."""

    def __init__(self, db: ColonyOSAdapter) -> None:
        super().__init__(name="server")
        self._db = db
        self._stopping = threading.Event()

    def run(self) -> None:
        while not self._stopping.wait(PERIOD):
            self._db.handle_timeouts()
            self._db.run_generators()
            self._db.run_crons()

    def stop(self) -> None:
        self._stopping.set()
        self.join()
