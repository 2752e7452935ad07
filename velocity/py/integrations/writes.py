"""The writes with which a framework finishes a job, under the failure policy of `Queue.work`."""

import math
import time
from collections.abc import Callable
from functools import partial
from logging import Logger

import velocity
from velocity.py.api.queue.outages import FULL, LeaseRetries, Outage
from velocity.py.api.queue.settlement import MemoryWaits, named

_memory_waits = MemoryWaits()  # of all workers in this process


def current_jobs(queue: velocity.Queue) -> velocity.Collection:
    """Return a queue's collection, after storing the effects of ended delays and leases."""
    queue._state.promote()
    return queue.jobs


def is_job_of(queue: velocity.Queue, job: velocity.Job) -> bool:
    return job._state is queue._state


def retry_while_held[T](
    job: velocity.Job,
    write: Callable[[], T],
    log: Logger,
    excluding: tuple[type[Exception], ...] = (),
) -> T:
    """Repeat a write after transient errors until the job's lease ends, and then raise the last."""
    retries = LeaseRetries(job, f"write for {named(job)}", log)
    while True:
        try:
            return write()
        except velocity.VelocityError as error:
            if isinstance(error, excluding) or not (delay := retries.delay_after(error)):
                raise
        time.sleep(delay)


def wait_for_space[T](job: velocity.Job | None, write: Callable[[], T], log: Logger) -> T:
    """Repeat a write while the database is full, but so briefly that its queue still drains."""
    outage = Outage("store the outcome of a task", log)
    began = math.inf
    while True:
        try:
            return write()
        except FULL as error:
            began = min(began, time.monotonic())
            if not _memory_waits.may_continue(job, began):
                raise
            time.sleep(outage.delay_after(error))


def store_result[T](job: velocity.Job, write: Callable[[], T], log: Logger) -> T:
    """Make a write without which the job can finish, as it should after an error in `FULL`."""
    return retry_while_held(job, partial(wait_for_space, job, write, log), log, excluding=FULL)
