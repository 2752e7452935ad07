"""A Django project for the tests of velocity.django. `python -m` runs its management commands."""

import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Iterator

import django
from django.conf import settings
from django.test import override_settings

from support.processes.children import TESTS
from support.processes.programs import Program
from support.waiting import DEADLINE
from velocity.py.integrations.databases import database

HOUR = 3600  # seconds: a lease that no stall can outlast


def set_up(**more) -> None:
    """Configure Django, which is possible once in a process."""
    if not settings.configured:
        settings.configure(
            INSTALLED_APPS=["velocity.django"], LOGGING_CONFIG=None, USE_TZ=True, **more
        )
        django.setup()


def url_of(directory) -> str:
    return f"velocity://{directory}?timeout={DEADLINE}"


def settings_for(url: str, **options) -> dict:
    tasks = {
        "BACKEND": "velocity.django.TaskBackend",
        "QUEUES": ["default", "mail"],
        "OPTIONS": {"url": url, "lease": HOUR, **options},
    }
    cache = {"BACKEND": "velocity.django.Cache", "LOCATION": url}
    return {"TASKS": {"default": tasks}, "CACHES": {"default": cache}}


@contextlib.contextmanager
def using(url: str, **options) -> Iterator[None]:
    """Point this process's backends at a database, and close it afterwards."""
    with override_settings(**settings_for(url, **options)), contextlib.closing(database(url)):
        yield


@contextlib.contextmanager
def worker(url: str, *arguments: str, more=None, **options) -> Iterator[Program]:
    """Run `velocity_worker` with these OPTIONS and more settings, and kill it afterwards."""
    given = json.dumps(settings_for(url, **options) | (more or {}))
    with Program(
        [sys.executable, "-m", __name__, given, "velocity_worker", *arguments],
        env=os.environ | {"PYTHONPATH": os.pathsep.join([str(TESTS), str(TESTS.parent)])},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def id_of(process: Program) -> str:
    """Wait until a worker handles signals, and return its id."""
    line = process.stdout.readline()
    assert "started" in line, process.stderr.read()
    return line.split()[1]
