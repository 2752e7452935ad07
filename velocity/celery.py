"""Celery on VelocityDB: a broker transport, a result backend and a scheduler for `celery beat`.

Loading one of them also registers the transport with kombu under the URL scheme `velocity`.
"""

from velocity.py.integrations.celery import ResultBackend, Scheduler, Transport

__all__ = ["ResultBackend", "Scheduler", "Transport"]
