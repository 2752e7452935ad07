"""Celery with a broker and a result backend. Tasks are acknowledged after they have run."""

from celery import Celery
from celery.result import AsyncResult

from bench.workloads.frameworks.task import SOCKET, URL, now, run

_url = URL or f"redis+socket://{SOCKET}"
app = Celery(broker=_url, backend=_url)
app.conf.task_acks_late = True
if URL:
    app.conf.broker_transport = "velocity.celery:Transport"
task = app.task(name="task")(run)


def enqueue(number: int) -> AsyncResult:
    return task.delay(number, now())


def result(handle: AsyncResult) -> int | None:
    return handle.result
