"""Helpers for the tests of job queues."""

import select

from support.clocks import await_renewal
from support.waiting import DEADLINE, eventually, repeat_until

BRIEF, HOUR = 0.02, 3600  # seconds
LARGE = "x" * 20_000  # a body whose lease has a document of its own


def bodies(queue, topics=None):
    """Claim the ready jobs."""
    return [job.body for job in queue.claim_many(100, topics)]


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


def outlives_lease(queue, renew=await_renewal):
    """Put and claim a job, and return it once `renew(job)` has seen its lease extended."""
    id = queue.put("renewed")
    job = queue.claim(lease=HOUR)
    due = queue.get(id).due
    for _ in repeat_until(lambda: queue.get(id).due > due):  # the backend's clock may be coarse
        renew(job)
    return job
