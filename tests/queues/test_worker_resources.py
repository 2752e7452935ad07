"""Workers and schedules in a full database, and the lifetime of their threads."""

from __future__ import annotations

import gc
import threading

import pytest

import velocity
from support.processes.children import run_in_fork
from support.queues import BRIEF, HOUR
from support.threads import running
from support.waiting import DEADLINE, eventually


def test_a_full_database_is_drained_and_its_schedules_resume(caplog):
    with velocity.open(max_memory="8MB") as db:
        queue, stop, seen = db.queue("jobs", lease=HOUR), threading.Event(), set()
        queue.schedule("tick", bytes(5000), every=BRIEF, topic="ticks")
        ids = set()
        with pytest.raises(velocity.MemoryLimitError):
            for _ in range(10**5):
                ids.add(queue.put(bytes(5000)))
        eventually(lambda: "cannot enqueue" in caplog.text)
        stalled = queue.schedules()[0].due
        with running(lambda: queue.work(lambda job: seen.add(job.id), stop=stop)):
            try:
                eventually(lambda: ids <= seen)
                eventually(lambda: (now := queue.schedules()[0]).due > stalled and not now.error)
            finally:
                stop.set()


def test_a_result_that_exceeds_the_memory_limit_makes_its_job_dead():
    with velocity.open(max_memory="8MB") as db:
        queue, stop = db.queue("jobs", lease=HOUR, keep=HOUR), threading.Event()
        id = queue.put(0)
        queue.work(lambda job: stop.set() or bytes(14 << 20), stop=stop)
        assert queue.get(id).state == "dead" and "max_memory" in queue.get(id).error


@pytest.mark.parametrize("closes", [True, False])
def test_the_threads_end_with_the_handle(tmp_path, closes):
    before, stop = set(threading.enumerate()), threading.Event()
    db = velocity.open(tmp_path)
    for name in "abc":
        db.queue("jobs").schedule(name, 0, every=BRIEF)
    names = [thread.name for thread in set(threading.enumerate()) - before]
    assert names.count("velocity-schedules") == 1
    eventually(lambda: db.queue("jobs").counts()["ready"] > 3)
    db.queue("jobs").work(lambda job: stop.set(), stop=stop, concurrency=3)
    if closes:
        db.close()
    db = None
    eventually(lambda: gc.collect() >= 0 and set(threading.enumerate()) <= before, every=0.05)
    velocity.open(tmp_path, lock_timeout=DEADLINE).close()


def test_a_queue_whose_handle_has_no_variable_keeps_its_timer():
    queue = velocity.open().queue("jobs")
    queue.schedule("tick", 0, every=BRIEF)
    gc.collect()
    queue.purge()
    eventually(lambda: queue.counts()["ready"] > 2)


def test_a_fork_starts_its_own_timer(tmp_path):
    def child():
        queue.schedule("tick", 0, every=HOUR)
        assert "velocity-schedules" in [thread.name for thread in threading.enumerate()]

    with velocity.open(tmp_path, share=True) as db:
        queue = db.queue("jobs")
        queue.schedule("tick", 0, every=HOUR)
        assert run_in_fork(child) == ""
