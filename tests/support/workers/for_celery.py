"""The application for Celery. The task "flow" is a chain that ends in a chord."""

import os

from celery import Celery, chord
from celery.bin.celery import celery

from support.workers.tasks import LEASE, URL, main, perform

app = Celery("site", broker=URL, backend="velocity://")
app.conf.update(
    broker_transport="velocity.celery:Transport",
    broker_transport_options={"lease": LEASE},
    task_acks_late="SITE_ACKS_EARLY" not in os.environ,
    task_reject_on_worker_lost=True,
    worker_proc_alive_timeout=120,  # on a loaded machine
)
run = app.task(perform, name="run")


def enqueue(name, padding):
    if name == "flow":
        first, left, right, last = (run.si(f"flow-{n}", padding) for n in range(4))
        (first | chord([left, right], last)).delay()
    else:
        run.apply_async([name, padding], task_id=name)


def work(_signal):
    celery(["--quiet", "--app=__main__:app", "worker", "--concurrency=1"])


if __name__ == "__main__":
    main(enqueue, work)
