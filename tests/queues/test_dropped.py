"""A database releases the resources of a collection that is dropped, renamed or found stale."""

import gc
import sysconfig
import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.waiting import DEADLINE, eventually, run_async


@pytest.fixture(params=["embedded", "served"])
def handles(request, tmp_path):
    """Two handles of one database."""
    with velocity.open(tmp_path) as other:
        if request.param == "served":
            db = velocity.connect(velocity.serve(other, "127.0.0.1:0").addresses[0])
        else:
            db = velocity.open(tmp_path)
        with db:
            yield db, other


def found_missing(db, other):
    other.drop_collection("jobs")
    with pytest.raises(velocity.NotFoundError):
        db["jobs"]


def found_replaced(db, other):
    other.drop_collection("jobs")
    other.queue("jobs").put("new")
    assert len(db["jobs"]) == 1


ENDS = {
    "dropped": lambda db, other: db.drop_collection("jobs"),
    "renamed": lambda db, other: db.rename_collection("jobs", "old"),
    "found missing": found_missing,
    "found replaced": found_replaced,
}


@pytest.mark.parametrize("end", ENDS)
def test_a_queue_ends_with_its_collection(handles, end):
    db, other = handles
    queue = db.queue("jobs")
    queue.put("old")
    job, store = queue.claim(), weakref.ref(queue._state.store)  # the renewal thread holds it
    with ThreadPoolExecutor(1) as threads:
        waiting = threads.submit(pytest.raises, velocity.NotFoundError, queue.claim, wait=DEADLINE)
        eventually(lambda: queue._state._waits)
        ENDS[end](db, other)
        waiting.result(DEADLINE)
    del waiting
    for call in (queue.claim, job.done):
        with pytest.raises(velocity.NotFoundError):
            call()
    eventually(lambda: gc.collect() >= 0 and store() is None)
    db.queue("jobs").put("new")
    assert db.queue("jobs").claim().body == "new"


def test_a_rejected_rename_keeps_the_queue(handles):
    db, _ = handles
    queue = db.queue("jobs")
    db.create_collection("taken")
    with pytest.raises(velocity.DuplicateKeyError):
        db.rename_collection("jobs", "taken")
    assert db.queue("jobs")._state is queue._state
    assert queue.put(1) and queue.claim().done()


def test_a_queue_works_again_when_it_gets_its_name_back():
    with velocity.open() as db:
        queue = db.queue("jobs")
        queue.put("first")
        db.rename_collection("jobs", "old")
        db.rename_collection("old", "jobs")
        assert queue.claim().body == "first"


def test_an_asyncio_database_releases_a_dropped_collection():
    async def main():
        async with velocity.aio.open() as db:
            runner = weakref.ref((await db.create_collection("users"))._runner)
            assert db["users"]._runner is runner()
            await db.drop_collection("users")
            if sysconfig.get_config_var("Py_GIL_DISABLED"):
                gc.collect()  # frees what an idle thread has allocated and another has released
            assert runner() is None

    run_async(main())
