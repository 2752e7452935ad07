"""Backends for Django's tasks and cache. As an installed app, it adds `velocity_worker`."""

from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

from velocity.py.runtime.extras import missing_extra

if find_spec("django") is None:
    raise ImportError(missing_extra("velocity.django", "Django", "django"), name="django")

from velocity.py.integrations.django.cache import Cache
from velocity.py.integrations.django.errors import WorkerLostError

if TYPE_CHECKING:
    from velocity.py.integrations.django.backend import TaskBackend

__all__ = ["Cache", "TaskBackend", "WorkerLostError"]


def __getattr__(name: str) -> Any:
    """Import `TaskBackend` on first use, because its base class depends on the settings."""
    if name != "TaskBackend":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from velocity.py.integrations.django.backend import TaskBackend

    return TaskBackend
