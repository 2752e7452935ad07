"""Backends for Django's tasks and cache. As an installed app, it adds `velocity_worker`."""

from importlib.util import find_spec

from velocity.py.runtime.extras import missing_extra

if find_spec("django") is None:
    raise ImportError(missing_extra("velocity.django", "Django", "django"), name="django")

from velocity.py.integrations.django.backend import TaskBackend
from velocity.py.integrations.django.cache import Cache
from velocity.py.integrations.django.errors import WorkerLostError

__all__ = ["Cache", "TaskBackend", "WorkerLostError"]
