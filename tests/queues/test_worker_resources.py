"""Workers and schedules in a full database, and the lifetime of their threads."""

import functools
import gc
import subprocess
import sys
import threading
from contextlib import nullcontext

import pytest

import velocity
from support.processes.children import run_in_fork
from support.queues import BRIEF, HOUR
from support.threads import running
from support.waiting import DEADLINE, eventually
from velocity.py.api.queue import schedules, settlement, worker
from velocity.py.api.queue.state import Backoff


def test_a_full_database_is_drained_and_its_schedules_resume(caplog):
    with velocity.open(max_memory="8MB") as db:
        queue, stop, seen = db.queue("jobs", lease=HOUR), threading.Event(), set()
        queue.schedule("tick", bytes(5000), every=BRIEF, topic="ticks")
        ids = set()
        with pytest.raises(velocity.MemoryLimitError):
            for _ in range(10**5):
                ids.add(queue.put(bytes(5000)))
        eventually(lambda: queue.claim("ticks") is None and "cannot enqueue" in caplog.text)
        queue.schedule("tick", bytes(5000), every=BRIEF, topic="ticks")  # as at a restart
        stalled = queue.schedules()[0].due
        with running(lambda: queue.work(lambda job: seen.add(job.id), stop=stop)):
            try:
                eventually(lambda: ids <= seen)
                eventually(lambda: (now := queue.schedules()[0]).due > stalled and not now.error)
            finally:
                stop.set()


def test_a_result_waits_for_memory(caplog):
    with velocity.open(max_memory="8MB") as db:
        queue, stop = db.queue("jobs", lease=HOUR, keep=HOUR), threading.Event()
        id, result = queue.put(0), bytes(4 << 20)
        db.create_collection("ballast").put("a", {"data": bytes(5 << 20)})
        with running(lambda: queue.work(lambda job: stop.set() or result, stop=stop)):
            eventually(lambda: "cannot s" in caplog.text)
            db["ballast"].delete("a")
        assert queue.get(id).state == "done" and queue.get(id).result == result


def test_jobs_are_done_without_results_that_never_fit_and_only_one_waits(caplog, monkeypatch):
    monkeypatch.setattr(settlement, "MEMORY_WAIT", 0.2)
    with velocity.open(max_memory="8MB") as db:
        queue, stop = db.queue("jobs", lease=HOUR, keep=HOUR), threading.Event()
        queue.put_many([False, False, True])
        queue.work(lambda job: (job.body and stop.set()) or bytes(14 << 20), stop=stop)
        assert [(job.result, job.error) for job in queue.list("done")] == [
            (None, "result dropped: no memory")
        ] * 3
        assert caplog.text.count("without its result") == 3 and caplog.text.count("retrying") == 1


def test_the_timer_does_not_pause_while_it_enqueues(monkeypatch):
    monkeypatch.setattr(schedules, "STEP", 1)
    monkeypatch.setattr(Backoff, "FIRST", HOUR)
    monkeypatch.setattr(Backoff, "LONGEST", HOUR)
    with velocity.open() as db:
        queue = db.queue("jobs")
        for n in range(50):
            queue.schedule(str(n), n, every=HOUR)
        queue._jobs.update_where({"state": "schedule"}, {"$set": {"due": 1}})
        eventually(lambda: queue.counts()["ready"] == 50)


@pytest.mark.parametrize("closes", [True, False])
def test_the_threads_end_with_the_handle(tmp_path, closes):
    before, stop = set(threading.enumerate()), threading.Event()
    db = velocity.open(tmp_path)
    for name in "abc":
        db.queue("jobs").schedule(name, 0, every=BRIEF)
    names = [thread.name for thread in set(threading.enumerate()) - before]
    assert names.count("velocity-schedules") == 1
    eventually(lambda: db.queue("jobs").counts()["ready"] == 3)
    db.queue("jobs").work(lambda job: stop.set(), stop=stop, concurrency=3)
    if closes:
        db.close()
    db = None
    eventually(lambda: gc.collect() >= 0 and set(threading.enumerate()) <= before, every=0.05)
    velocity.open(tmp_path, lock_timeout=DEADLINE).close()


@pytest.mark.parametrize("raises", [False, True])
def test_work_ends_after_its_threads_have_ended(monkeypatch, raises):
    async def needs_asyncio(job):
        pass

    @functools.wraps(needs_asyncio)
    def handler(job):
        stop.set()
        return needs_asyncio(job) if raises else None

    monkeypatch.setattr(worker, "LINGER", DEADLINE)
    with velocity.open() as db:
        queue, stop, before = db.queue("jobs"), threading.Event(), set(threading.enumerate())
        for _ in range(50):
            queue.put(0)
            with pytest.raises(velocity.QueryError, match="async") if raises else nullcontext():
                queue.work(handler, stop=stop)
            stop.clear()
            names = {thread.name for thread in set(threading.enumerate()) - before}
            assert names <= {"velocity-leases"}


def test_a_queue_whose_handle_has_no_variable_keeps_its_timer():
    queue = velocity.open().queue("jobs")
    queue.schedule("tick", 0, every=BRIEF)
    gc.collect()
    for _ in range(3):
        eventually(queue.purge)


def test_a_fork_starts_its_own_timer(tmp_path):
    def child():
        queue.schedule("tick", 0, every=HOUR)
        assert "velocity-schedules" in [thread.name for thread in threading.enumerate()]

    with velocity.open(tmp_path, share=True) as db:
        queue = db.queue("jobs")
        queue.schedule("tick", 0, every=HOUR)
        assert run_in_fork(child) == ""


@pytest.mark.parametrize(
    "setup, copies",
    [
        ("", 1),
        ("import logging; logging.basicConfig()", 1),
        ("import logging; logging.getLogger('velocity').addHandler(logging.NullHandler())", 0),
    ],
)
def test_a_failure_is_printed_once_unless_the_program_handles_it(setup, copies):
    program = f"""{setup}
import threading, velocity
queue, stop = velocity.open().queue("jobs"), threading.Event()
queue.put({{}})
queue.work(lambda job: stop.set() or job.body["missing"], stop=stop)
"""
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, timeout=DEADLINE)
    assert (ended.returncode, ended.stderr.count(b"KeyError: 'missing'")) == (0, copies)


def test_a_worker_runs_one_timer_which_ends_with_it(tmp_path):
    def timers():
        return [each for each in set(threading.enumerate()) - before if "schedules" in each.name]

    def handle(job):
        counts.append(len(timers()))
        stop.set()

    with velocity.open(tmp_path) as db:
        db.queue("jobs").schedule("tick", 0, every=BRIEF)
    before, stop, counts = set(threading.enumerate()), threading.Event(), []
    with velocity.open(tmp_path) as db:
        db.queue("jobs").work(handle, stop=stop)
        assert counts[0] == 1
        eventually(lambda: not timers())
