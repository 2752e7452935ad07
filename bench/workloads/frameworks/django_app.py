"""Django's tasks. On Redis they run in RQ, through django-tasks-rq."""

import django
import django_tasks

from bench.workloads.frameworks.task import now, run

django.setup()


@django_tasks.task
def task(number: int, enqueued: int) -> int:
    return run(number, enqueued)


def enqueue(number: int) -> django_tasks.TaskResult:
    return task.enqueue(number, now())


def result(handle: django_tasks.TaskResult) -> int | None:
    handle.refresh()
    return handle.return_value if handle.is_finished else None
