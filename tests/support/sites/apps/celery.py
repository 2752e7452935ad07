"""A site with Celery."""

from celery import Celery

from support.sites.apps import KEEP, LEASE, URL, perform, serving

app = Celery("site", broker=URL, backend="velocity://")
app.conf.update(
    broker_transport="velocity.celery:Transport",
    broker_transport_options={"lease": LEASE},
    result_expires=KEEP,
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_proc_alive_timeout=120,  # on a loaded machine
)
work = app.task(perform)


@serving
def application(number, payload):
    work.apply_async((number, payload), countdown=None if number % 5 else 2)
