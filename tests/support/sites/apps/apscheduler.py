"""A site with a scheduler in each web worker, which exits without shutting it down.

Its tasks, and a job that recurs every second, are in a store with `rerun`. Each request also adds a
job to a store without it.
"""

import contextlib
from datetime import UTC, datetime, timedelta

from apscheduler.events import EVENT_JOB_EXECUTED
from apscheduler.schedulers.background import BackgroundScheduler

import velocity
from support.sites.apps import LEASE, URL, perform, record, serving
from support.waiting import attempts
from velocity.apscheduler import JobStore

scheduler = BackgroundScheduler(
    jobstores={
        "default": JobStore(URL, lease=LEASE, rerun=True),
        "once": JobStore(URL, "once", LEASE),
    },
    executors={"default": {"type": "threadpool", "max_workers": 4}},  # full before the samples
    job_defaults={"misfire_grace_time": None, "coalesce": False, "max_instances": 1000},
    timezone="UTC",
)


def record_tick(event):
    if event.job_id == "tick":
        record("ticks", int(event.scheduled_run_time.timestamp()))


scheduler.add_listener(record_tick, EVENT_JOB_EXECUTED)
scheduler.add_job("time:time", "cron", second="*", id="tick", replace_existing=True)
for _ in attempts():  # gunicorn exits if a worker cannot start
    with contextlib.suppress(velocity.UnavailableError):
        scheduler.start()
        break


@serving
def application(number, payload):
    due = datetime.now(UTC) + timedelta(seconds=0 if number % 5 else 2)
    scheduler.add_job(perform, args=(number, payload), run_date=due)
    scheduler.add_job(record, args=("once", number), jobstore="once")
