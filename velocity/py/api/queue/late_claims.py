"""Starts the leases of a claim after its commit, if that has taken a noticeable part of them.

A lease counts from the time in the claim, which is chosen before the claim is durable.
"""

import math
from contextlib import suppress

from velocity._core.errors import VelocityError
from velocity._core.waiting import steady_clock
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.events import RENEW, UNCLAIM
from velocity.py.api.queue.records import Taken
from velocity.py.api.queue.store import JobStore

LATE_MIN = 0.1  # seconds that any claim may take. A lease that is no longer is returned as it is
LATE_SHARE = 0.1  # of the lease


def is_late(lease: int, began: float) -> bool:
    """Whether a call that began at this time of the steady clock has used too much of its lease."""
    seconds = lease / SECOND
    return seconds > LATE_MIN and steady_clock() - began > max(LATE_MIN, LATE_SHARE * seconds)


def confirmed(store: JobStore, taken: Taken, token: int, granted: float) -> tuple[Taken, float]:
    """Return the jobs that are held, and a time at or before the start of their leases.

    Their time limit counts from that time. The other jobs are given back, without counting an
    attempt. `granted` is when the claim began.
    """
    lease, time_limit, _, jobs = taken
    if not (jobs and is_late(min(lease, time_limit or lease), granted)):
        return taken, granted
    deadline = granted + (time_limit / SECOND or math.inf)
    held, began, now = [True] * len(jobs), granted, steady_clock()
    with suppress(VelocityError):  # the first lease may still last
        held, began = store.apply(RENEW, [[job.id, token, lease] for job in jobs], 0, 0), now
    if steady_clock() >= min(began + lease / SECOND, deadline):
        held = [False] * len(jobs)
    if lost := [[job.id, token, None] for job, is_held in zip(jobs, held) if not is_held]:
        with suppress(VelocityError):  # they return anyway
            store.apply(UNCLAIM, lost, 0, 0)
    if time_limit:  # which no renewal moves
        time_limit = max(1, time_limit - int((began - granted) * SECOND))
    kept = [job for job, is_held in zip(jobs, held) if is_held]
    return taken._replace(time_limit=time_limit, jobs=kept), began
