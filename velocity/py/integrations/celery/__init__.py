"""The Celery integration. Its public module is `velocity.celery`."""

from velocity.py.runtime.extras import missing_extra

try:
    import celery  # noqa: F401
except ImportError as error:
    raise ImportError(missing_extra("velocity.celery", "Celery", "celery")) from error

from celery import signals
from kombu.transport import TRANSPORT_ALIASES

import velocity
from velocity.py.integrations.celery import task_writes
from velocity.py.integrations.celery.beat import Scheduler
from velocity.py.integrations.celery.interrupts import ignore_copies_of_sigint
from velocity.py.integrations.celery.results import ResultBackend
from velocity.py.integrations.celery.transport import Transport

__all__ = ["ResultBackend", "Scheduler", "Transport"]

TRANSPORT_ALIASES["velocity"] = "velocity.celery:Transport"  # kombu has no entry points


def _on_worker_start(**details: object) -> None:
    velocity.delegate_ownership()
    task_writes.enter_worker()


# A worker may import this package only after the first of these signals.
for _signal in signals.worker_init, signals.worker_process_init, signals.worker_ready:
    _signal.connect(_on_worker_start)
signals.worker_ready.connect(ignore_copies_of_sigint)
signals.task_postrun.connect(task_writes.end_task)
