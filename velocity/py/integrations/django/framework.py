"""The tasks framework in use: `django.tasks` of Django 6, or its backport `django_tasks`.

No other module uses their private or undocumented names.
"""

from datetime import datetime
from importlib import import_module
from importlib.util import find_spec
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from velocity.py.runtime.extras import missing_extra


def _package() -> str:
    """With Django 6 both can be installed. A project that uses the backport has it as an app."""
    try:
        apps = settings.INSTALLED_APPS
    except ImproperlyConfigured:
        apps = []
    if find_spec("django.tasks") and not any(app.split(".")[0] == "django_tasks" for app in apps):
        return "django.tasks"
    if not find_spec("django_tasks"):
        raise ImportError(
            missing_extra("the tasks backend", "Django 6 or django-tasks", "django"),
            name="django_tasks",
        )
    return "django_tasks"


_PACKAGE = _package()

base = import_module(f"{_PACKAGE}.base")
exceptions = import_module(f"{_PACKAGE}.exceptions")
signals = import_module(f"{_PACKAGE}.signals")
task_backends = import_module(_PACKAGE).task_backends
BaseTaskBackend: Any = import_module(f"{_PACKAGE}.backends.base").BaseTaskBackend
normalize_json = import_module(
    "django.utils.json" if _PACKAGE == "django.tasks" else "django_tasks.utils"
).normalize_json


def set_outcome(result: Any, status: Any, finished_at: datetime, value: Any = None) -> None:
    """Finish a `TaskResult`. The class is frozen; Django's backends do the same."""
    for name, field in ("status", status), ("finished_at", finished_at), ("_return_value", value):
        object.__setattr__(result, name, field)
