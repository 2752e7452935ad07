"""The project's tasks."""

import multiprocessing
import os
import signal
import time
from pathlib import Path

from django.db import connection
from django.tasks import task

from support.waiting import DEADLINE, eventually
from velocity.py.integrations.databases import database


def lines_of(path):
    return Path(path).read_text().splitlines() if os.path.exists(path) else []


def append(path, line):
    with open(path, "a") as file:
        file.write(f"{line}\n")


@task
def echo(*args, **kwargs):
    return [args, kwargs]


@task
async def echo_async(value):
    return value


@task
def fail(message):
    raise ValueError(message)


@task
def leave():
    raise SystemExit(3)


@task
def unserializable():
    return object()


@task
def large(size):
    return "x" * size


@task(takes_context=True)
def inspect_self(context):
    stored = inspect_self.get_result(context.task_result.id)
    return [context.attempt, context.task_result.status, stored.status, stored.worker_ids]


@task(takes_context=True)
def interrupted_once(context):
    if context.attempt == 1:
        raise KeyboardInterrupt


@task
def note(path, line):
    append(path, line)


@task
def gated(path):
    """Append this process's id to a file, and wait for the file PATH.open."""
    append(path, os.getpid())
    eventually(lambda: os.path.exists(f"{path}.open"))
    return os.getpid()


@task
def suicide():
    os.kill(os.getpid(), signal.SIGKILL)


@task
def kill_owner(url, path, line):
    """Kill the database's owner, a child of some worker. A later attempt acts like `note`."""
    if not os.path.exists(marker := f"{path}.{line}"):
        append(marker, owner := eventually(lambda: database(url).owner))
        os.kill(owner, signal.SIGKILL)
    append(path, line)


@task
def query():
    """Return whether the ORM had a connection before this task's query."""
    was_connected = connection.connection is not None
    with connection.cursor() as cursor:
        cursor.execute("SELECT 1")
    return was_connected


@task
def terminate_child(path):
    def idle():
        append(path, "started")
        for _ in range(DEADLINE):
            time.sleep(1)

    child = multiprocessing.get_context("fork").Process(target=idle)
    child.start()
    eventually(lambda: lines_of(path))
    child.terminate()
    child.join(DEADLINE)
    return child.exitcode
