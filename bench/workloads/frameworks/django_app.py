"""Django's tasks. On Redis they run in RQ, through django-tasks-rq, which requires the backport."""

from importlib import import_module
from typing import Any

import django

from bench.workloads.frameworks.task import URL, now, run

django.setup()
tasks = import_module("django.tasks" if URL else "django_tasks")


@tasks.task
def task(number: int, enqueued: int) -> int:
    return run(number, enqueued)


def enqueue(number: int) -> Any:
    return task.enqueue(number, now())


def result(handle: Any) -> int | None:
    handle.refresh()
    return handle.return_value if handle.is_finished else None
