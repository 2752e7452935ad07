"""Resumes Django's ready, delayed and abandoned tasks, and reads its results and cache."""

import io

import django
from django.conf import settings
from django.core.cache import cache
from django.core.management import call_command

CACHE_KEYS = ["text", "count", "none", "flag", "huge", "objects", "k" * 200, "expired"]
order = []


def divide(a: int, b: int) -> int:
    order.append(a)
    return a // b


def set_up(url: str) -> None:
    global divide  # a task can be declared only after the settings
    settings.configure(
        USE_TZ=True,
        TIME_ZONE="UTC",
        INSTALLED_APPS=["velocity.django"],
        TASKS={
            "default": {
                "BACKEND": "velocity.django.TaskBackend",
                "QUEUES": ["default", "mail"],
                "OPTIONS": {"url": url, "keep": None, "lease": 600, "max_attempts": 5},
            }
        },
        CACHES={
            "default": {
                "BACKEND": "velocity.django.Cache",
                "LOCATION": url,
                "KEY_PREFIX": "shop",
                "OPTIONS": {"MAX_ENTRIES": 1000},
            }
        },
    )
    django.setup()
    from django.tasks import task

    divide = task(divide)


def describe(id: str) -> list:
    result = divide.get_result(id)
    times = [
        each and each.timestamp()
        for each in (
            result.enqueued_at,
            result.started_at,
            result.finished_at,
            result.task.run_after,
        )
    ]
    return [
        str(result.status),
        result.return_value if result.status == "SUCCESSFUL" else None,
        result.args,
        result.kwargs,
        result.attempts,
        result.task.priority,
        result.task.queue_name,
        [error.exception_class_path for error in result.errors],
        times,
    ]


def resume(url: str, stored: dict) -> dict:
    set_up(url)
    ids = {name: id for name, (id, _) in stored["tasks"].items()}
    before = {name: [id, describe(id)] for name, id in ids.items()}
    flags = ["--backend", "default", "--burst", "--max-tasks", "9"]
    call_command("velocity_worker", "default", "mail", *flags, stdout=io.StringIO())
    return {
        "tasks before": before,
        "order": order,
        "results": {
            name: describe(ids[name])[1] for name in ("urgent", "ready", "abandoned", "delayed")
        },
        "cache": {key: repr(value) for key, value in cache.get_many(CACHE_KEYS).items()},
        "second version": cache.get("text", version=2),
        "incremented": cache.incr("count"),
        "added existing key": cache.add("none", 1),
    }
