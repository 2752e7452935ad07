"""`velocity worker` with handlers that hang, hold the GIL or crash."""

import os
import socket
from contextlib import ExitStack, suppress
from pathlib import Path
from signal import SIGCONT, SIGINT, SIGKILL, SIGSTOP, SIGTERM, SIGTSTP, SIGUSR1

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.faulty_app import is_alive, runs
from support.processes.serve import ServeProcess
from support.queues import HOUR, LARGE, counted
from support.waiting import DEADLINE, eventually, waitpid
from support.worker_command import SHARED, await_log, open_shared

pytestmark = pytest.mark.slow

APP = "support.faulty_app"
HANDLE = f"{APP}:handle"
TIME_ENDED = "the time limit was exceeded"
KILLED = "the worker process was killed by signal 9 (SIGKILL)"


@pytest.fixture
def queue(start):
    with open_shared() as db:
        queue = db.queue("jobs")
        queue.configure(lease=HOUR, keep=HOUR, backoff=0)
        yield queue


@pytest.fixture(params=["handle", "handle_in_task"])
def handler(request):
    return f"{APP}:{request.param}"


def outcomes(queue):
    """Wait until all jobs have ended. Return the state, the attempts and the error of each."""
    eventually(lambda: counted(queue).keys() <= {"done", "dead"}, every=0.05)
    return {job.body.split()[0]: (job.state, job.attempts, job.error) for job in queue.list()}


def healthy(*names):
    return dict.fromkeys(names, ("done", 1, None))


def first_run(name):
    return eventually(lambda: runs(name))[0]


@pytest.mark.parametrize("name", ["unstorable_in_thread", "unstorable_in_task"])
def test_jobs_are_done_without_results_that_cannot_be_stored(start, queue, name):
    queue.put_many(["a", "b", "c", "d"])
    start(f"support.worker_app:{name}", *SHARED, "--processes", "2", "--concurrency", "2")
    for state, attempts, error in outcomes(queue).values():
        assert (state, attempts) == ("done", 1) and "unsupported type object" in error


# --- time limits ---


@pytest.mark.parametrize("fault", ["hang", "freeze", f"freeze {LARGE}"], ids=lambda it: it[:8])
def test_a_job_and_its_key_wait_until_the_late_handler_is_dead(start, queue, fault):
    queue.configure(time_limit=2, max_attempts=2)
    await_log(start(HANDLE, *SHARED, "--processes", "2"), "working on")
    queue.put_many([f"late {fault}", "next"], key="account")
    assert outcomes(queue) == {"late": ("dead", 2, TIME_ENDED), **healthy("next")}
    assert [(run.name, run.survivors) for run in runs()] == [("late", [])] * 2 + [("next", [])]


def test_a_time_limit_ends_subprocesses_and_backs_off(start, queue, handler):
    queue.configure(time_limit=2, backoff=HOUR)
    id = queue.put("late spawn hang")
    start(handler, *SHARED)
    eventually(lambda: queue.get(id).state == "delayed")
    info = queue.get(id)
    assert info.error == TIME_ENDED and (info.due - info.started).total_seconds() > HOUR
    eventually(lambda: not is_alive(first_run("sleeper").pid))


def test_an_async_handler_is_cancelled_in_its_process(start, queue):
    queue.configure(time_limit=2, max_attempts=1)
    queue.put_many(["late cancellable", "next"])
    start(f"{APP}:handle_in_task", *SHARED)
    assert outcomes(queue) == {"late": ("dead", 1, TIME_ENDED), **healthy("next")}
    assert len({run.pid for run in runs()}) == 1


def test_a_time_limit_spares_a_handler_that_has_settled_its_job(start, queue):
    queue.configure(time_limit=2, max_attempts=1)
    queue.put("late done gate")
    start(HANDLE, *SHARED, "--processes", "2")
    assert outcomes(queue) == healthy("late")
    queue.put("clock hang")  # its limit ends later, in the other child
    eventually(lambda: not is_alive(first_run("clock").pid))
    assert is_alive(first_run("late").pid)


@pytest.mark.parametrize("attempts", [1, 2])
def test_jobs_that_another_has_frozen_lose_no_attempt(start, queue, attempts):
    queue.configure(time_limit=3, max_attempts=attempts)
    queue.put_many(["a once hang", "b once hang", "guilty after:a after:b freeze"])
    start(HANDLE, *SHARED, "--concurrency", "3")
    assert outcomes(queue) == {"guilty": ("dead", attempts, TIME_ENDED), **healthy("a", "b")}


def test_jobs_that_a_frozen_child_has_not_started_do_not_die(start, queue):
    queue.configure(time_limit=3, max_attempts=1)
    names = [f"job{number}" for number in range(30)]
    queue.put_many(["guilty", *names])
    start(f"{APP}:freeze_at_once", *SHARED, "--concurrency", "31")
    assert outcomes(queue) == {"guilty": ("dead", 1, TIME_ENDED), **healthy(*names)}


def test_a_full_database_is_drained_despite_hangs_and_crashes(start):
    with velocity.open("data", share=True, max_memory="2MB", timeout=DEADLINE) as db:
        queue = db.queue("jobs")
        queue.configure(lease=HOUR, time_limit=3, max_attempts=1)
        ids = queue.put_many(["a once hang", "late hang", "crash after:a after:late exit:3"])
        with suppress(velocity.MemoryLimitError):
            for _ in range(10**5):
                queue.put("ballast", topic="other")
        start(HANDLE, *SHARED, "--concurrency", "3", "--topic", "default")
        eventually(lambda: counted(queue, "default") == {"dead": 2}, every=0.05)
        assert {job.id for job in queue.list("dead")} == set(ids[1:])


# --- crashes ---


@pytest.mark.parametrize(
    "fault, error",
    [("signal:SIGKILL", KILLED), ("exit:0", "the worker process exited with code 0")],
)
def test_only_the_job_that_crashes_dies(start, queue, handler, fault, error):
    queue.configure(max_attempts=2)
    queue.put_many(["a once hang", "b once hang", f"guilty after:a after:b {fault}"])
    start(handler, *SHARED, "--concurrency", "3")
    assert outcomes(queue) == {"guilty": ("dead", 2, error), **healthy("a", "b")}
    assert len(runs("a")) == 2 and runs("a")[1].fence > runs("a")[0].fence
    assert len(runs("guilty")) == 3


def test_suspects_run_on_a_cluster(start, tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        queue = cluster.nodes["n1"].queue("jobs")
        queue.configure(lease=HOUR, keep=HOUR, max_attempts=1)
        queue.put_many(["a once hang", "guilty after:a signal:SIGKILL"])
        start(HANDLE, "--connect", cluster.addresses["n2"], "--queue", "jobs", "--concurrency", "2")
        assert outcomes(queue) == {"guilty": ("dead", 1, KILLED), **healthy("a")}


def test_a_job_that_crashes_alone_runs_once(start, queue):
    queue.configure(max_attempts=1)
    queue.put_many(["guilty spawn signal:SIGKILL", "next"])
    start(HANDLE, *SHARED)
    assert outcomes(queue) == {"guilty": ("dead", 1, KILLED), **healthy("next")}
    assert len(runs("guilty")) == 1
    eventually(lambda: not is_alive(first_run("sleeper").pid))


def test_others_run_at_full_concurrency_beside_a_suspect_and_a_stop_releases_the_rest(start, queue):
    queue.put_many(["a gate", "b gate", "c gate"])
    worker = start(HANDLE, *SHARED, "--concurrency", "3")
    eventually(lambda: len(runs()) == 3)
    os.kill(runs()[0].pid, SIGKILL)
    eventually(lambda: len(runs()) == 4)
    queue.put_many(["x after:y after:z", "y after:z after:x", "z after:x after:y"])
    eventually(lambda: counted(queue) == {"done": 3, "held": 3})
    assert len(runs()) == 7 and len({run.pid for run in runs()}) == 3
    worker.terminate()
    eventually(lambda: counted(queue) == {"done": 3, "held": 1, "ready": 2})
    Path("gate").touch()
    assert worker.wait(DEADLINE) == 0 and [job.attempts for job in queue.list("ready")] == [0, 0]


def test_suspects_of_a_killed_worker_run_alone(start, queue, handler):
    queue.configure(max_attempts=2)
    queue.put_many(["a", "b", "guilty signal:SIGKILL", "c"])
    queue.claim_many(4, lease=0.01, renew=False)
    start(handler, *SHARED, "--concurrency", "8")
    ended = outcomes(queue)
    assert ended.pop("guilty") == ("dead", 2, KILLED) and len(runs()) == 4
    assert {state for state, *_ in ended.values()} == {"done"}


def test_a_suspect_is_not_released_when_the_child_that_claimed_it_crashes(start, queue):
    queue.configure(max_attempts=2)
    queue.put("suspect gate")
    queue.claim(lease=0.01, renew=False)
    start(HANDLE, *SHARED, "--concurrency", "2")
    first_run("suspect")
    queue.put("guilty once signal:SIGKILL")
    eventually(lambda: queue.counts()["held"] == 2 and queue.jobs.count({"error": KILLED}))
    Path("gate").touch()
    assert outcomes(queue)["suspect"][:2] == ("done", 2) and len(runs("suspect")) == 1


def test_a_crash_does_not_restart_the_owner_of_the_directory(start):
    worker = start(HANDLE, *SHARED)
    await_log(worker, "working on")
    with open_shared() as db:
        owner, queue = db.owner, db.queue("jobs")
        queue.configure(max_attempts=1, keep=HOUR)
        queue.put_many(["guilty exit:3", "next"])
        assert outcomes(queue)["next"][0] == "done" and db.owner == owner
    worker.terminate()
    assert worker.wait(DEADLINE) == 0
    velocity.open("data").close()


@pytest.mark.parametrize("fault, error", [("signal:SIGKILL", KILLED), ("freeze", TIME_ENDED)])
def test_an_unshared_database_survives_its_handlers(start, fault, error):
    with velocity.open("data") as db:
        queue = db.queue("jobs")
        queue.configure(lease=HOUR, keep=HOUR, max_attempts=1, time_limit=3)
        queue.put_many(["a once hang", f"guilty after:a {fault}"])
        queue.put("last signal:SIGTERM", priority=-1)
    worker = start(HANDLE, "--queue-from", f"{APP}:unshared", "--concurrency", "2")
    assert worker.wait(DEADLINE) == 0
    with velocity.open("data") as db:
        assert outcomes(db.queue("jobs")) == {"guilty": ("dead", 1, error), **healthy("a", "last")}


def test_a_database_in_memory_is_not_lost_to_a_time_limit(start):
    start(HANDLE, "--queue-from", f"{APP}:in_memory")
    assert first_run("late").pid == first_run("hung").pid


def test_an_application_that_cannot_run_twice_takes_turns(start, queue):
    with socket.create_server(("127.0.0.1", 0)) as unused:
        Path("port").write_text(str(unused.getsockname()[1]))
    queue.configure(max_attempts=1)
    queue.put_many(["a once hang", "guilty after:a signal:SIGKILL"])
    worker = start(HANDLE, "--queue-from", f"{APP}:with_port", "--concurrency", "2")
    assert outcomes(queue) == {"guilty": ("dead", 1, KILLED), **healthy("a")}
    assert queue.wait(queue.put("next"), DEADLINE).state == "done" and worker.poll() is None


# --- leases ---


@pytest.mark.parametrize("is_served", [False, True])
def test_a_frozen_handler_keeps_its_lease_while_the_owner_restarts(start, is_served, tmp_path):
    with ExitStack() as stack:
        server = is_served and stack.enter_context(ServeProcess(tmp_path, "tcp"))
        url = server.url if server else "velocity://./data"
        with velocity.from_url(url) as db:
            db.queue("jobs").configure(lease=12, keep=HOUR)
            id = db.queue("jobs").put("busy once freeze:16")
            start(HANDLE, "--connect", url, "--queue", "jobs")
            first_run("busy")
        if server:
            server.restart(SIGTERM)
        eventually(lambda: velocity.from_url(url, timeout=DEADLINE).close() is None)
        with velocity.from_url(url, timeout=DEADLINE) as db:
            info = db.queue("jobs").wait(id, DEADLINE)
    assert (info.state, info.attempts, info.result) == ("done", 1, False)


def test_a_handler_is_killed_when_its_lease_is_lost(start, tmp_path):
    with ServeProcess(tmp_path, "tcp") as server, velocity.from_url(server.url) as db:
        db.queue("jobs").configure(lease=3, keep=HOUR)
        db.queue("jobs").put("cut once hang")
        start(HANDLE, "--connect", server.url, "--timeout", "1", "--queue", "jobs")
        pid = first_run("cut").pid
        server.stop(SIGKILL)
        eventually(lambda: not is_alive(pid))
        server.start()
        eventually(lambda: len(runs()) == 2)


# --- stopping ---


@pytest.mark.parametrize("fault", ["freeze", "pool", "spawn hang"])
def test_the_grace_period_ends_a_handler_before_its_job_is_released(start, queue, fault, handler):
    id = queue.put(f"stuck {fault}")
    worker = start(handler, *SHARED, "--grace", "0.1")
    pid = first_run("stuck").pid
    worker.terminate()
    job = queue.claim(wait=DEADLINE)
    assert not is_alive(pid) and (job.id, job.attempts) == (id, 1) and worker.wait(DEADLINE) == 0
    eventually(lambda: not any(is_alive(run.pid) for run in runs()))


def test_a_frozen_job_of_an_unshared_database_is_released(start):
    with velocity.open("data") as db:
        db.queue("jobs").put("stuck freeze")
    worker = start(HANDLE, "--queue-from", f"{APP}:unshared", "--grace", "0.1")
    first_run("stuck")
    worker.terminate()
    assert worker.wait(DEADLINE) == 0 and len(runs()) == 1
    with velocity.open("data") as db, db.queue("jobs").claim() as job:
        assert job.attempts == 1


@pytest.mark.parametrize("is_stopped", [False, True])
def test_no_process_outlives_a_killed_supervisor(start, queue, is_stopped):
    queue.put_many(["a spawn freeze", "b spawn freeze"])
    worker = start(HANDLE, *SHARED, "--processes", "2")
    eventually(lambda: len(runs()) == 4)
    if is_stopped and os.path.exists("/proc"):  # only Linux resumes it
        os.kill(runs()[0].pid, SIGSTOP)
    worker.kill()
    eventually(lambda: not any(is_alive(run.pid) for run in runs()))


@pytest.mark.parametrize("number", [SIGTERM, SIGINT])
def test_a_signal_to_every_process_is_one_request(start, queue, number):
    queue.put_many(["a gate", "b gate", "c"])
    worker = start(HANDLE, *SHARED, "--processes", "2")
    eventually(lambda: len(runs()) == 2)
    for pid in [worker.pid, *(run.pid for run in runs()), worker.pid]:
        os.kill(pid, number)
    await_log(worker, "stopping")
    await_log(worker, "stopping")
    Path("gate").touch()
    assert worker.wait(DEADLINE) == 0 and counted(queue) == {"done": 2, "ready": 1}


@pytest.mark.parametrize("step", ["terminate", "fork"])
def test_a_fork_of_a_handler_ends_by_an_immediate_signal_or_by_its_exit(start, queue, step):
    queue.put(f"parent {step}")
    start(HANDLE, *SHARED)
    assert outcomes(queue) == healthy("parent")


def test_other_signals_reach_the_children(start, queue):
    worker = start(HANDLE, "--queue-from", f"{APP}:with_signal_handler")
    await_log(worker, "working on")
    worker.send_signal(SIGUSR1)
    eventually(Path("signalled").exists)
    worker.send_signal(SIGTSTP)
    assert os.WIFSTOPPED(waitpid(worker.pid, os.WUNTRACED)[1])
    id = queue.put("later")
    assert queue.wait(id, 0.5) is None
    worker.send_signal(SIGCONT)
    assert queue.wait(id, DEADLINE).state == "done"


def test_a_permanent_error_in_one_child_ends_the_worker(start, queue):
    worker = start(HANDLE, *SHARED, "--processes", "2")
    await_log(worker, "working on")
    queue._db.drop_collection("jobs")
    assert worker.wait(DEADLINE) == 1 and "velocity worker: " in worker.stderr.read()


# --- starting ---


def test_a_replacement_that_is_killed_at_its_start_is_replaced_but_not_forever(start, queue):
    Path("kills").touch()
    worker = start(HANDLE, "--queue-from", f"{APP}:killed_at_start")
    await_log(worker, "working on")
    queue.configure(max_attempts=1)
    Path("kills").write_bytes(bytes(1))
    queue.put_many(["guilty signal:SIGKILL", "next"])
    assert outcomes(queue) == {"guilty": ("dead", 1, KILLED), **healthy("next")}
    Path("kills").write_bytes(bytes(100))
    queue.put("again signal:SIGKILL")
    assert worker.wait(DEADLINE) == 128 + SIGKILL and len(Path("kills").read_bytes()) == 100 - 6


def test_a_relative_address_is_that_of_the_child(start):
    Path("app").mkdir()
    with velocity.open() as db, velocity.serve(db, "unix:app/socket"):
        db.queue("jobs").configure(keep=HOUR)
        id = db.queue("jobs").put("only")
        start(HANDLE, "--queue-from", f"{APP}:in_another_directory")
        assert db.queue("jobs").wait(id, DEADLINE).state == "done"


@pytest.mark.parametrize("source", ["unshared", "in_memory"])
def test_several_processes_require_a_shared_database(start, source):
    worker = start(HANDLE, "--queue-from", f"{APP}:{source}", "--processes", "2")
    assert "share=True" in worker.stderr.read() and worker.returncode == 2 and not runs()


@pytest.mark.parametrize("name", ["decorated_async", "decorated_sync"])
def test_a_decorated_async_handler_runs(start, queue, name):
    queue.configure(max_attempts=1)
    queue.put_many(["a", "b", "c"])
    start(f"{APP}:{name}", *SHARED, "--concurrency", "2")
    assert outcomes(queue) == healthy("a", "b", "c") and len(runs()) == 3
