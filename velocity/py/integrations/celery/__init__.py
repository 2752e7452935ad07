"""The Celery integration. Its public module is `velocity.celery`."""

try:
    import celery  # noqa: F401
except ImportError as error:
    raise ImportError(
        "velocity.celery requires celery, which is part of the extra velocitydb[celery]. "
        'Run pip install ".[celery]" in a clone of VelocityDB'
    ) from error

from kombu.transport import TRANSPORT_ALIASES

from velocity.py.integrations.celery.beat import Scheduler
from velocity.py.integrations.celery.results import ResultBackend
from velocity.py.integrations.celery.transport import Transport

__all__ = ["ResultBackend", "Scheduler", "Transport"]

TRANSPORT_ALIASES["velocity"] = "velocity.celery:Transport"  # kombu has no entry points
