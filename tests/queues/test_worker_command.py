"""Processes of `velocity worker`, with signals, kills and outages."""

import os
from contextlib import ExitStack
from datetime import datetime, timedelta
from pathlib import Path
from signal import SIGINT, SIGKILL, SIGTERM

import pytest

import velocity
from support.cluster.deployment import retried
from support.processes.children import worker_of
from support.processes.serve import ServeProcess
from support.queues import HOUR, counted
from support.waiting import DEADLINE, eventually
from support.worker_command import SHARED, await_log, open_shared

pytestmark = pytest.mark.slow

APP = "support.worker_app"


@pytest.fixture(params=["in_thread", "in_task"])
def handler(request):
    return f"{APP}:{request.param}"


@pytest.mark.parametrize("number", [SIGTERM, SIGINT])
def test_a_signal_to_the_process_group_drains(start, handler, number):
    worker = start(handler, *SHARED, "--concurrency", "2", "--topic", "default")
    await_log(worker, "working on")
    with open_shared() as db:
        assert worker_of(db.owner) == worker.pid
        db.queue("jobs").put("other", topic="other")
        db.queue("jobs").put_many(["gate"] * 3)
        assert worker.stdout.readline() == worker.stdout.readline() == "gate\n"
        os.killpg(worker.pid, number)
        await_log(worker, "Running jobs: 2")
        Path("gate").touch()
        assert worker.communicate() == ("", "") and worker.returncode == 0
        assert counted(db.queue("jobs")) == {"ready": 2}


@pytest.mark.parametrize("grace", [[], ["--grace", "0.1"]])
def test_a_second_signal_or_the_grace_period_releases(start, handler, grace):
    with open_shared() as db:
        db.queue("jobs").put_many(["first", "second"])
    worker = start(handler, *SHARED, *grace)
    assert worker.stdout.readline() == "first\n"
    worker.terminate()
    await_log(worker, "stopping")
    if not grace:
        worker.send_signal(SIGINT)
    assert "Traceback" not in worker.stderr.read() and worker.returncode == 0
    with open_shared() as db, db.queue("jobs").claim() as job:
        assert (job.body, job.attempts) == ("first", 1)


def test_outages_at_startup_while_idle_and_at_a_settlement(start, handler, tmp_path):
    with ServeProcess(tmp_path, "tcp") as server, velocity.from_url(server.url) as db:
        queue = db.queue("jobs")
        queue.configure(lease=HOUR, keep=HOUR)
        server.stop(SIGTERM)
        worker = start(handler, "--connect", server.url, "--timeout", "1", "--queue", "jobs")
        await_log(worker, "cannot open the queue")
        server.start()
        await_log(worker, "working on")
        server.stop(SIGKILL)
        await_log(worker, "cannot claim")
        server.start()
        await_log(worker, "can claim")
        retried(lambda: queue.put("gate", id="a"))
        assert worker.stdout.readline() == "gate\n"
        server.stop(SIGKILL)
        Path("gate").touch()
        await_log(worker, "cannot settle")
        server.start()
        info = queue.wait("a", DEADLINE)
        assert (info.result, info.attempts) == (True, 1)
        assert queue.wait(queue.put("gate"), DEADLINE).result is True


def test_a_signal_stops_an_idle_worker_during_an_outage(start, handler, tmp_path):
    with ServeProcess(tmp_path, "tcp") as server:
        worker = start(handler, "--connect", server.url, "--timeout", "1", "--queue", "jobs")
        await_log(worker, "working on")
        server.stop(SIGKILL)
        await_log(worker, "cannot claim")
        worker.terminate()
        assert "Traceback" not in worker.stderr.read() and worker.returncode == 0


def test_a_settlement_is_given_up_when_the_lease_ends(start, handler, tmp_path):
    with ServeProcess(tmp_path, "tcp") as server, velocity.from_url(server.url) as db:
        queue = db.queue("jobs")
        queue.configure(lease=2, keep=HOUR)
        id = queue.put("gate")
        worker = start(handler, "--connect", server.url, "--timeout", "1", "--queue", "jobs")
        assert worker.stdout.readline() == "gate\n"
        server.stop(SIGKILL)
        Path("gate").touch()
        await_log(worker, "may run again")
        server.start()
        info = queue.wait(id, DEADLINE)
        assert info.result is True and info.attempts > 1


@pytest.mark.parametrize("is_served", [False, True])
def test_jobs_and_occurrences_take_effect_once_under_kills(start, is_served, tmp_path, monkeypatch):
    kinds = ("record_in_thread", "open_queue"), ("record_in_task", "open_async_queue")
    with ExitStack() as stack:
        server = is_served and stack.enter_context(ServeProcess(tmp_path, "tcp"))
        url = f"{server.url if server else 'velocity://./data'}?timeout={DEADLINE}"
        monkeypatch.setenv("APP_URL", url)
        with velocity.from_url(url) as db:
            db.create_collection("runs")
        workers, ids = [], []
        for round in range(7):
            handler, source = (f"{APP}:{name}" for name in kinds[round % 2])
            workers.append(start(handler, "--queue-from", source, "--concurrency", "3"))
            await_log(workers[-1], "working on")
            with velocity.from_url(url) as db:
                eventually(lambda: db["runs"].count({"pid": workers[-1].pid}))
                ids += db.queue("jobs").put_many(range(300))
            if len(workers) == 3:
                os.killpg(workers.pop(0).pid, SIGKILL)
            if server and round % 3 == 2:
                server.restart(SIGKILL)
        db = stack.enter_context(velocity.from_url(url))
        retried(lambda: db.queue("jobs").unschedule("tick"))
        eventually(lambda: not db["jobs"].count({"topic": "default"}))
        runs = [run["job"] for run in db["runs"].scan()]
    assert len(runs) == len(set(runs)) and set(runs) > set(ids)
    times = [datetime.fromisoformat(id.removeprefix("tick@")) for id in set(runs) - set(ids)]
    assert not any((time - times[0]) % timedelta(seconds=0.02) for time in times)


def test_a_handler_can_terminate_its_forks(start):
    with open_shared() as db:
        queue = db.queue("jobs")
        queue.configure(keep=HOUR)
        start(f"{APP}:terminate_a_child", *SHARED)
        assert queue.wait(queue.put(0), DEADLINE).result == -SIGTERM


@pytest.mark.parametrize("kind", ["def", "async def"])
def test_the_queue_of_the_module_is_the_default(start, kind):
    Path("tasks.py").write_text(
        "import dataclasses, velocity\n"
        "Point = dataclasses.make_dataclass('Point', [('x', int)])\n"
        "queue = velocity.open('data', share=True).queue('jobs', keep=None, type=Point)\n"
        f"{kind} double(job): return 2 * job.body.x\n"
    )
    worker = start("tasks:double")
    await_log(worker, "working on")
    with open_shared() as db:
        queue = db.queue("jobs")
        invalid, valid = queue.put_many(["no point", {"x": 21}])
        assert queue.wait(valid, DEADLINE).result == 42 and queue.get(invalid).error
        assert worker_of(db.owner) == worker.pid


@pytest.mark.parametrize(
    "arguments, message",
    [
        (["tasks.py", *SHARED], "expected MODULE:NAME"),
        (["missing:run", *SHARED], "No module named 'missing'"),
        (["os:missing", *SHARED], "no attribute 'missing'"),
        (["os:sep", *SHARED], "must be a function"),
        (["broken:run", *SHARED], 'broken.py", line 1'),
        (["os:stat"], "must have one queue"),
        (["os:stat", "-d", "data"], "require --queue"),
        (["os:stat", "--queue-from", "os:getpid"], "must be a queue"),
        (["os:stat", "--queue-from", f"{APP}:open_async_queue"], "must be async"),
        (["os:stat", *SHARED, "--concurrency", "0"], "--concurrency must"),
        (["os:stat", *SHARED, "--concurrency", "10001"], "--concurrency must"),
        (["os:stat", *SHARED, "--processes", "0"], "--processes must"),
        (["os:stat", *SHARED, "--processes", "257"], "--processes must"),
        (["os:stat", *SHARED, "--grace", "nan"], "--grace must"),
    ],
)
def test_invalid_input_creates_nothing(start, arguments, message):
    Path("broken.py").write_text("import missing")
    worker = start(*arguments)
    errors = worker.stderr.read()
    assert message in errors and ("Traceback" in errors) == ("broken" in message)
    assert worker.returncode == 2 and not Path("data").exists()


def test_the_queue_may_be_a_lazy_import_of_the_handlers_module(start, monkeypatch):
    monkeypatch.setenv("PYTHON_LAZY_IMPORTS", "all")
    Path("app.py").write_text(
        "import velocity\njobs = velocity.open('data', share=True).queue('jobs', keep=60)"
    )
    Path("tasks.py").write_text(
        "import winreg\nfrom app import jobs\ndef double(job): return 2 * job.body"
    )
    with open_shared() as db:
        jobs = db.queue("jobs", keep=60)
        id, worker = jobs.put(21), start("tasks:double")
        eventually(lambda: worker.poll() is not None or jobs.get(id).state == "done")
        assert jobs.get(id).result == 42
