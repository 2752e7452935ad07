"""What still works at max_memory: reopening, indexes after a restart, queues and locks."""

from __future__ import annotations

import contextlib
import os

import pytest

import velocity
from support.processes.children import run_in_fork
from support.queues import HOUR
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
    assert users.find_one({"name": user(7)["name"]}, "n").id == "7"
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
        assert len(db["users"].find({"name": {"$gt": ""}}, "name")) == len(db["users"])
        assert db.stats().memory_usage < LIMIT * 1.1
        assert_can_be_read_and_emptied(db["users"])


def test_a_database_whose_indexes_exceed_the_limit_can_be_emptied(tmp_path):
    with velocity.open(tmp_path) as db:
        indexed_users(db).put_many((str(n), user(n)) for n in range(13_000))
    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        with pytest.raises(MemoryLimitError):
            db["users"].put("more", {"bytes": bytes(10_000)})
        db["users"].delete_many(map(str, range(12_000, 13_000)))
        db["users"].put_many((str(n), user(n)) for n in range(12_000, 12_300))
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
        done = queue.counts()["done"]
        assert 20 < done < LIMIT / 16 / 500
        assert lock.extend()
    with velocity.open(tmp_path, max_memory=LIMIT) as db:
        assert db.queue("jobs").counts()["done"] == done
