"""Supervision: the duties that a worker leaves to a supervisor in another process."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from velocity._core.engine import Scoreboard
    from velocity.py.api.queue.job import Job


class Supervision:
    """This base class stands for a worker without a supervisor, as that of `Queue.work`."""

    scoreboard: Scoreboard | None = None  # on which the supervisor sees the running handlers
    kills_handlers = False  # whether it kills the process if the handler of a lost job continues
    releases_jobs = False  # whether it releases the jobs of the handlers that outlast a stop
    is_stopping = False  # whether the process has been asked to stop

    def isolate(self, suspect: Job) -> bool:
        """Have a job run alone in another process. Return False if that is impossible."""
        return False
