"""Expired documents that are not removed yet concern only their own collection."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.clocks import engines_ahead
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity import QueryTimeoutError, UniqueError
from velocity._core.engine import file_watch, with_commit_lock
from velocity._core.limits import Limits

pytestmark = pytest.mark.needs("single_node")  # `engines_ahead` does not move a Raft log's clock

BACKLOG = 20_000
HOUR = 3600
REAP_BATCH = 256  # documents that one step of the flusher removes


def fill(db, backlog=BACKLOG):
    cache, users, sessions = map(db.create_collection, ("cache", "users", "sessions"))
    for each in (cache, users, sessions):
        each.create_index("n")
    cache.put_many(((str(n), {"n": n}) for n in range(backlog)), ttl=HOUR)
    users.put_many((str(n), {"n": n}) for n in range(500))
    sessions.put_many(((str(n), {"n": n}) for n in range(500)), ttl=3 * HOUR)


def expired(db):
    return db.stats().expired


def during_backlog(db, read, hours=2):
    """Run `read` hours later, while the commit lock keeps the flusher from removing anything."""

    def later():
        with engines_ahead(hours * HOUR):
            return pool.submit(read).result(DEADLINE)

    with ThreadPoolExecutor(1) as pool:
        return with_commit_lock(db._backend.engine, later)


def check_others(db):
    for each in (db["users"], db["sessions"]):
        assert len(each) == each.count({}) == 500
        assert each.count({"n": {"$lt": 100}}) == 100
        assert each.find_one({"n": 7}).id == "7"


@pytest.mark.needs("internals")
def test_counts_in_other_collections_remove_nothing(store):
    db = store.open()
    fill(db)
    check_others(db)
    during_backlog(db, lambda: check_others(db))
    assert expired(db) <= REAP_BATCH  # the flusher may have waited for the lock at the later time


@pytest.mark.needs("internals")
def test_reopened_database_knows_which_collections_are_due(durable):
    fill(durable.open())
    db = durable.reopen()
    check_others(db)
    during_backlog(db, lambda: check_others(db))


def test_counts_in_the_collection_stay_exact(store):
    db = store.open()
    fill(db)
    cache = db["cache"]
    cache.put_many((str(n), {"n": n}) for n in range(0, BACKLOG, 100))
    with engines_ahead(2 * HOUR):
        assert cache.count({"n": {"$lt": 1000}}) == 10
        assert len(cache) == cache.count({}) == len(list(cache)) == BACKLOG // 100


FIRST_LIVE = {
    "by id": lambda cache: cache.find({}, sort="_id", limit=1).documents,
    "by index": lambda cache: cache.find({}, sort="n", limit=1).documents,
    "scan": lambda cache: list(cache.scan(limit=1)),
}


@pytest.mark.parametrize("first_live", FIRST_LIVE.values(), ids=FIRST_LIVE)
@pytest.mark.needs("internals")
def test_a_query_reads_cold_expired_documents_in_batches(persistent, first_live):
    cache = persistent.open().create_collection("cache")
    cache.create_index("n")
    cache.put_many(((f"{n:04}", {"n": n, "text": "x" * 500}) for n in range(4000)), ttl=HOUR)
    cache.put("last", {"n": 4000})
    persistent.close()
    reads, paused, resumed = [], threading.Event(), threading.Event()
    caller = threading.current_thread()

    def watch(point, path, to, done, _):
        if point != "read" or not done or not path.startswith(str(db.config.data_dir)):
            return
        if threading.current_thread() is caller:
            reads.append(path)
        else:  # the follower. While it holds the commit lock, queries read documents singly
            paused.set()
            wait_until_set(resumed)

    with persistent.open(read_only=True) as db:  # it removes nothing
        file_watch(watch)
        try:
            wait_until_set(paused)
            with engines_ahead(2 * HOUR):
                assert [each.id for each in first_live(db["cache"])] == ["last"]
        finally:
            resumed.set()
            file_watch(None)
    assert 0 < len(reads) < 1000


def test_a_scan_can_be_stopped_among_expired_documents(persistent):
    fill(persistent.open(), backlog=2000)
    persistent.close()
    with persistent.open(read_only=True) as db, engines_ahead(2 * HOUR):
        scan = db["cache"].scan(limit=1)
        with pytest.raises(QueryTimeoutError), Limits(1e-9):
            next(scan)
        assert next(scan, None) is None


@pytest.mark.slow
def test_unique_key_of_an_expired_document_is_free(scratch):
    db = scratch.open()
    cache = db.create_collection("cache")
    cache.create_index("n", unique=True)
    cache.put_many(((str(n), {"n": n}) for n in range(BACKLOG)), ttl=HOUR)
    with engines_ahead(2 * HOUR):
        cache.put("new", {"n": BACKLOG - 1})
        eventually(lambda: expired(db) == BACKLOG)
        with pytest.raises(UniqueError):
            cache.put("twin", {"n": BACKLOG - 1})


@pytest.mark.slow
def test_read_only_process_counts_exactly(persistent):
    fill(persistent.open())
    persistent.close()
    with engines_ahead(2 * HOUR), persistent.open(read_only=True) as db:
        check_others(db)
        assert len(db["cache"]) == 0


@pytest.mark.slow
def test_interleaved_expiries_of_many_collections(durable):
    """Each heap is loaded and evicted on its own, from keys that all collections share."""
    chance, names = random.Random(1), [f"c{n}" for n in range(5)]
    hours = {name: {} for name in names}
    db = durable.open(
        **{"max_memory": 64 << 20} if durable.mode == "memory-first" else {"cache_size": 0.05}
    )
    for name in names:
        db.create_collection(name)
    for now in range(0, 8, 2):
        with engines_ahead(now * HOUR):
            for _ in range(12):
                name, ttl = chance.choice(names), chance.choice([1, 3, 5])
                ids = [str(chance.randrange(20_000)) for _ in range(chance.choice([2, 300, 6000]))]
                db[name].put_many(((id, {}) for id in ids), ttl=ttl * HOUR)
                hours[name].update(dict.fromkeys(ids, now + ttl))
            db = durable.reopen()
        with engines_ahead((now + 2) * HOUR):
            left = {name: sum(at > now + 2 for at in hours[name].values()) for name in names}
            assert {name: len(db[name]) for name in names} == left
            eventually(lambda: db.stats().documents == sum(left.values()))  # noqa: B023


@pytest.mark.slow
def test_flusher_serves_collections_in_turn():
    """The few expired documents of one collection do not queue behind the many of another."""
    with velocity.open() as db:
        fill(db)
        with engines_ahead(4 * HOUR):
            eventually(lambda: expired(db) >= BACKLOG // 4, every=0)
            assert during_backlog(db, lambda: len(db["sessions"]), hours=4) == 0
