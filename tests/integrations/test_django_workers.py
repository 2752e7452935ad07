"""Django's `velocity_worker` in real processes, which get signals and are killed."""

# ruff: noqa: E402

import contextlib
import os
import signal
import subprocess
import sys
import time
from datetime import timedelta

import pytest

pytest.importorskip("django")

from support.django_site import id_of, set_up, url_of, using, worker

set_up()

from django.tasks import default_task_backend as backend
from django.utils import timezone

from support.django_site import tasks
from support.manual import ROOT
from support.processes.children import worker_of
from support.waiting import DEADLINE, attempts, eventually
from velocity.django import WorkerLostError
from velocity.py.integrations.databases import database
from velocity.py.integrations.django.command import CLAIM_WAIT

LEASE = 1  # seconds, for a worker that is killed


@pytest.fixture
def url(tmp_path):
    return url_of(tmp_path / "data")


@pytest.fixture
def log(tmp_path):
    return str(tmp_path / "log")


@contextlib.contextmanager
def owning_worker(tmp_path, **options):
    """Start a worker whose child owns the directory, and point this process at it."""
    with worker(url := url_of(tmp_path / "data"), **options) as process:
        eventually(lambda: (tmp_path / "data" / "velocity.sock").exists())
        with using(url):
            assert worker_of(database(url).owner) == process.pid
            yield process


def open_gate(log):
    tasks.append(f"{log}.open", "")


def finished(result):
    eventually(lambda: result.refresh() or result.is_finished)
    return result


@pytest.mark.slow
def test_sigterm_stops_a_worker_after_its_current_task(url, log):
    with using(url), worker(url) as process:
        current, following = tasks.gated.enqueue(log), tasks.echo.enqueue()
        eventually(lambda: tasks.lines_of(log))
        process.terminate()
        open_gate(log)
        assert process.wait(DEADLINE) == 0
        assert finished(current).worker_ids == [id_of(process)]
        assert (current.status, backend.get_result(following.id).status) == ("SUCCESSFUL", "READY")


@pytest.mark.slow
def test_an_idle_worker_wakes_for_a_task_and_for_a_signal(url, log, tmp_path):
    """Its tasks also get fresh ORM connections, and can terminate their children."""
    orm = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": str(tmp_path / "orm")}}
    with using(url), worker(url, more={"DATABASES": orm}) as process:
        assert [finished(tasks.query.enqueue()).return_value for _ in range(2)] == [False, False]
        assert finished(tasks.terminate_child.enqueue(log)).return_value == -signal.SIGTERM
        later = timezone.now() + timedelta(seconds=2 * CLAIM_WAIT)
        assert finished(tasks.echo.using(run_after=later).enqueue()).started_at >= later
        time.sleep(2 * CLAIM_WAIT)  # makes the longer kind of wait likely; either must end
        process.terminate()
        assert process.wait(DEADLINE) == 0 and "Tasks run: 4" in process.stdout.read()


@pytest.mark.slow
def test_a_task_survives_the_kill_of_its_worker_and_the_owner(tmp_path, url, log):
    with owning_worker(tmp_path, lease=LEASE) as first:
        result = tasks.gated.enqueue(log)
        eventually(lambda: tasks.lines_of(log))
        later = timezone.now() + timedelta(seconds=2 * LEASE)
        delayed = tasks.note.using(run_after=later).enqueue(f"{log}.delayed", "ran")
        first.kill()
        first.wait(DEADLINE)
        open_gate(log)
        with worker(url) as second, worker(url) as third:
            ids = {process.pid: id_of(process) for process in (first, second, third)}
            assert finished(result).worker_ids == [ids[first.pid], ids[result.return_value]]
            assert finished(delayed).attempts == 1 and delayed.started_at >= later
    assert [error.exception_class for error in result.errors] == [WorkerLostError]
    assert ids[first.pid] in result.errors[0].traceback
    assert tasks.lines_of(f"{log}.delayed") == ["ran"]


@pytest.mark.slow
def test_a_task_that_kills_every_worker_fails_with_all_its_attempts(url):
    ids = []
    with using(url):
        result = tasks.suicide.enqueue()
        for _ in range(3):
            with worker(url, lease=LEASE, max_attempts=3) as process:
                assert process.wait(DEADLINE) == -signal.SIGKILL
                ids.append(id_of(process))
        assert (finished(result).status, result.worker_ids) == ("FAILED", ids)
        assert not backend.work_one()
    assert [error.exception_class for error in result.errors] == [WorkerLostError] * 3
    assert all(id in error.traceback for id, error in zip(ids, result.errors))


@pytest.mark.slow
def test_a_task_longer_than_its_lease_runs_once(tmp_path):
    """A stalled machine may lose any lease, so each further attempt has a longer one."""
    lease = 0.25
    for _ in attempts(lambda: "every lease was lost"):
        lease *= 2
        url, log = url_of(tmp_path / f"data-{lease}"), str(tmp_path / f"log-{lease}")
        with using(url), worker(url, lease=lease) as one, worker(url, lease=lease) as other:
            assert id_of(one) != id_of(other)
            result = tasks.gated.enqueue(log)
            eventually(lambda log=log: tasks.lines_of(log))
            backend.queue.wait(result.id, timeout=3 * lease)
            open_gate(log)
            if finished(result).attempts == 1:
                assert result.status == "SUCCESSFUL" and len(tasks.lines_of(log)) == 1
                return


@pytest.mark.slow
def test_no_task_is_lost_when_busy_owners_are_killed(url, log):
    with using(url):
        results = [
            tasks.kill_owner.enqueue(url, log, n) if n % 400 == 399 else tasks.note.enqueue(log, n)
            for n in range(1500)
        ]
    with contextlib.ExitStack() as stack:
        for _ in range(4):
            stack.enter_context(worker(url, lease=LEASE, max_attempts=None))
        eventually(lambda: set(tasks.lines_of(log)) == {str(n) for n in range(1500)}, every=0.05)
        with using(url):
            assert {finished(result).status for result in results} == {"SUCCESSFUL"}
    assert len(tasks.lines_of(log)) <= sum(result.attempts for result in results)
    assert all(len(result.errors) == result.attempts - 1 for result in results)


@pytest.mark.slow
def test_the_example_runs(tmp_path):
    command = [sys.executable, str(ROOT / "examples" / "django_site.py")]
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    done = subprocess.run(
        command, capture_output=True, text=True, cwd=tmp_path, env=environment, timeout=DEADLINE
    )
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines()[-4:] == [
        "ada@example.com: SUCCESSFUL, message 2",
        "bob@example.com: SUCCESSFUL, message 1",
        "nobody: FAILED, builtins.ValueError",
        "Messages sent, according to the cache: 2",
    ]
