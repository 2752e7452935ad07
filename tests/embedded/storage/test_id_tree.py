"""The id tree that ordered scans use: its memory, and how it is built and rebuilt."""

import errno
import threading
from contextlib import suppress

import pytest

from support.faults import fault
from support.store import Store, contents
from support.waiting import eventually, join
from velocity import MemoryLimitError, StorageError
from velocity._core import engine

LIMIT = 24 << 20


def ids_of(users):
    return [doc.id for doc in users.scan()]


def begin(db, count=1000):
    """Return a collection whose id tree is built."""
    users = db.create_collection("users")
    users.put_many((f"u{n:05}", {"n": n}) for n in range(count))
    assert len(ids_of(users)) == count
    return users


def test_drop_frees_the_id_tree(db):
    users = begin(db, 20_000)
    assert db.stats().extra["index_memory"] > 20_000 * 5
    assert db.stats().extra["index_memory"] < 20_000 * 40
    db.drop_collection("users")
    assert db.stats().extra["index_memory"] < 100_000
    del users


@pytest.mark.needs("single_node")
def test_id_tree_is_rebuilt_after_a_failed_sync(durable):
    db = durable.open(sync_writes=True)
    users = begin(db, 300)
    with fault("commit", errno.EIO):
        with pytest.raises(StorageError):
            users.put("new", {})
        with pytest.raises(StorageError):
            users.delete("u00001")
    assert ids_of(users) == [f"u{n:05}" for n in range(300)]
    with pytest.raises(StorageError):
        db.close()
    durable.close()


@pytest.mark.slow
def test_scans_work_at_the_memory_limit(tmp_path):
    """The tree does not fit, or takes the remaining memory. A rejected write leaves no id."""
    store = Store("memory-only", tmp_path / "data")
    db = store.open(max_memory=LIMIT)
    users = db.create_collection("users")
    written = []
    with pytest.raises(MemoryLimitError):
        for n in range(10**6):
            users.insert(f"u{n:07}", {"n": n, "data": bytes(60)})
            written.append(f"u{n:07}")
    assert list(users) == written
    assert [doc.id for doc in users.scan(reverse=True)] == written[::-1]
    users.delete_many(written[1000:])
    kept = written[:1000]
    assert ids_of(users) == kept
    with pytest.raises(MemoryLimitError):
        users.put_many((f"w{n:07}", {"data": bytes(60)}) for n in range(300_000))
    assert ids_of(users) == sorted(contents(users)) == kept
    with pytest.raises(MemoryLimitError):
        users.put_many((kept[0], {"data": bytes(2**23 + n)}) for n in range(9))
    assert ids_of(users) == kept
    users.clear()
    assert ids_of(users) == []
    store.finish()


def overflowing(store, **settings):
    """Return a database whose id tree does not fit in max_memory, and its collection."""
    db = store.open(max_memory=4 << 20, **settings)
    users = db.create_collection("users")
    with suppress(MemoryLimitError):
        for n in range(40_000):
            users.put(f"u{n:07}".ljust(100, "x"), {})
    return db, users


@pytest.mark.parametrize("mode", ["memory-only", "memory-first"])
def test_scan_at_the_memory_limit_sees_new_ids(mode, tmp_path):
    store = Store(mode, tmp_path / "data")
    _, users = overflowing(store)
    scan = iter(users)
    first = next(scan)
    users.delete_many([doc.id for doc in users.scan(reverse=True, limit=2000)])
    users.put(first[:-1] + "y", {})
    assert [first, *scan] == sorted(doc.id for doc in users.find())
    store.finish()


@pytest.mark.slow
@pytest.mark.parametrize("mode, evict", [("memory-only", True), ("memory-first", False)])
def test_tree_beyond_the_memory_limit_is_freed_when_idle(mode, evict, tmp_path):
    store = Store(mode, tmp_path / "data")
    db, users = overflowing(store, evict=evict)
    scan = iter(users)
    first = next(scan)
    assert db.stats().extra["index_memory"] > 1 << 20
    eventually(lambda: db.stats().extra["index_memory"] == 0)
    assert [first, *scan] == sorted(doc.id for doc in users.find())
    store.finish()


def without_ids(store):
    """Reopen the database with no ids in its runs, so that a scan must build the tree."""
    store.close()
    Store("memory-first", store.path).open(max_memory=2**30).close()
    return store.open(cache_size=1)


@pytest.mark.needs("single_node")
def test_documents_deleted_during_the_build_stay_deleted(persistent):
    db = persistent.open(cache_size=1)
    users = db.create_collection("users")
    users.put_many((f"u{n:04}", {"data": bytes(2000)}) for n in range(1500))
    users = without_ids(persistent)["users"]
    ids, reads = [f"u{n:04}" for n in range(1500)], 0

    def watch(point, path, to, done, sys_errno):
        nonlocal reads
        reads += point == "read" and not done and path.endswith(".seg")
        if reads == 2:  # delete documents of the log chunk that was just read
            reads += 1
            thread = threading.Thread(target=users.delete_many, args=[ids])
            thread.start()
            join(thread)

    engine.file_watch(watch)
    try:
        next(iter(users), None)
    finally:
        engine.file_watch(None)
    assert reads > 2
    assert list(users) == []


@pytest.mark.needs("directory")
def test_build_does_not_evict_cached_documents(persistent):
    db = persistent.open(cache_size=1)
    users = db.create_collection("users")
    users.put_many((f"u{n:05}", {"n": n, "data": bytes(500)}) for n in range(10_000))
    db = without_ids(persistent)
    users = db["users"]
    hot = [f"u{n:05}" for n in range(0, 10_000, 50)]
    for _ in range(3):
        users.get_many(hot)
    before = db.stats()
    assert next(iter(users)) == "u00000"
    for id in hot:
        users.get(id)
    after = db.stats()
    assert after.cache_misses == before.cache_misses
