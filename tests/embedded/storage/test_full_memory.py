"""What still works at max_memory: reopening, indexes after a restart, queues and locks."""

import contextlib
import os
import threading

import pytest

import velocity
from support.clocks import engines_ahead
from support.processes.children import run_in_fork
from support.queues import HOUR
from support.store import Store, contents
from support.threads import run_threads, running
from support.waiting import eventually
from velocity import MemoryLimitError

LIMIT = 2 << 20


def fill(collection, document=lambda n: {"n": n}):
    for step in (500, 20, 1):
        with pytest.raises(MemoryLimitError):
            for first in range(len(collection), LIMIT, step):
                collection.put_many((str(n), document(n)) for n in range(first, first + step))


def fill_queue(queue, body):
    with pytest.raises(MemoryLimitError):
        for _ in range(LIMIT):
            queue.put(body)


def user(n):
    return {"n": n, "name": f"{n * 7919 % 10007:<60}"}


def indexed_users(db):
    users = db.create_collection("users")
    users.create_index("n")
    users.create_index("name")
    return users


def assert_can_be_read_and_emptied(users):
    count = len(users)
    assert users.find_one({"name": user(7)["name"]}, sort="n").id == "7"
    assert users.delete("0")
    assert users.delete_many(map(str, range(1, 100))) == 99
    assert users.delete_where({"n": {"$lt": count // 2}}) == count // 2 - 100
    users.clear()
    users.put("again", user(0))
    assert list(users) == ["again"]


@pytest.mark.parametrize("crashes", [False, True])
def test_writes_after_a_restart_do_not_take_the_memory_of_indexes(tmp_path, crashes):
    def write_and_crash():
        db = velocity.open(tmp_path, max_memory=LIMIT)
        db["users"].put("6000", user(6000))
        db.flush()
        os._exit(0)

    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        indexed_users(db).put_many((str(n), user(n)) for n in range(6000))
        db.create_collection("other")
    if crashes:
        assert run_in_fork(write_and_crash) == ""
    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        fill(db["other"])
        assert len(db["users"].find({"name": {"$gt": ""}}, sort="name")) == len(db["users"])
        assert db.stats().memory_usage < LIMIT * 1.1
        assert_can_be_read_and_emptied(db["users"])


def test_a_database_whose_indexes_exceed_the_limit_can_be_emptied(tmp_path):
    # The hash table's leaves split at about 13,900 ids, or earlier with some random seeds. A split
    # needs memory that the deletes do not free.
    with velocity.open(tmp_path) as db:
        indexed_users(db).put_many((str(n), user(n)) for n in range(12_000))
    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        with pytest.raises(MemoryLimitError):
            db["users"].put("more", {"bytes": bytes(10_000)})
        db["users"].delete_many(map(str, range(11_000, 12_000)))
        db["users"].put_many((str(n), user(n)) for n in range(11_000, 11_300))
        assert_can_be_read_and_emptied(db["users"])


def test_a_database_full_of_small_documents_reopens(tmp_path):
    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        users, later = db.create_collection("users"), db.create_collection("later")
        later.put_many((str(n), {}) for n in range(1000))
        fill(users)
        count = len(users)
    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        assert len(db["users"]) == count


@pytest.mark.parametrize("size", [10, 5000, 100_000, 600_000])
def test_producers_do_not_take_the_headroom_of_workers(size):
    with velocity.open(max_memory=LIMIT) as db:
        queue = db.queue("jobs", lease=HOUR)
        db.create_collection("deleted").put_many((str(n), {"b": bytes(999)}) for n in range(500))
        db["deleted"].delete_many(map(str, range(1, 500)))  # free blocks that no job can use
        for _ in range(200):
            fill_queue(queue, bytes(size))
            job = queue.claim()
            fill_queue(queue, bytes(size))
            assert job.extend() and job.done()
        assert db.stats().memory_usage < LIMIT * 17 / 16 + 2 * size


@pytest.mark.parametrize(
    "size", [*(pytest.param(n, marks=pytest.mark.slow) for n in (0, 6, 12)), 300, 20_000]
)
@pytest.mark.parametrize("end", ["retry", "expire", "release"])
def test_a_full_queue_is_drained_after_each_of_its_jobs_has_failed(tmp_path, size, end):
    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        queue = db.queue("jobs", lease=HOUR)
        fill_queue(queue, bytes(size))
        count = len(queue.jobs)
        for _ in range(count):
            if end == "expire":
                eventually(lambda: claim_briefly(queue), every=0.001)
            elif end == "retry":
                assert queue.claim().retry(HOUR, "e" * 1000)
            else:
                assert queue.claim().release()
    with engines_ahead(HOUR), velocity.open(tmp_path, max_memory=LIMIT) as db:
        queue = db.queue("jobs", lease=HOUR)
        while job := queue.claim():
            assert job.body == bytes(size)
            with db.transaction() as tx:
                tx.done(job)
            count -= 1
        assert count == queue.counts()["dead"] and queue.put("again")


@pytest.mark.parametrize("result", [None, "sent"])
def test_a_full_queue_that_keeps_done_jobs_is_drained(result):
    with velocity.open(max_memory=LIMIT) as db:
        queue = db.queue("jobs", lease=HOUR, keep=HOUR)
        fill_queue(queue, bytes(50))
        while job := queue.claim():
            assert job.done(result)
        assert queue.jobs.count({"state": "done", "result": result}) == len(queue.jobs)


def claim_briefly(queue):
    with contextlib.suppress(MemoryLimitError):  # until other leases end
        return queue.claim(lease=0.001, renew=False)


def test_a_lock_is_renewed_and_released_when_no_block_is_free():
    with velocity.open(max_memory=LIMIT) as db:
        users = db.create_collection("users")
        assert (lock := db.lock("lock", lease=HOUR)).acquire(0)
        for size in (20_000, *range(200, 0, -8)):
            fill(users, lambda _, size=size: {"bytes": bytes(size)})
        assert lock.extend() and lock.release()


def test_the_headroom_is_bounded_and_its_contents_reopen(tmp_path):
    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        queue = db.queue("jobs", lease=HOUR, keep=None)
        queue.put_many(range(500))
        assert (lock := db.lock("lock", lease=HOUR)).acquire(0)
        fill(db.create_collection("users"))
        with contextlib.suppress(MemoryLimitError):
            while job := queue.claim():
                assert job.done(bytes(1000))
        done, kept = queue.counts()["done"], sum(job.error is None for job in queue.list("done"))
        assert 20 < kept < LIMIT / 16 / 500
        assert lock.extend()
    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        assert db.queue("jobs").counts()["done"] == done


def thin_out(collection):
    """Leave a few documents, spread over all the memory that the collection used."""
    collection.delete_many([str(n) for n in range(len(collection) - 1) if n % 200])


@pytest.mark.parametrize(
    "mode, settings",
    [("memory-only", {}), ("memory-first", {}), ("memory-first", {"sync_writes": True})],
)
def test_memory_of_deleted_documents_serves_other_sizes(tmp_path, mode, settings):
    store = Store(mode, tmp_path / "data")
    db = store.open(max_memory=LIMIT, **settings)
    users, files = indexed_users(db), db.create_collection("files")
    fill(users, user)
    thin_out(users)
    kept, stop = contents(users), threading.Event()

    def read():
        while not stop.is_set():
            found = users.find({"n": {"$gte": 0}})
            assert {doc.id: (doc.version, doc.fields) for doc in found} == kept

    with running(read):
        try:
            for size in (1000, 300, 3000):
                files.clear()
                fill(files, lambda _, size=size: {"data": bytes(size)})
                assert len(files) * size > LIMIT / 2
        finally:
            stop.set()
    assert contents(users) == kept
    store.finish()


@pytest.mark.slow
def test_concurrent_writers_all_get_the_memory_that_one_of_them_recovers():
    def run(small, large):
        fill(small, lambda _: {"data": bytes(100)})
        small.delete_many([str(n) for n in range(0, len(small) - 1, 2)])

        def work(number):
            if number < 2:
                return [small.count({"data": {"$size": 3}}) for _ in range(5)]
            return large.put(str(number), {"data": bytes(20_000)})

        run_threads(work, 8)
        assert len(large) == 6

    for _ in range(40):
        with velocity.open(max_memory=4 * LIMIT) as db:
            run(db.create_collection("small"), db.create_collection("large"))


@pytest.mark.slow
def test_memory_of_documents_deleted_during_defragmentation_serves_other_sizes():
    def run(small, medium, large):
        small.put_many((str(n), {"data": bytes(100)}) for n in range(30_000))
        fill(medium, lambda _: {"data": bytes(30_000)})
        small.delete_many(map(str, range(0, len(small), 3)))
        ids = [str(n) for n in range(len(medium) - 1) if n % 10]
        document = {"data": bytes(100_000)}
        run_threads(lambda n: large.put("0", document) if n else medium.delete_many(ids), 2)
        for n in range(len(ids) // 4):
            large.put(str(n), document)
        assert len(large) > 50

    for _ in range(40):
        with velocity.open(max_memory=8 * LIMIT) as db:
            run(*map(db.create_collection, ("small", "medium", "large")))


@pytest.mark.parametrize("sync_writes", [False, True])
def test_memory_of_deleted_documents_serves_an_index(tmp_path, sync_writes):
    with velocity.open(tmp_path, max_memory=LIMIT, sync_writes=sync_writes) as db:
        users, files = db.create_collection("users"), db.create_collection("files")
        users.put_many((str(n), user(n)) for n in range(5000))
        fill(files, lambda _: {"data": bytes(1000)})
        with pytest.raises(MemoryLimitError):
            users.create_index("name")
        thin_out(files)
        users.create_index("name")
        assert users.find_one({"name": user(7)["name"]}).id == "7"


def test_an_index_gets_the_memory_of_both_cached_columns_and_deleted_documents():
    # Each size stays below 4 MiB. Beyond that, a background thread preallocates 2 MiB regions,
    # and its timing would decide whether the column fits.
    with velocity.open(max_memory=4 * LIMIT) as db:
        users, files = db.create_collection("users"), db.create_collection("files")
        users.put_many((str(n), {"n": n, "name": f"{n:<250}"}) for n in range(10_000))
        files.put_many((str(n), {"data": bytes(1000)}) for n in range(3000))
        thin_out(files)
        for _ in range(3):
            assert users.count({"n": {"$gte": 0}}) == len(users)
        assert db.stats().extra["column_memory"] > 9 * len(users)
        users.create_index("name")
        assert db.stats().extra["column_memory"] == 0
        assert users.find_one({"name": f"{7:<250}"}).id == "7"


def test_wait_for_a_job_needs_no_memory():
    with velocity.open(max_memory=LIMIT) as db:
        queue = db.queue("jobs", keep=HOUR)
        id = queue.put("first")
        fill_queue(queue, "x" * 1000)
        assert queue.wait(id, timeout=0.1) is None
