"""A Celery application whose tasks record events.

`python -m support.celery_app DIRECTORY URL LEASE ARGUMENT...` runs the command `celery` for it.
"""

import contextlib
import json
import logging
import os
import signal
import sys
import time
from datetime import UTC, datetime
from pathlib import Path

import kombu.pools
from celery import Celery, Task, signals
from celery.beat import BeatLazyFunc

from support.schedulers import events, hold, record
from support.waiting import DEADLINE
from velocity.py.integrations.databases import database

PATIENT = {"max_retries": DEADLINE, "interval_start": 0.1, "interval_step": 0.2, "interval_max": 1}


def create(directory, url, lease):
    app = Celery("tests", broker=url, backend="velocity://", set_as_current=False)
    app.conf.update(
        broker_transport="velocity.celery:Transport",
        broker_transport_options={"lease": float(lease)},
        result_backend_transport_options={"retry_policy": PATIENT},
        task_publish_retry_policy=PATIENT,
        task_acks_late=True,
        beat_scheduler="velocity.celery:Scheduler",
    )
    if url.startswith("redis:"):
        app.conf.update(broker_transport=None, result_backend=url)
    if (settings := Path(directory, "settings.json")).exists():
        app.conf.update(json.loads(settings.read_text()))

    class HeldBeforeItsAcknowledgement(Task):
        def after_return(self, *arguments):
            hold(directory, "stored")

    @app.task(name="note", shared=False)
    def note(event=None, seconds=0):
        time.sleep(seconds)
        record(directory, event)
        return event

    @app.task(name="long", shared=False)
    def long():
        hold(directory, "long")
        return "finished"

    @app.task(name="crash", shared=False)
    def crash(times, whole_worker=True, seconds=0):
        time.sleep(seconds)
        if events(directory)["crash"] < times:
            record(directory, "crash")
            os.kill(-os.getpgrp() if whole_worker else os.getpid(), signal.SIGKILL)

    @app.task(name="unacknowledged", shared=False, base=HeldBeforeItsAcknowledgement)
    def unacknowledged():
        return "b"

    @app.task(name="callback", shared=False)
    def callback(values):
        record(directory, "callback")
        return values

    return app


@contextlib.contextmanager
def application(directory, url, lease):
    """The application in the test's process. Its connections and its database end with it."""
    db = contextlib.nullcontext() if url.startswith("redis:") else database(url)
    with db, create(directory, url, lease) as app:
        try:
            yield app
        finally:
            kombu.pools.reset()


def main(directory, url, lease, *arguments):
    app = create(directory, url, lease)
    sender, long_ago = [BeatLazyFunc(os.getpid)], datetime(2000, 1, 1, tzinfo=UTC)
    app.conf.beat_schedule = {
        name: {"task": "note", "args": sender, "options": {"queue": name, "retry": False}, **timing}
        for name, timing in [
            ("often", {"schedule": 0.05}),
            ("daily", {"schedule": 86400, "last_run_at": long_ago}),
        ]
    }

    def ready(**details):
        record(directory, "ready")

    def discarded(**details):
        record(directory, "discarded")

    def note_outage(entry):
        if "unavailable" in entry.msg or "retrying" in entry.msg:
            record(directory, f"outage in {arguments[0]}")
        return True

    signals.worker_ready.connect(ready)
    signals.task_revoked.connect(discarded)
    signals.beat_init.connect(ready)
    logging.getLogger("velocity.celery").addFilter(note_outage)
    app.set_current()
    app.start(["--quiet", *arguments])


if __name__ == "__main__":
    main(*sys.argv[1:])
