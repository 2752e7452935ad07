"""A site stays available while a task holds the GIL of the worker that has opened the directory."""

import contextlib
import os
import signal
import subprocess
import sys

import pytest

from support.processes.children import TESTS
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually

for package in ("apscheduler", "celery", "django", "huey"):
    pytest.importorskip(package)

pytestmark = pytest.mark.slow

SETTINGS = f"""
URL = "velocity://./data?timeout={DEADLINE}"
SECRET_KEY, USE_TZ = "test", True
INSTALLED_APPS = ["velocity.django"]
TASKS = dict(default=dict(BACKEND="velocity.django.TaskBackend", OPTIONS=dict(url=URL)))
CACHES = dict(default=dict(BACKEND="velocity.django.Cache", LOCATION=URL))
"""
TASK = """
import ctypes, os, sys, time, velocity
from settings import URL
from velocity.py.integrations.databases import database

def hold_gil(*_):
    open("started", "w").close()
    while not os.path.exists("alone"):
        time.sleep(0.01)
    database(URL).list_collections()  # fails over, if the owner has exited
    libc = ctypes.PyDLL(None)  # its functions do not release the GIL
    sys.setswitchinterval(1000)
    libc.mkdir(b"holding", 0o700)
    while True:
        libc.pause()
"""
DJANGO = """
import django
django.setup()
from django.tasks import task
@task
def busy():
    hold_gil()
enqueue = busy.enqueue
"""
HUEY = """
from velocity.huey import VelocityHuey
huey = VelocityHuey("app", url=URL)
enqueue = huey.task()(hold_gil)
"""
CELERY = """
import celery
app = celery.Celery(broker=URL)
app.conf.broker_transport = "velocity.celery:Transport"
enqueue = app.task(hold_gil).delay
"""
APSCHEDULER = """
from apscheduler.schedulers.blocking import BlockingScheduler
from velocity.apscheduler import JobStore
scheduler = BlockingScheduler(jobstores={"default": JobStore(URL)})
scheduler.add_job(hold_gil, misfire_grace_time=None)
def enqueue(): pass
"""
QUEUE = """
queue = velocity.from_url(URL).queue("jobs")
def enqueue(): queue.put(0)
"""
OWN_HANDLE = "db = velocity.from_url(URL)\n"


def program(call):
    """A worker that has used the integration's handle before it starts."""
    return ["-c", f"from app import *; database(URL); {call}"]


WORKERS = {
    "django": (DJANGO, ["-m", "django", "velocity_worker"]),
    "django-call": (
        DJANGO,
        program("from django.core import management as m; m.call_command('velocity_worker')"),
    ),
    "huey": (HUEY + OWN_HANDLE, ["-m", "huey.bin.huey_consumer", "app.huey"]),
    "huey-process": (HUEY, program("huey.create_consumer(worker_type='process').run()")),
    "huey-call": (HUEY, program("huey.create_consumer().run()")),
    "celery": (CELERY + OWN_HANDLE, ["-m", "celery", "-A", "app", "worker", "-P", "threads"]),
    "celery-prefork": (CELERY, ["-m", "celery", "-A", "app", "worker", "-c", "1"]),
    "celery-call": (CELERY, program("app.worker_main(['worker', '-P', 'solo'])")),
    "velocity": (QUEUE, ["-m", "velocity", "worker", "app:hold_gil"]),
    "apscheduler": (APSCHEDULER, program("scheduler.start()")),
}
REQUESTS = f"""
{DJANGO}
import velocity
from django.core.cache import cache
from settings import URL

result = enqueue()
result.refresh()
assert result.status == "READY"
cache.set_many(dict.fromkeys(range(400), "sweeps"))
assert cache.add("n", 1) and cache.incr("n") == 2 and cache.touch("n") and cache.delete("n")
cache.clear()
queue = velocity.from_url(URL).queue("new")
assert queue.get(queue.put("body")).body == "body"
"""


@contextlib.contextmanager
def running(directory, *arguments):
    environment = {"PYTHONPATH": str(TESTS.parent), "DJANGO_SETTINGS_MODULE": "settings"}
    with Program(
        [sys.executable, *arguments],
        cwd=directory,
        env=os.environ | environment,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,
    ) as process:
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


@pytest.mark.parametrize("failover", [False, True], ids=["first", "failover"])
@pytest.mark.parametrize("name", WORKERS)
def test_a_new_web_process_is_served(tmp_path, name, failover):
    app, command = WORKERS[name]
    (tmp_path / "settings.py").write_text(SETTINGS)
    (tmp_path / "app.py").write_text(TASK + app)
    producer = program("enqueue(); print('enqueued', flush=True); sys.stdin.read()")
    with running(tmp_path, *producer) as first:
        assert first.stdout.readline() == b"enqueued\n"
        if not failover:
            first.communicate()
        with running(tmp_path, *command) as worker:
            eventually(lambda: (tmp_path / "started").exists() or worker.poll() is not None)
            assert worker.poll() is None
            first.communicate()
            (tmp_path / "alone").touch()
            eventually((tmp_path / "holding").exists)
            with running(tmp_path, "-c", REQUESTS) as web:
                assert web.wait(DEADLINE) == 0
