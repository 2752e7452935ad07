"""Opening and closing: storage modes, closed handles, and switching a directory between modes."""

import gc
import itertools
import os

import pytest

import velocity
from support.backends import DURABLE
from support.calls import DATABASE_CALLS, DOCUMENT_CALLS
from support.store import contents
from support.threads import thread_ids
from support.waiting import eventually
from velocity import Config, DatabaseClosedError, StorageMode, VelocityDB

pytestmark = pytest.mark.needs("directory")


def test_open_without_a_directory_is_memory_only():
    with velocity.open() as db:
        db.create_collection("users").insert("a", {"n": 1})
        assert db["users"]["a"]["n"] == 1


def test_open_takes_path_objects_and_strings(tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        db.create_collection("users").insert("a", {"n": 1})
    with velocity.open(f"{tmp_path}/data/", storage_mode=StorageMode.PERSISTENT) as db:
        assert db["users"]["a"].fields == {"n": 1}


def test_open_makes_the_directory_with_its_parents(tmp_path):
    with velocity.open(tmp_path / "a" / "b" / "c", storage_mode="memory-first") as db:
        db.create_collection("users")
    assert (tmp_path / "a" / "b" / "c").is_dir()


def test_with_closes_and_close_is_idempotent(store):
    with store.open() as db:
        db.create_collection("users")
    with pytest.raises(DatabaseClosedError):
        db.list_collections()
    db.close()
    db.close()


def test_with_closes_after_an_exception(store):
    with pytest.raises(ZeroDivisionError), store.open() as db:
        raise ZeroDivisionError
    with pytest.raises(DatabaseClosedError):
        db.list_collections()


@pytest.mark.parametrize("name", DOCUMENT_CALLS)
def test_collection_of_a_closed_database(name, db):
    users = db.create_collection("users")
    users.insert("a", {"n": 1})
    db.close()
    with pytest.raises(DatabaseClosedError):
        DOCUMENT_CALLS[name](users)


@pytest.mark.parametrize("name", DATABASE_CALLS)
def test_closed_database(name, db):
    db.create_collection("users").insert("a", {"n": 1})
    db.close()
    with pytest.raises(DatabaseClosedError):
        DATABASE_CALLS[name](db)


def test_documents_outlive_their_database(db):
    users = db.create_collection("users")
    users.insert("a", {"n": 1, "text": "x" * 1000})
    doc = users.get("a")
    db.close()
    del users, db
    gc.collect()
    assert doc.fields == {"n": 1, "text": "x" * 1000}
    assert (doc.id, doc.version) == ("a", 1)


def test_iterators_of_a_closed_database(db):
    users = db.create_collection("users")
    users.put_many((f"u{n:04}", {}) for n in range(3000))
    scan, ids = users.scan(), iter(users)
    next(scan), next(ids)
    db.close()
    with pytest.raises(DatabaseClosedError):
        list(scan)
    # Ids that were already fetched may still be yielded, without reading the closed database.
    try:
        rest = list(ids)
    except DatabaseClosedError:
        rest = []
    assert set(rest) <= {f"u{n:04}" for n in range(3000)}


@pytest.mark.needs("same_process")
def test_garbage_collected_database_releases_its_lock(durable):
    db = durable.open()
    db.create_collection("users").insert("a", {"n": 1})
    durable._open.clear()
    del db
    gc.collect()
    with durable.open() as db:
        assert db["users"]["a"].fields == {"n": 1}


@pytest.mark.parametrize(
    "modes", [*itertools.product(DURABLE, repeat=2), ("hybrid", "memory-first")], ids="-".join
)
def test_a_directory_opens_in_every_durable_mode(modes, tmp_path):
    for number, mode in enumerate((*modes, modes[0])):
        cache = {} if mode == "memory-first" else {"cache_size": 1}
        with VelocityDB(Config(data_dir=str(tmp_path / "d"), storage_mode=mode, **cache)) as db:
            users = db.create_collection("users", if_not_exists=True)
            assert contents(users) == {
                f"u{n}": (2, {"mode": m, "seen": n}) for n, m in enumerate(modes[:number])
            }
            users.insert(f"u{number}", {"mode": mode})
            users.update(f"u{number}", {"seen": number})
    assert velocity.verify(str(tmp_path / "d")).ok


def test_many_reopens_keep_everything(durable):
    expected = {}
    for number in range(8):
        db = durable.reopen()
        users = db.create_collection("users", if_not_exists=True)
        assert contents(users) == expected
        users.insert(f"u{number}", {"n": number})
        expected[f"u{number}"] = (1, {"n": number})


def test_nothing_is_shared_between_two_databases(store, tmp_path):
    with store.open() as one, velocity.open() as two:
        one.create_collection("users").insert("a", {"n": 1})
        two.create_collection("users").insert("a", {"n": 2})
        assert one["users"]["a"]["n"] == 1
        assert two["users"]["a"]["n"] == 2


def test_sync_writes_in_each_durable_mode(durable):
    db = durable.open(sync_writes=True)
    users = db.create_collection("users")
    assert [users.put("a", {"n": n}) for n in range(20)] == list(range(1, 21))
    assert durable.reopen()["users"]["a"].fields == {"n": 19}


@pytest.mark.needs("same_process")
@pytest.mark.skipif(not os.path.isdir("/proc/self/task"), reason="counts threads in /proc")
def test_an_idle_database_has_one_thread(durable):
    before = thread_ids()
    db = durable.open()
    db.create_collection("users").put("a", {"n": 1})
    db.flush()
    eventually(lambda: len(thread_ids() - before) == 1)


@pytest.mark.skipif(not os.path.isdir("/proc/self/task"), reason="counts threads in /proc")
def test_failed_open_leaves_no_thread(tmp_path):
    with velocity.open(tmp_path) as db:
        db.create_collection("a").put_many((f"u{n}", {"data": bytes(1000)}) for n in range(3000))
    before = thread_ids()
    for _ in range(3):
        with pytest.raises(velocity.MemoryLimitError):
            velocity.open(tmp_path, max_memory=2 << 20)
    eventually(lambda: thread_ids() <= before)
