"""Starts the leases of a claim after its commit, if that has taken a noticeable part of them.

A lease counts from the time in the claim, which is chosen before the claim is durable.
"""

from __future__ import annotations

import math
from contextlib import suppress

from velocity._core.errors import VelocityError
from velocity._core.waiting import steady_clock
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.events import RENEW, UNCLAIM
from velocity.py.api.queue.store import Claimed, JobStore

LATE_MIN = 0.1  # seconds that any claim may take. A lease that is no longer is returned as it is
LATE_SHARE = 0.1  # of the lease


def is_late(lease: int, began: float) -> bool:
    """Whether a call that began at this time of the steady clock has used too much of its lease."""
    seconds = lease / SECOND
    return seconds > LATE_MIN and steady_clock() - began > max(LATE_MIN, LATE_SHARE * seconds)


def confirmed(
    store: JobStore, jobs: list[Claimed], token: int, lease: int, time_limit: int, began: float
) -> tuple[list[Claimed], float]:
    """Return the jobs that are held, and a time at or before the start of their leases.

    The others are given back, without counting an attempt.
    """
    if not (jobs and is_late(min(lease, time_limit or lease), began)):
        return jobs, began
    deadline = began + (time_limit / SECOND or math.inf)
    held, now = [True] * len(jobs), steady_clock()
    with suppress(VelocityError):  # the first lease may still last
        held, began = store.apply(RENEW, [[job[0], token, lease] for job in jobs], 0, 0), now
    if steady_clock() >= min(began + lease / SECOND, deadline):
        held = [False] * len(jobs)
    if lost := [[job[0], token, None] for job, is_held in zip(jobs, held) if not is_held]:
        with suppress(VelocityError):  # they return anyway
            store.apply(UNCLAIM, lost, 0, 0)
    return [job for job, is_held in zip(jobs, held) if is_held], began
