"""Backends for Django's tasks and cache. As an installed app, it adds `velocity_worker`."""

from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

if find_spec("django") is None:
    raise ImportError("velocity.django requires Django. Install velocitydb[django]", name="django")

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
