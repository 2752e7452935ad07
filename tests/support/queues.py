"""Helpers for the tests of job queues."""

from __future__ import annotations

import select

from support.waiting import DEADLINE, attempts, eventually

BRIEF, HOUR = 0.02, 3600  # seconds


def counted(queue, topic=None):
    """The counts that are not 0."""
    return {state: count for state, count in queue.counts(topic).items() if count}


def is_readable(listener):
    return bool(select.select([listener], [], [], 0)[0])


def abandon(queue):
    """Claim a job, and return it once its lease has ended."""
    job = queue.claim(lease=BRIEF, renew=False, wait=DEADLINE)
    eventually(lambda: queue.get(job.id).state != "held")
    return job


def outlives_lease(queue, work=None):
    """Put and claim a job, and return it held for an hour after `work(seconds)` has taken longer than
    its lease. A stalled machine may lose any lease, so each further attempt has a longer one.
    """
    lease = 0.15
    for _ in attempts(lambda: "every lease was lost"):
        lease *= 2
        id = queue.put(lease)
        job = queue.claim(lease=lease)
        if work is not None:
            work(1.5 * lease)
        elif other := queue.claim(wait=1.5 * lease):
            other.done()
        if job.extend(HOUR):
            return job
        eventually(lambda id=id: queue.cancel(id) or queue.get(id) is None)
