"""In bounded modes, flushed hash table partitions are evicted and faulted in on demand."""

import errno
import random
import threading
from contextlib import contextmanager

import pytest

from support.crash.files import flip
from support.store import contents
from support.threads import run_threads
from support.waiting import DEADLINE, attempts, eventually
from velocity import StorageError
from velocity._core import engine

CACHE = 0.25  # MB
MANY = 24_000  # documents: several times what the hash tables may hold with this cache
SMALL = 130_000  # bytes of table entries for cold documents; 176,000 without eviction


def document(n):
    return {"n": n, "text": "x" * 50}


def fill(db, count=MANY):
    users = db.create_collection("users")
    users.put_many((f"u{n}", document(n)) for n in range(count))
    return users


def size(db):
    """Return the memory of the table entries for cold documents."""
    extra = db.stats().extra
    return extra["record_memory"] - extra["cache_memory"]


def wait_for_eviction(db):
    """Wait for eviction. Blocks evicted during a read are freed later, by compact()."""

    def is_small():
        if size(db) >= SMALL:
            db.compact()
        return size(db) < SMALL

    eventually(is_small)


@pytest.fixture
def filled(persistent):
    with persistent.open(cache_size=CACHE) as db:
        fill(db)
    return persistent


@pytest.mark.slow
def test_written_partitions_are_evicted(persistent):
    """Eviction does not require reopening the database."""
    with persistent.open(cache_size=CACHE) as db:
        users = fill(db)
        wait_for_eviction(db)
        assert len(users) == MANY
        assert contents(users) == {f"u{n}": (1, document(n)) for n in range(MANY)}
        assert db.stats().extra["memory_overhead"] > size(db)


def test_read_partitions_are_evicted(filled):
    with filled.open(cache_size=CACHE) as db:
        users = db["users"]
        for _ in range(2):
            assert all(users[f"u{n}"]["n"] == n for n in random.Random(1).sample(range(MANY), MANY))
            wait_for_eviction(db)
        assert users.get("another") is None
        assert users.count({"n": {"$lt": 100}}) == 100
        wait_for_eviction(db)


@pytest.mark.slow
def test_writes_to_evicted_partitions_match_the_model(filled):
    """The documents are evicted, cached, or each of these at different times."""
    chance = random.Random(5)
    expected = {f"u{n}": n for n in range(MANY)}
    for turn in range(3):
        with filled.open(cache_size=CACHE, flush_interval=0.001) as db:
            users = db["users"]
            for _ in range(3):
                for n in chance.sample(range(MANY + 500), 1000):
                    if chance.random() < 0.3:
                        assert users.delete(f"u{n}") == (expected.pop(f"u{n}", None) is not None)
                    else:
                        users.put(f"u{n}", {"n": -n})
                        expected[f"u{n}"] = -n
                if turn == 1:
                    db.compact()
                found = users.get_many([f"u{n}" for n in range(MANY + 500)])
                assert {doc.id: doc["n"] for doc in found if doc} == expected
                wait_for_eviction(db)
            assert len(users) == len(expected)
        filled.verify()


@pytest.mark.slow
def test_readers_and_writers_miss_nothing(filled):
    """Partitions are loaded and evicted throughout."""
    with filled.open(cache_size=CACHE) as db:
        users = db["users"]
        users.create_index("n")
        ended = threading.Event()

        def work(number):
            chance = random.Random(number)
            if number == 0:
                try:
                    for _ in range(4):
                        assert users.count({"other": None}) == MANY
                        db.compact()
                finally:
                    ended.set()
            while not ended.is_set():
                n = chance.randrange(MANY)
                if number == 1:
                    assert users[f"u{n}"]["n"] == n
                elif number == 2:
                    assert [doc.id for doc in users.find({"n": n})] == [f"u{n}"]
                elif number == 3:
                    ids = [f"u{chance.randrange(MANY)}" for _ in range(20)]
                    assert [doc.id for doc in users.get_many(ids)] == ids
                elif number == 4:
                    assert f"u{n}" in users

        run_threads(work, 5)
        assert len(users) == MANY


def test_synced_writes_find_their_documents(filled):
    with filled.open(cache_size=CACHE, sync_writes=True) as db:
        users = db["users"]

        def work(number):
            for n in range(number, 2000, 4):
                users.put(f"u{n}", {"n": n, "again": True})
                assert users[f"u{MANY - 1 - n}"]["n"] == MANY - 1 - n

        run_threads(work, 4)
        assert all(users[f"u{n}"]["again"] for n in range(2000))


def test_corrupt_runs_are_rebuilt_after_eviction(filled):
    """The log has all evicted documents, including those written since open."""
    with filled.open(cache_size=CACHE) as db:
        users = db["users"]
        # Keep lookups few: many would trigger a merge while the runs are being corrupted.
        users.put_many((f"u{n}", document(n)) for n in range(0, MANY, 20))
        users.delete_many([f"u{n}" for n in range(0, MANY, 50)])
        assert users.count({"other": None}) == len(users)
        wait_for_eviction(db)
        for run in filled.path.glob("*.run"):
            for page in range(1, run.stat().st_size // 4096):
                flip(run, page * 4096 + 100, 1)
        assert contents(users) == {
            f"u{n}": (1 + (n % 20 == 0), document(n)) for n in range(MANY) if n % 50
        }
        assert "indexes were rebuilt" in db.health().checks["recovery"]


@contextmanager
def unreadable_runs():
    """Fail this thread's reads of runs. All reads take turns, so that no other gets the fault."""
    caller, turn, never = threading.get_ident(), threading.Lock(), 1 << 60

    def observe(point, path, to, done, error):
        if point == "read" and done:
            turn.release()
        elif point == "read":
            assert turn.acquire(timeout=DEADLINE)
            fails = path.endswith(".run") and threading.get_ident() == caller
            engine.fault_set("read", 0 if fails else never, errno.EIO)

    engine.fault_set("read", never, errno.EIO)
    engine.file_watch(observe)
    engine.write_buffer_size_set(20_000)  # so that each rebuild writes new runs
    try:
        yield
    finally:
        engine.write_buffer_size_set(0)
        engine.fault_set("read", never, errno.EIO)
        caller = None


@pytest.mark.slow
def test_rebuilds_that_do_not_help_end_with_the_error(filled):
    """A call is retried after a rebuild, so a disk that fails every run must not cause more."""
    with filled.open(cache_size=CACHE) as db:
        users = db["users"]
        with unreadable_runs(), pytest.raises(StorageError, match=r"\.run"):
            for _ in attempts():
                wait_for_eviction(db)
                assert all(users.get_many([f"u{n}" for n in range(0, MANY, 10)]))
        assert len(contents(users)) == MANY
