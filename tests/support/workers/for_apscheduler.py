"""The application for APScheduler, which leaves signals and a failed start to its program."""

import contextlib
import logging
import signal

from apscheduler.schedulers.background import BackgroundScheduler

import velocity
from support.waiting import attempts, eventually
from support.workers.tasks import LEASE, URL, main, perform
from velocity.apscheduler import JobStore

scheduler = BackgroundScheduler(
    jobstores={"default": JobStore(URL, lease=LEASE, rerun=True)},
    executors={"default": {"type": "threadpool", "max_workers": 1}},
    job_defaults={"misfire_grace_time": None},
    timezone="UTC",
)


def enqueue(name, padding):
    if not scheduler.running:
        scheduler.start(paused=True)
    scheduler.add_job(perform, args=(name, padding))


def work(signal_name):
    logging.basicConfig()
    received = []
    signal.signal(signal.Signals[signal_name], lambda *_: received.append(True))
    for _ in attempts():
        with contextlib.suppress(velocity.UnavailableError):
            scheduler.start()
            break
    eventually(lambda: received, every=0.05)
    scheduler.shutdown()


if __name__ == "__main__":
    main(enqueue, work)
