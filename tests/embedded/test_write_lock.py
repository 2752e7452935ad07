"""The lock to which optimistic calls escalate, and the ids that changed since a point."""

import _thread
import itertools
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

import velocity
from support.interrupts import interrupt_after, interrupting_signal
from support.threads import run_threads
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity._core.engine import WouldBlock, changed_since, track_changes, without_commit_wait
from velocity._core.limits import within


@pytest.fixture
def db():
    with velocity.open() as db:
        db.create_collection("a").put("x", {"n": 0})
        db.create_collection("b").put("x", {"n": 0})
        yield db


def lock(db, names, seconds=None):
    return db._backend.lock_collections([db[name] for name in names], seconds)


@contextmanager
def held_elsewhere(db, names, seconds=None):
    held, done = threading.Event(), threading.Event()

    def hold():
        with lock(db, names, seconds):
            held.set()
            wait_until_set(done)

    with ThreadPoolExecutor(1) as pool:
        holder = pool.submit(hold)
        wait_until_set(held)
        try:
            yield
        finally:
            done.set()
        holder.result(DEADLINE)


WRITES = {
    "put": lambda c: c.put("x", {"n": 1}),
    "batch": lambda c: c.put_many([("x", {"n": 1}), ("y", {})]),
    "claim": lambda c: c.find_one_and_update({"n": 0}, {"n": 1}),
    "filtered": lambda c: c.update_where({"n": 0}, {"n": 1}),
    "upsert": lambda c: c.update_where({"_id": "x"}, {"n": 1}, upsert=True),
}


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_writer_waits_until_its_timeout_or_the_release(db, write):
    db["a"].create_index("n")
    db["a"].find_one({"n": 0})
    with ThreadPoolExecutor(1) as pool:
        with held_elsewhere(db, "a"):
            waiting = pool.submit(write, db["a"])
            with pytest.raises(velocity.QueryTimeoutError):
                within(0.02, write, db["a"])
            write(db["b"])
            assert db["a"]["x"]["n"] == 0
        waiting.result(DEADLINE)
    assert db["a"]["x"]["n"] == 1


def test_write_that_may_not_wait_is_declined(db):
    with held_elsewhere(db, "a"), pytest.raises(WouldBlock):
        without_commit_wait(db["a"].put, "x", {})


def test_queue_waits(db):
    queue = db.queue("q")
    with held_elsewhere(db, [queue._state.jobs.name]), pytest.raises(velocity.QueryTimeoutError):
        within(0.02, queue.put, 1)
    queue.put(2)
    assert queue.claim() is not None and queue.claim() is None


def test_interrupt_ends_the_wait(db):
    with held_elsewhere(db, "a"), pytest.raises(KeyboardInterrupt):
        threading.Timer(0.02, _thread.interrupt_main).start()
        db["a"].put("x", {})
    with lock(db, "a"):  # the writer has left the queue
        assert db["a"]["x"]["n"] == 0


@pytest.mark.parametrize("call", [lambda q: q.put(2), lambda q: q.claim()], ids=["put", "claim"])
def test_interrupt_ends_the_wait_of_a_queue(db, call):
    queue = db.queue("q")
    queue.put(1)
    with held_elsewhere(db, [queue._state.jobs.name]), pytest.raises(KeyboardInterrupt):
        threading.Timer(0.02, _thread.interrupt_main).start()
        call(queue)
    assert queue.claim().body == 1 and queue.claim() is None


def test_interrupt_at_any_step_releases_the_lock(db):
    def escalate(attempts):
        with attempts:
            attempts.escalate()

    with interrupting_signal() as number, ThreadPoolExecutor(1) as pool:
        for steps in itertools.count():
            try:
                attempts = db["a"]._attempts("the call")
                interrupt_after(steps, number)
                escalate(attempts)
                sys.setprofile(None)
                break
            except KeyboardInterrupt:  # its traceback keeps the frames alive
                pool.submit(within, DEADLINE, db["a"].put, "x", {}).result(2 * DEADLINE)
    assert steps > 5


def test_close_ends_the_wait(db):
    with ThreadPoolExecutor(1) as pool, lock(db, "a"):
        waiting = pool.submit(db["a"].put, "x", {})
        db.close()
        assert isinstance(waiting.exception(DEADLINE), velocity.DatabaseClosedError)


def test_lease_runs_out(db):
    with held_elsewhere(db, "a", 0.01):
        assert db["a"].put("x", {}) == 2


def test_expiry_and_drops_do_not_wait(db):
    db["a"].put("brief", {"n": 0}, ttl=0.01)
    with held_elsewhere(db, "a"):
        eventually(lambda: len(db["a"]) == 1)
        db.drop_collection("a")


def test_holders_exclude_all_writers_in_any_order(db):
    def work(number):
        for _ in range(100):
            if number % 3 == 0:
                db["a"].update("x", {"$inc": {"n": 1}})
                db["b"].update("x", {"$inc": {"n": 1}})
                continue
            with lock(db, "ab" if number % 2 else "ba"), lock(db, "a"):
                for name in "ab":
                    db[name].put("x", {"n": db[name]["x"]["n"] + 1})

    run_threads(work, 5)
    assert [db[name]["x"]["n"] for name in "ab"] == [500, 500]


def test_holders_that_need_each_others_collection_finish(db):
    both = threading.Barrier(2)

    def work(number):
        with lock(db, "ab"[number]):
            both.wait(DEADLINE)
            with lock(db, "ba"[number]):
                db["ba"[number]].put("x", {})

    run_threads(work, 2)


@pytest.mark.parametrize("max_memory", [None, 1 << 20])
def test_changed_ids_are_exact_or_unknown(max_memory):
    rng, known = random.Random(1), set()
    with velocity.open(max_memory=max_memory) as db:
        a, b = db.create_collection("a"), db.create_collection("b")
        track_changes(b)
        point = track_changes(a)
        for _ in range(100):
            written = set()
            for _ in range(rng.choice([0, 1, 5, 300])):
                c, id = rng.choice([a, b]), "é" * rng.randrange(1, 60)
                if (c.put(id, {}) if rng.random() < 0.7 else c.delete(id)) and c is a:
                    written.add(id)
            ids, point = changed_since(a, point)
            known.add(ids is not None)
            assert ids is None or sorted(ids) == sorted(written)
            assert point == a.change_count
    assert known == ({True, False} if max_memory else {True})


def test_untracked_changes_are_unknown(db):
    point = db["a"].change_count
    db["a"].put("y", {})
    track_changes(db["a"])
    db["a"].put("z", {})
    assert changed_since(db["a"], point) == (None, point + 2)
    assert changed_since(db["a"], point + 1) == (["z"], point + 2)
