"""APScheduler, with jobs that are due at once.

The scheduler runs in the producer, because on Redis it is not woken for jobs of other processes.
"""

from apscheduler.events import EVENT_JOB_EXECUTED
from apscheduler.job import Job
from apscheduler.schedulers.background import BackgroundScheduler

from bench.workloads.frameworks.task import SOCKET, URL, now, run

_store = {"type": "velocity", "url": URL} if URL else {"type": "redis", "unix_socket_path": SOCKET}
_results: dict[str, int] = {}  # by job id

scheduler = BackgroundScheduler(
    {"apscheduler.jobstores.default": _store},
    job_defaults={"misfire_grace_time": None},
    timezone="UTC",
)
scheduler.add_listener(
    lambda event: _results.update({event.job_id: event.retval}), EVENT_JOB_EXECUTED
)
scheduler.start()


def enqueue(number: int) -> Job:
    return scheduler.add_job(run, args=(number, now()))


def result(handle: Job) -> int | None:
    return _results.get(handle.id)
