"""The run times of a job that is due, and of one that replaces a stored job."""

import copy
import pickle
from datetime import datetime
from typing import Any

from apscheduler.triggers.date import DateTrigger
from apscheduler.triggers.interval import IntervalTrigger

TIMES_MAX = 100_000  # of one run. Further ones form the next


def due_times(
    job: Any, now: datetime, fired: float | None
) -> tuple[list[datetime], datetime | None]:
    """Return the times for which a job runs now, and its next run time after them.

    The latest run, `fired`, is due again if the job was replaced with a time computed before it.
    """
    times: list[datetime] = []
    due = job.next_run_time
    while due is not None and due.timestamp() <= now.timestamp() and len(times) < TIMES_MAX:
        if job.coalesce:
            times.clear()
        if due.timestamp() != fired:
            times.append(due)
        due = job.trigger.get_next_fire_time(due, now)
    return times, due


def keeps_next_run(old: Any, new: Any, now: datetime, fired: float | None) -> bool:
    """Return whether a job continues the schedule of the one that it replaces.

    APScheduler computes the new job's time from the clock. So each process that adds its jobs at
    startup would drop the runs that are due, and begin every interval again.
    """
    if old.next_run_time is None or not _is_same_schedule(old.trigger, new.trigger, now):
        return False
    computed = copy.deepcopy(new.trigger).get_next_fire_time(None, now)
    if new.next_run_time is None:
        return computed is None  # otherwise it is added as paused
    due, jitter = new.next_run_time.timestamp(), getattr(new.trigger, "jitter", None) or 0
    if computed is not None and due > computed.timestamp() + jitter:
        return False  # an explicit next_run_time
    return bool(due > old.next_run_time.timestamp() or (fired is not None and due <= fired))


def _is_same_schedule(old: Any, new: Any, now: datetime) -> bool:
    if type(old) is type(new) is IntervalTrigger:
        # The default start_date is the clock, with its microseconds, plus one interval.
        ahead = new.start_date.timestamp() - now.timestamp()
        if new.start_date.microsecond and ahead <= new.interval.total_seconds():
            old = copy.copy(old)
            old.start_date = new.start_date
    if isinstance(new, DateTrigger):
        return False
    if type(new).__module__.startswith("apscheduler.triggers."):
        return repr(old) == repr(new)
    # A round trip changes which objects are shared, and thus the pickle. The old one has had it.
    return pickle.dumps(old) == pickle.dumps(pickle.loads(pickle.dumps(new)))
