"""The Celery transport, and real workers that are killed."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys

import pytest

import velocity
from support.manual import ROOT
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity.py.integrations.databases import database

kombu = pytest.importorskip("kombu")
pytest.importorskip("celery")
pytest.importorskip("velocity.celery")

ENVIRONMENT = os.environ | {"PYTHONPATH": str(ROOT), "PYTHONWARNINGS": ""}
APP = """
import os, pathlib, time
from celery import Celery, chord
app = Celery("app", broker="velocity://./db", backend="velocity://")
app.conf.update(
    broker_transport="velocity.celery:Transport", task_acks_late=True,
    broker_transport_options={"lease": float(os.environ["LEASE"])},
)

@app.task(name="gated")
def gated(n):
    pathlib.Path("started").touch()
    while not os.path.exists("gate"):
        time.sleep(0.02)
    return n

@app.task(name="total")
def total(numbers):
    return sum(numbers)

if __name__ == "__main__":
    print(chord([gated.s(n) for n in range(4)], total.s())().get(timeout=170))
"""


@pytest.fixture
def url(tmp_path):
    url = f"velocity://{tmp_path}/db"
    with database(url):
        yield url


def test_the_binding_of_a_temporary_queue_is_renewed(url):
    with kombu.Connection(url, transport_options={"binding_ttl": 0.3}) as connection:
        queue = kombu.Queue("q", kombu.Exchange("e", "fanout"), auto_delete=True)
        queue(connection.channel()).declare()
        bindings = database(url)["celery_bindings"]
        eventually(lambda: any(each.version > 1 for each in bindings.scan()))
    eventually(lambda: not list(bindings.scan()))


def test_a_rejected_message_is_dead_after_its_attempts(url):
    options = {"max_attempts": 2, "lease": 3600}
    with kombu.Connection(url, transport_options=options) as connection:
        queue = connection.SimpleQueue("q")
        queue.put("poison")
        for redelivered in (False, True):
            message = queue.get_nowait()
            assert message.delivery_info["redelivered"] is redelivered
            message.requeue()
    assert database(url).queue("celery_messages").counts()["dead"] == 1


def test_a_task_with_an_eta_waits_in_the_database(url):
    with kombu.Connection(url) as connection:
        headers = {"task": "later", "eta": "2060-01-01T00:00:00+00:00"}
        connection.SimpleQueue("q").put([], headers=headers)
    assert database(url).queue("celery_messages").counts()["delayed"] == 1


def test_urls_are_kept_and_their_tokens_are_hidden(url):
    connection = kombu.Connection("velocity://a:1,b:2?token=secret&timeout=1")  # never connects
    assert connection.clone().as_uri() == "velocity://a:1,b:2?token=**&timeout=1"
    with pytest.raises(velocity.ConfigError, match="semicolon"):
        kombu.Connection(f"{url};{url}").connect()


@contextlib.contextmanager
def running(directory, *arguments, lease=3600):
    """A Python process. It is killed at the end, together with its children."""
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "start_new_session": True}
    environment = ENVIRONMENT | {"LEASE": str(lease)}
    command = [sys.executable, *arguments]
    with Program(command, cwd=directory, env=environment, text=True, **options) as program:
        try:
            yield program
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(program.pid, signal.SIGKILL)


@pytest.mark.slow
@pytest.mark.parametrize("pool", ["prefork", "threads", "solo"])
def test_a_chord_survives_the_kill_of_its_worker_which_is_the_owner(tmp_path, pool):
    (tmp_path / "app.py").write_text(APP)
    worker = "-m", "celery", "-A", "app", "worker", "-c2", "-linfo", f"--pool={pool}"
    with running(tmp_path, *worker, lease=1) as first:
        eventually(lambda: "ready." in first.stderr.readline())
        with running(tmp_path, "app.py") as client:
            eventually((tmp_path / "started").exists)
            os.killpg(first.pid, signal.SIGKILL)
            first.wait(DEADLINE)
            (tmp_path / "gate").touch()
            with running(tmp_path, *worker):
                assert client.stdout.read() == "6\n", client.stderr.read()


@pytest.mark.slow
def test_the_example(tmp_path):
    with running(tmp_path, str(ROOT / "examples" / "celery_app.py")) as example:
        assert example.stdout.readline() == "285\n"
