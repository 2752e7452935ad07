"""The Celery integration. Its public module is `velocity.celery`."""

from velocity.py.runtime.extras import missing_extra

try:
    import celery  # noqa: F401
except ImportError as error:
    raise ImportError(missing_extra("velocity.celery", "Celery", "celery")) from error

from kombu.transport import TRANSPORT_ALIASES

from velocity.py.integrations.celery.beat import Scheduler
from velocity.py.integrations.celery.results import ResultBackend
from velocity.py.integrations.celery.transport import Transport

__all__ = ["ResultBackend", "Scheduler", "Transport"]

TRANSPORT_ALIASES["velocity"] = "velocity.celery:Transport"  # kombu has no entry points
